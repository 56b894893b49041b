//go:build browser

package api

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// recorder is a proxy between the browser and "cartwheel dev". It records the requests of the browser, and those of
// curl, which it does not forward.
type recorder struct {
	*console
	dev *e2e.Dev

	mu            sync.Mutex
	sent, printed []string
}

func openRecordedConsole(t *testing.T) *recorder {
	t.Helper()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("this test needs the program curl")
	}
	p := &recorder{console: &console{Browser: browser.Open(t), t: t}, dev: lab.StartChaosDev(t, 3)}
	target := &url.URL{Scheme: "http", Host: e2e.Addr(p.dev.Port + e2e.ChaosOffset)}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Header.Del("Origin")
	}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.record(r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	t.Cleanup(s.CloseClientConnections)
	p.baseURL = s.URL
	p.Navigate(s.URL+"/ui/", "header nav")
	return p
}

// record notes a request without the headers that only describe its sender, and reports whether it is from the browser.
func (p *recorder) record(r *http.Request) bool {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	address := r.Host + r.RequestURI
	for i := range 3 {
		address = strings.Replace(address, fmt.Sprintf("%s/via/n%d", r.Host, i+1), p.dev.HTTPAddr(i), 1)
	}
	header := r.Header.Clone()
	maps.DeleteFunc(header, func(name string, _ []string) bool {
		return strings.HasPrefix(name, "Sec-") || slices.Contains([]string{"Accept-Encoding", "Accept-Language", "Cache-Control",
			"Connection", "Content-Length", "Origin", "Pragma", "Referer", "User-Agent", "X-Requested-With"}, name)
	})
	request := fmt.Sprintf("%s %s %q %q", r.Method, address, header, body)
	p.mu.Lock()
	defer p.mu.Unlock()
	if strings.HasPrefix(r.UserAgent(), "curl/") {
		p.printed = append(p.printed, request)
		return false
	}
	if strings.Contains(r.URL.Path+"/", "/buckets/") && !strings.Contains(r.URL.Path, "/v1/") {
		p.t.Errorf("the console has used the Riak-compatible API: %s", request)
	}
	if !strings.HasPrefix(r.URL.Path, "/cluster") && r.URL.Path != "/chaos" { // Polls would flood the message of a failure.
		p.sent = append(p.sent, request)
	}
	return true
}

// commandsIn returns the curl commands in the selected element.
func (p *recorder) commandsIn(selector string) string {
	p.t.Helper()
	p.awaitTextIn(selector+" .command", "curl")
	return browser.Eval[string](p.Browser, fmt.Sprintf(`document.querySelector(%q).textContent`, selector+" .command pre"))
}

// expectSent runs the commands in a shell, and waits until the browser has sent the same requests as curl.
func (p *recorder) expectSent(commands string) {
	p.t.Helper()
	script := fmt.Sprintf("curl() { command curl -q --noproxy '*' --connect-to ::%s \"$@\"; }\n%s", strings.TrimPrefix(p.baseURL, "http://"), commands)
	if out, err := exec.CommandContext(p.t.Context(), "bash", "-ec", script).CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v: %s", commands, err, out)
	}
	e2e.Eventually(p.t, e2e.ShortTimeout, "the console sends what it prints", func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.printed) != strings.Count(commands, "curl -s") {
			return fmt.Errorf("the commands %s have sent %q", commands, p.printed)
		}
		for _, request := range p.printed {
			if !slices.Contains(p.sent, request) {
				return fmt.Errorf("curl has sent %s, but the console has sent:\n%s", request, strings.Join(p.sent, "\n"))
			}
		}
		p.printed = nil
		return nil
	})
}

// confirmAndCompare clicks a button, confirms its dialog, and checks the command in the dialog.
func (p *recorder) confirmAndCompare(label string) {
	p.t.Helper()
	p.click(label)
	commands := p.commandsIn("dialog")
	p.confirm()
	p.expectSent(commands)
}

// expectRead checks the status of a read below /v1, and a part of its body.
func (p *recorder) expectRead(path string, status int, text string) http.Header {
	p.t.Helper()
	response, err := lab.HTTP.Get("http://" + p.dev.HTTPAddr(0) + "/v1" + path)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != status || !strings.Contains(string(body), text) {
		p.t.Errorf("%s: status %d: %s (%v), want %d and %s", path, response.StatusCode, body, err, status, text)
	}
	return response.Header
}

// TestConsoleSendsWhatItPrints compares the console's requests with those of its curl commands, and its results with those of /v1.
func TestConsoleSendsWhatItPrints(t *testing.T) {
	t.Parallel()
	p := openRecordedConsole(t)
	p.compareWrites()
	p.compareSiblings()
	p.compareCounter()
	p.compareBucket()
	p.click("Buckets")
	p.awaitTextIn(".buckets", "counters")
	p.expectSent(p.commandsIn(".listing"))
	p.click("Lab")
	p.completeLab(func() { p.expectSent(p.commandsIn(".tutorial")) })
	p.expectNoBrowserErrors(failedRequestMessage)
}

