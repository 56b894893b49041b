//go:build browser

package api

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// editSession is a console together with the node that serves it, to which the test sends the requests of other clients.
type editSession struct {
	*console
	address string
}

// TestConsoleChangesOnlyWhatTheUserChanges runs each case in a bucket of its own, and compares what the node stores afterwards.
func TestConsoleChangesOnlyWhatTheUserChanges(t *testing.T) {
	t.Parallel()
	browser.FindChromium(t)
	address := lab.StartCluster(t, 3)[0].HTTP

	for name, run := range map[string]func(editSession){
		"renewed counter":     editSession.incrementRenewedCounter,
		"extended set":        editSession.addToExtendedSet,
		"expired value":       editSession.writeExpiredValue,
		"bucket TTL":          editSession.writeUnderBucketTTL,
		"lease":               editSession.writeLease,
		"line endings":        editSession.appendToMixedLines,
		"charset":             editSession.editLatin1,
		"compression":         editSession.editCompressed,
		"wrong encoding":      editSession.openUndecodable,
		"files":               editSession.useFiles,
		"existing field":      editSession.addExistingField,
		"names":               editSession.readNames,
		"slow write":          editSession.writeSlowly,
		"reset":               editSession.resetWithOwnNVal,
		"lost property":       editSession.loseNetworkDuringChange,
		"invalid type header": editSession.typeInvalidContentType,
	} {
		t.Run(name, func(t *testing.T) {
			p := editSession{&console{Browser: browser.Open(t), t: t, baseURL: "http://" + address}, address}
			p.SetViewport(1280, 800, "light")
			run(p)
			p.expectNoBrowserErrors(failedRequestMessage)
		})
	}
}

// open loads the console at an address of the Data view, and waits for an element.
func (p editSession) open(place, selector string) {
	p.t.Helper()
	p.Navigate(p.baseURL+"/ui/?"+fmt.Sprintf("%x", place)+"#/data/"+place, "header nav")
	p.WaitUntil(selector, fmt.Sprintf("document.querySelector(%q)", selector), e2e.ShortTimeout)
}

// run executes statements in the page.
func (p editSession) run(statements string) {
	p.t.Helper()
	browser.Eval[bool](p.Browser, "(() => {"+statements+"; return true; })()")
}

// appendText types at the end of the editor's text.
func (p editSession) appendText(text string) {
	p.t.Helper()
	p.run(fmt.Sprintf(`const e = document.querySelector("textarea"); e.focus(); e.setSelectionRange(e.value.length, e.value.length);
	  document.execCommand("insertText", false, %q)`, text))
}

// chooseFile gives the editor a file of the bytes 0, 1 and 2.
func (p editSession) chooseFile(name, contentType string) {
	p.t.Helper()
	p.run(fmt.Sprintf(`const e = document.querySelector("[type=file]"), transfer = new DataTransfer();
	  transfer.items.add(new File([Uint8Array.of(0, 1, 2)], %q, {type: %q})); e.files = transfer.files; e.dispatchEvent(new Event("change"))`, name, contentType))
}

// write writes the draft, and checks that the dialog has the texts.
func (p editSession) write(texts ...string) {
	p.t.Helper()
	p.click("Write")
	p.awaitTextIn("dialog", texts...)
	p.confirm()
	p.awaitTextIn(".editor .done", "")
}

// get returns the stored bytes and the headers of a resource.
func (p editSession) get(path string) (string, http.Header) {
	p.t.Helper()
	response, err := lab.HTTP.Get(p.baseURL + path)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		p.t.Fatalf("%s: status %d: %s (%v)", path, response.StatusCode, body, err)
	}
	return string(body), response.Header
}

// expectStored checks the bytes of a value, and the headers, which are alternating names and values.
func (p editSession) expectStored(path, want string, header ...string) {
	p.t.Helper()
	body, got := p.get(path)
	if body != want {
		p.t.Errorf("%s has the bytes %q, want %q", path, body, want)
	}
	for i := 0; i < len(header); i += 2 {
		if got.Get(header[i]) != header[i+1] {
			p.t.Errorf("%s has %s: %q, want %q", path, header[i], got.Get(header[i]), header[i+1])
		}
	}
}