// compareWrites writes keys that look like paths twice. The second write has no context, and replaces the first value.
func (p *recorder) compareWrites() {
	for _, key := range []string{"a/../b/./c", "dir/", "/it's a+b?"} {
		segment := strings.ReplaceAll(url.QueryEscape(key), "+", "%20")
		browser.Eval[string](p.Browser, fmt.Sprintf("location.hash = %q", "#/data/b/"+segment))
		p.awaitText("This key does not exist yet.")
		p.setField("textarea", "@first\n'line'")
		p.confirmAndCompare("Write")
		p.awaitTextIn(".value", "@first")
		p.setField("textarea", "<b>second")
		browser.Eval[bool](p.Browser, `document.querySelector(".editor .check input").click() || true`)
		p.WaitUntil("no context", `!document.querySelector(".editor .command").textContent.includes("Context")`, e2e.ShortTimeout)
		p.expectLater(p.commandsIn(".editor"), func() { p.confirmAndCompare("Write") })
		p.awaitTextIn(".values", "<b>second")
		p.expectRead("/buckets/b/keys/"+segment, http.StatusOK, "<b>second")
	}
	p.expectLater(p.commandsIn(".replicas"), func() { p.click("Read with R = 2") })
	p.confirmAndCompare("Delete…")
	p.awaitText("This key has been deleted.")
}

// expectLater checks commands that the console shows before the action sends their requests.
func (p *recorder) expectLater(commands string, action func()) {
	p.t.Helper()
	action()
	p.expectSent(commands)
}

// compareSiblings checks that a merge keeps the bytes of JSON and of metadata, and that identical siblings are one value.
func (p *recorder) compareSiblings() {
	const value = `{"id": 9007199254740993,  "a": "<"}`
	for _, body := range []string{value, `{"id": 1}`} {
		p.mustPut(p.dev.HTTPAddr(0), "/buckets/b/keys/merged?w=all", body, "Content-Type", "application/json", "X-Riak-Meta-Owner", "Zoë €")
		p.mustPut(p.dev.HTTPAddr(0), "/buckets/b/keys/twins?w=all", "same")
	}
	browser.Eval[string](p.Browser, `location.hash = "#/data/b/merged"`)
	p.awaitTextIn(".prediction", "A and B (409)")
	p.click("Use value A")
	p.confirmAndCompare("Resolve siblings")
	p.awaitText("This key has one value.")
	if owner := p.expectRead("/buckets/b/keys/merged", http.StatusOK, value).Get("X-Cartwheel-Meta-Owner"); owner != "Zoë €" {
		p.t.Errorf("after the merge, the owner is %q", owner)
	}
	browser.Eval[string](p.Browser, `location.hash = "#/data/b/twins"`)
	p.awaitTextIn(".prediction", "merge A and B into one value (200)")
	p.WaitUntil("one value and no notice", `document.querySelectorAll(".value").length === 1 && !document.querySelector(".notice")`, e2e.ShortTimeout)
}

// compareCounter creates a counter from a missing key of the default type.
func (p *recorder) compareCounter() {
	browser.Eval[string](p.Browser, `location.hash = "#/data/b/likes"`)
	p.click("Create a counter instead")
	p.setField("[name=amount]", "5")
	p.confirmAndCompare("Increment")
	p.awaitTextIn(".number", "5")
	p.expectSent(p.commandsIn(".update-options"))
	p.expectRead("/types/counters/buckets/b/datatypes/likes", http.StatusOK, `"value":5`)
	p.expectRead("/buckets/b/keys/likes", http.StatusNotFound, "not_found")
}

// compareBucket uses the list of keys, the indexes, the properties and the change feed of a bucket.
func (p *recorder) compareBucket() {
	for i := range 26 {
		p.mustPut(p.dev.HTTPAddr(0), fmt.Sprint("/v1/buckets/b/keys/user", i), `{"name": "Ann"}`, "Content-Type", "application/json")
	}
	browser.Eval[string](p.Browser, `location.hash = "#/data/b"`)
	p.awaitTextIn(".keys", "a/../b/./c", "dir/")
	p.WaitUntil("the keys above everything else", `[...document.querySelectorAll(".indexes, .live, .props")].every((e) =>
	  e.getBoundingClientRect().top > document.querySelector(".keys").getBoundingClientRect().bottom)`, e2e.ShortTimeout)
	p.expectSent(p.commandsIn(".listing"))
	p.click("Next")
	p.awaitTextIn(".pager", "Keys 26 to")
	p.expectSent(p.commandsIn(".listing"))

	p.addIndex("name_bin", "/name")
	p.awaitTextIn(".declared", "Ready")
	p.setField(".indexes [name=index]", "nmae_bin")
	p.setField(".indexes [name=from]", "Ann")
	p.click("Query")
	p.awaitTextIn(".indexes .error", "400 unknown_index")
	p.expectSent(p.commandsIn(".indexes"))
	p.setField(".indexes [name=index]", "name_bin")
	p.click("Query")
	p.click("Next hits")
	p.WaitUntil("the last hit", `document.querySelectorAll(".hits tbody tr").length === 1`, e2e.ShortTimeout)
	p.expectSent(p.commandsIn(".indexes"))

	p.expectSent(p.commandsIn(".props"))
	p.setField(".settings [data-key=dw]", "all")
	p.confirm()
	p.awaitTextIn(".props .done", "saved")
	p.expectSent(p.commandsIn(".props"))

	p.click("Watch changes")
	p.click("Turn the feed on")
	p.confirm()
	p.awaitTextIn(".live", "Watching for changes.")
	p.expectSent(p.commandsIn(".live"))
}