func (p editSession) setProps(bucketPath, props string) {
	p.t.Helper()
	p.mustPut(p.address, bucketPath+"/props", props, "Content-Type", "application/json")
}

// The expiry time of the console's read is much earlier than the time that the update must get.
func (p editSession) incrementRenewedCounter() {
	const bucket, path = "/v1/types/counters/buckets/renewed", "/v1/types/counters/buckets/renewed/datatypes/k"
	p.mustUpdate(p.address, path+"?ttl=1h", "100")
	p.open("renewed/k?type=counters", ".number")

	p.setProps(bucket, `{"ttl": "12h"}`)
	p.mustUpdate(p.address, path, "5")
	p.submit("Increment")
	p.awaitTextIn(".number", "106")
	p.expectExpiry(p.address, path, 12*time.Hour)
	p.awaitTextIn(".forecast", "after the bucket's TTL of 12h")
}

func (p editSession) addToExtendedSet() {
	const path = "/v1/types/sets/buckets/extended/datatypes/k"
	p.mustUpdate(p.address, path+"?ttl=1h", `{"add": "a"}`)
	p.open("extended/k?type=sets", ".elements")

	p.mustUpdate(p.address, path+"?ttl=9h", `{"add": "b"}`)
	p.setField("[name=element]", "c")
	p.submit("Add")
	p.awaitTextIn(".typed h2", "3 elements")
	p.expectExpiry(p.address, path, 9*time.Hour)
	p.Screenshot("edit-set")

	p.run(`document.querySelector(".update-options .check input").click()`)
	p.awaitTextIn(".forecast", "never expire")
	p.setField("[name=element]", "d")
	p.submit("Add")
	p.awaitTextIn(".typed h2", "4 elements")
	if _, header := p.get(path); header.Get("X-Cartwheel-Expires") != "" {
		p.t.Errorf("the set still expires: %v", header)
	}
}

// The value expires while the dialog is open, because the test sets the page's clock forward.
func (p editSession) writeExpiredValue() {
	const path = "/v1/buckets/expired/keys/k"
	p.mustPut(p.address, path+"?ttl=1h", "old")
	p.open("expired/k", "textarea")
	p.appendText(" and typed")
	p.click("Write")
	p.awaitTextIn("dialog", "Replace the value?")

	p.run(`const send = fetch;
	  window.fetch = async (url, options) => {
	    const response = await send(url, options);
	    if (!url.startsWith("/cluster/history")) return response;
	    const history = await response.json();
	    return Response.json({...history, now: history.now + 7200});
	  };
	  import("./state.js").then((module) => { window.state = module.state; })`)
	p.WaitUntil("the node's new time", "state.now * 1000 > Date.now() + 3600e3", e2e.ShortTimeout)
	p.confirm()
	p.awaitTextIn(".editor .actions", "Nothing was written")
	p.awaitTextIn(".forecast.error", "The value expired on")
	p.expectStored(path, "old")
	p.checkAppearance("edit-expired")

	// A value that expires on its way to the node stays in the editor too.
	p.setField(".editor [name=ttl]", "1ms")
	p.click("Write")
	p.confirm()
	p.awaitTextIn(".editor .actions", "has already expired")

	p.setField(".editor [name=ttl]", "")
	p.write()
	p.expectStored(path, "old and typed", "X-Cartwheel-Expires", "")
}

func (p editSession) writeUnderBucketTTL() {
	const bucket, path = "/v1/buckets/limited", "/v1/buckets/limited/keys/k"
	p.mustPut(p.address, path+"?ttl=30d", "text")
	p.open("limited/k", "textarea")

	p.setProps(bucket, `{"ttl": 7200}`)
	p.awaitTextIn(".editor", "will expire after the bucket's TTL of 7200s")
	p.write("after the bucket's TTL of 7200s")
	p.expectExpiry(p.address, path, 2*time.Hour)

	p.setField(".editor [name=ttl]", "1h61m")
	p.write("The bucket's TTL is 7200s")
	p.expectExpiry(p.address, path, 2*time.Hour)

	p.setField(".editor [name=ttl]", "1h30m")
	p.write("will expire after 1h30m")
	p.expectExpiry(p.address, path, 90*time.Minute)
}

// The bucket's TTL does not limit a conditional write of a linearizable key.
func (p editSession) writeLease() {
	const bucket, path = "/v1/types/consistent/buckets/leases", "/v1/types/consistent/buckets/leases/keys/k"
	p.mustPut(p.address, path, compressed(p.t, "holder"), "Content-Encoding", "gzip")
	p.setProps(bucket, `{"ttl": "1h"}`)
	p.open("leases/k?type=consistent", "textarea")

	p.setField(".editor [name=ttl]", "5h")
	p.write("will expire after 5h")
	p.expectExpiry(p.address, path, 5*time.Hour)
	p.expectStored(path, compressed(p.t, "holder"), "Content-Encoding", "gzip")

	version := p.mustSend(http.MethodPut, p.address, path, "plain text", "Content-Encoding", "gzip").Get("X-Cartwheel-Version")
	p.click("Refresh")
	p.awaitTextIn(".object", "cannot decode it", "has version "+version)
}

func (p editSession) appendToMixedLines() {
	const path, text = "/v1/buckets/lines/keys/k", "\ufeff\na\r\nb\nc\rd"
	p.mustPut(p.address, path, text)
	p.open("lines/k", "textarea")

	p.appendText("x")
	p.write()
	p.expectStored(path, text+"x")
	p.WaitUntil("the time of the write", `/Written \d/.test(document.querySelector(".value header").textContent)`, e2e.ShortTimeout)
}

func (p editSession) editLatin1() {
	const path, latin1, utf8 = "/v1/buckets/charsets/keys/k", "text/plain; charset=iso-8859-1", "text/plain; charset=utf-8"
	p.mustPut(p.address, path, "caf", "Content-Type", latin1)
	p.open("charsets/k", "textarea")

	p.appendText("é")
	p.write()
	p.expectStored(path, "caf\xe9", "Content-Type", latin1)
	p.awaitTextIn(".value pre", "café")

	p.appendText("東")
	p.awaitTextIn(".editor .error", "cannot write “東” in the charset iso-8859-1")
	p.WaitUntil("a disabled button", `document.querySelector(".editor .main").disabled`, e2e.ShortTimeout)
	p.Screenshot("edit-charset")

	p.setField(".editor [name=type]", utf8)
	p.write("stored in the charset utf-8")
	p.expectStored(path, "café東", "Content-Type", utf8)
}

func compressed(t *testing.T, text string) string {
	t.Helper()
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if _, err := io.WriteString(z, text); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func (p editSession) editCompressed() {
	const path, plainPath = "/v1/buckets/compressed/keys/k", "/v1/buckets/compressed/keys/plain"
	p.mustPut(p.address, path, compressed(p.t, "text"), "Content-Encoding", "gzip")
	p.open("compressed/k", "textarea")

	p.write()
	p.expectStored(path, compressed(p.t, "text"), "Content-Encoding", "gzip")

	p.appendText("s")
	p.awaitTextIn(".editor", "will be compressed with gzip")
	p.Screenshot("edit-gzip")
	p.write("will be compressed with gzip")
	body, header := p.get(path)
	z, err := gzip.NewReader(strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	if text, err := io.ReadAll(z); err != nil || string(text) != "texts" || header.Get("Content-Encoding") != "gzip" {
		p.t.Errorf("the value is %q (%v), with the headers %v", text, err, header)
	}

	// The node compresses the response with this value, but the value itself has no encoding.
	long := strings.Repeat("text ", 1000)
	p.mustPut(p.address, plainPath, long)
	p.open("compressed/plain", "textarea")
	p.appendText("s")
	p.write()
	p.expectStored(plainPath, long+"s", "Content-Encoding", "")
}

func (p editSession) openUndecodable() {
	for _, encoding := range []string{"gzip", "compress"} {
		path := "/v1/buckets/mislabelled/keys/" + encoding
		p.mustPut(p.address, path, "plain text", "Content-Encoding", encoding)
		p.open("mislabelled/"+encoding, ".object")
		p.awaitTextIn(".object", "is labelled "+encoding+", but the browser cannot decode it")
		p.Screenshot("edit-mislabelled")

		p.write()
		p.expectStored(path, "plain text", "Content-Encoding", encoding)
	}

	p.chooseFile("new", "")
	p.write("without the Content-Encoding compress")
	p.expectStored("/v1/buckets/mislabelled/keys/compress", "\x00\x01\x02", "Content-Encoding", "")

	p.click("mislabelled")
	p.awaitTextIn(cellSelector("gzip", "Preview"), "is labelled gzip")
	p.click("gzip")
	p.click("Delete…")
	p.confirm()
	p.awaitText("This key has been deleted.")
}

func (p editSession) useFiles() {
	const keys, protobuf = "/v1/buckets/files/keys/", "application/x-protobuf"
	p.mustPut(p.address, keys+"k", "\x00old", "Content-Type", protobuf)
	p.open("files/k", ".editor")

	p.chooseFile("message.bin", "application/octet-stream")
	p.write()
	p.expectStored(keys+"k", "\x00\x01\x02", "Content-Type", protobuf)

	// A change of only the TTL applies to the bytes of the latest read.
	p.setField(".editor [name=ttl]", "2h")
	p.mustPut(p.address, keys+"k", "\x00\xff", "Content-Type", protobuf)
	p.click("Refresh")
	p.awaitTextIn(".value pre", "00 ff")
	p.checkAppearance("edit-binary")
	p.write()
	p.expectStored(keys+"k", "\x00\xff", "Content-Type", protobuf)
	p.expectExpiry(p.address, keys+"k", 2*time.Hour)

	p.run(`const create = URL.createObjectURL;
	  URL.createObjectURL = (blob) => { blob.arrayBuffer().then((bytes) => { window.saved = new Uint8Array(bytes).join(); }); return create(blob); }`)
	p.click("Download")
	p.WaitUntil("the downloaded bytes", `saved === "0,255"`, e2e.ShortTimeout)

	p.open("files/new", ".editor")
	p.chooseFile("first.png", "image/png")
	p.chooseFile("second.pdf", "application/pdf")
	p.awaitTextIn(".editor", "the file “second.pdf” (3 B)")
	p.Screenshot("edit-upload")
	p.write()
	p.expectStored(keys+"new", "\x00\x01\x02", "Content-Type", "application/pdf")
}

// Another client adds the field after the console has read the map.
func (p editSession) addExistingField() {
	const path = "/v1/types/maps/buckets/fields/datatypes/k"
	p.mustUpdate(p.address, path, `{"update": {"home_map": {"update": {"on_flag": "enable"}}}}`)
	p.open("fields/k?type=maps", ".nested")
	p.mustUpdate(p.address, path, `{"update": {"home_map": {"update": {"city_register": "Oslo"}}}}`)

	p.setField(".nested [name=field]", "city")
	p.setField(".nested [name=first]", "Rome")
	p.click("Add field")
	p.awaitTextIn(".outcome", "Nothing was changed, because the register “city” already exists.")
	p.awaitTextIn("[data-key=city_register]", "Oslo")
	p.Screenshot("edit-field")
}

func (p editSession) readNames() {
	const text = "Zoë 東京"
	shown := map[string]string{"a%20b": "a b", "a%20%20b": "a␣␣b", "%20a%20b": "␣a b", "a%20b%20": "a b␣", "%20": "␣"}
	for key := range shown {
		p.mustPut(p.address, "/v1/buckets/names/keys/"+key, "v", "X-Cartwheel-Meta-Owner", text, "X-Cartwheel-Index-City_bin", text)
	}

	p.open("names", ".keys")
	for key, name := range shown {
		p.WaitUntil(name, fmt.Sprintf("document.querySelector(%q).innerText === %q", rowSelector(key)+" a", name), e2e.ShortTimeout)
	}
	p.Screenshot("edit-names")

	p.click("␣")
	p.WaitUntil("the metadata", fmt.Sprintf(`[...document.querySelectorAll(".value dd")].map((e) => e.textContent).join() === %q`, text+","+text), e2e.ShortTimeout)
	p.write()
	p.expectStored("/v1/buckets/names/keys/%20", "v", "X-Cartwheel-Meta-Owner", text, "X-Cartwheel-Index-City_bin", text)

	p.click("Delete…")
	p.awaitTextIn("dialog dl", "Key␣")
	p.Screenshot("edit-delete")
}

func (p editSession) writeSlowly() {
	const path = "/v1/buckets/slow/keys/k"
	p.mustPut(p.address, path, "a")
	p.open("slow/k", "textarea")
	p.run(`const send = fetch, released = new Promise((resolve) => { window.release = resolve; });
	  window.fetch = async (url, options) => { if (options.method === "PUT") await released; return send(url, options); }`)

	p.appendText("b")
	p.click("Write")
	p.confirm()
	p.WaitUntil("disabled buttons", `!document.querySelector(".editor .actions button:enabled")`, e2e.ShortTimeout)

	p.appendText("c")
	p.run("release()")
	p.awaitTextIn(".editor .actions", "your later changes have not been written")
	p.expectStored(path, "ab")

	p.write()
	p.expectStored(path, "abc")
	p.appendText("d")
	p.WaitUntil("no acknowledgement beside unsaved text", `!document.querySelector(".editor .done")`, e2e.ShortTimeout)
}

func (p editSession) resetWithOwnNVal() {
	const bucket = "/v1/buckets/pairs"
	p.setProps(bucket, `{"n_val": 2, "ttl": "1h", "changes": "1h", "indexes": {"a_int": "/a"}}`)
	p.mustPut(p.address, bucket+"/keys/k", "v")
	p.open("pairs", ".settings")
	expectProps := func(present, absent string) {
		p.t.Helper()
		p.awaitTextIn(".props .done", "saved")
		if props, _ := p.get(bucket + "/props"); !strings.Contains(props, present) || strings.Contains(props, absent) {
			p.t.Errorf("the properties are %s, want %s and no %s", props, present, absent)
		}
	}

	p.click("Reset to defaults…")
	p.awaitTextIn("dialog", "Reset the properties?")
	p.Screenshot("edit-reset")
	p.confirm()
	expectProps(`"a_int"`, `"ttl":"1h"`)

	p.click("Reset to defaults…")
	p.WaitUntil("the option", `document.querySelector("dialog input").click() || true`, e2e.ShortTimeout)
	p.confirm()
	expectProps(`"n_val":2`, `"a_int"`)
	expectProps(`"n_val":2`, `"1h"`)

	// The quorums follow n_val, and this cluster has no zones.
	if choices := browser.Eval[string](p.Browser, `[...document.querySelector("[data-key=r]").options].map((e) => e.text).join()`); choices != "1,2,quorum,all" {
		p.t.Errorf("the choices for r are %s", choices)
	}
	p.setField("[data-key=r]", "2")
	p.confirm()
	expectProps(`"r":2`, `"1h"`)
}

func (p editSession) loseNetworkDuringChange() {
	p.open("offline", ".settings")
	p.run(`window.send = fetch; window.fetch = () => Promise.reject(new TypeError("offline"))`)
	p.setField("[data-key=allow_mult]", "no")
	p.confirm()
	p.awaitTextIn(".props", "could not be loaded")

	p.run("window.fetch = send")
	p.WaitUntil("the properties", `!document.querySelector(".props").textContent.includes("could not be loaded")`, e2e.ShortTimeout)
	p.awaitTextIn(".props", "the change may or may not have been applied")
}

func (p editSession) typeInvalidContentType() {
	p.open("headers/k", "textarea")
	p.setField(".editor [name=type]", "text/東京")
	p.awaitTextIn(".editor", "Enter a content type that has only ASCII characters")
	p.WaitUntil("a disabled button", `document.querySelector(".editor .main").disabled`, e2e.ShortTimeout)
}
