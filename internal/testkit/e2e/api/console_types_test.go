//go:build browser

package api

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// TestConsoleDataTypes creates, reads and updates values of data types in the web console.
func TestConsoleDataTypes(t *testing.T) {
	t.Parallel()
	b := browser.Open(t)
	address := lab.StartCluster(t, 1)[0].HTTP
	p := &console{Browser: b, t: t, baseURL: "http://" + address}
	b.Navigate(p.baseURL+"/ui/", "header nav")
	p.checkCounter()
	p.checkSet(address)
	p.checkMap(address)

	p.mustUpdate(address, "/buckets/b/counters/old", "41")
	p.openKey("old", "default", "Riak 1.4 counter")
	p.submit("Increment")
	p.awaitTextIn(".number", "42")
	p.click("b")
	p.awaitTextIn(cellSelector("old", "Preview"), "42")
	p.checkConflict(address)
	p.expectNoBrowserErrors(failedRequestMessage)
}

// checkConflict writes a linearizable key that another client has changed since the console read it.
func (p *console) checkConflict(address string) {
	put := func() string {
		return p.mustSend(http.MethodPut, address, "/types/consistent/buckets/b/keys/k", "v").Get("X-Cartwheel-Version")
	}
	version := put()
	browser.Eval[string](p.Browser, `location.hash = "#/data/b/k?type=consistent"`)
	p.awaitTextIn(".object", "has version "+version)
	version = put()
	p.click("Write")
	p.confirm()
	p.awaitTextIn(".editor .error", "Nothing was changed, because the key now has version "+version)
}

// mustUpdate sends an operation on a data type, as another client would.
func (p *console) mustUpdate(address, path, operation string, header ...string) {
	p.t.Helper()
	p.mustSend(http.MethodPost, address, path, operation, append(header, "Content-Type", "application/json")...)
}

// openKey opens a key of the bucket b, and waits for the heading of its typed value.
func (p *console) openKey(key, bucketType, heading string) {
	p.t.Helper()
	browser.Eval[string](p.Browser, fmt.Sprintf(`location.hash = "#/data/b/%s?type=%s"`, key, bucketType))
	p.awaitTextIn(".typed h2", heading)
}

// submit clicks a button as soon as the previous update has finished, and confirms the update.
func (p *console) submit(label string) {
	p.t.Helper()
	p.WaitUntil("the end of the previous update", `document.querySelector(".typed [aria-busy=false]")`, e2e.ShortTimeout)
	p.click(label)
	p.confirm()
}

// checkCounter creates a counter beyond 2^53 in a built-in type that does not exist yet, and retries
// a decrement whose response was lost.
func (p *console) checkCounter() {
	p.openKey("k", "counters", "Create a counter")
	p.setField("[name=amount]", "9007199254740993")
	p.submit("Increment")
	p.awaitTextIn(".number", "9,007,199,254,740,993")

	browser.Eval[bool](p.Browser, `(() => {
	  const send = fetch;
	  window.fetch = async (url, options) => {
	    const response = await send(url, options);
	    if (options?.method !== "POST") return response;
	    window.fetch = send;
	    throw new Error("the response was lost");
	  };
	  return true;
	})()`)
	p.setField("[name=amount]", "2")
	p.submit("Decrement")
	p.awaitTextIn(".outcome", "the response was lost")
	p.click("Retry")
	p.awaitTextIn(".outcome", "Acknowledged")
	p.awaitTextIn(".number", "9,007,199,254,740,991")

	browser.Eval[bool](p.Browser, `(() => {
	  const send = fetch;
	  window.fetch = async (url, options) => {
	    if (options?.method !== "POST") return send(url, options);
	    window.fetch = send;
	    const isTimed = /^[0-9a-f]{12}8ca79e[0-9a-f]{14}$/.test(new Headers(options.headers).get("X-Cartwheel-Request-Id"));
	    return Response.json({ status: 409, code: "outcome_unknown", error: "timed=" + isTimed }, { status: 409 });
	  };
	  return true;
	})()`)
	p.setField("[name=amount]", "1")
	p.submit("Increment")
	p.awaitTextIn(".outcome", "The outcome is unknown: timed=true")

	p.setField("[name=amount]", "9223372036854775808")
	p.submit("Increment")
	p.awaitTextIn(".outcome .error", "400 invalid_operation")
	p.submit("Delete…")
	p.awaitTextIn(".typed h2", "Create a counter")
}

// checkSet checks that a large set is shown one page at a time, and that a removal carries the
// context of the displayed read, so that a later add of the same element survives.
func (p *console) checkSet(address string) {
	const path = "/types/sets/buckets/b/datatypes/k"
	var elements strings.Builder
	for i := range 200 {
		fmt.Fprintf(&elements, `,"e%03d"`, i)
	}
	p.mustUpdate(address, path, `{"add_all":["<b>bold</b>"`+elements.String()+`]}`)
	p.openKey("k", "sets", "201 elements")
	if text := browser.Eval[string](p.Browser, "document.body.innerText"); strings.Contains(text, "would fail") {
		p.t.Errorf("the console predicts a failed read on a healthy node: %s", text)
	}
	p.awaitTextIn(".elements li", "<b>bold</b>")
	p.WaitUntil("one page and no plain editor", `document.querySelectorAll(".elements li").length === 25 && !document.querySelector(".editor")`, e2e.ShortTimeout)
	p.Screenshot("set")
	p.setField("[name=filter]", "e199")
	p.awaitTextIn(".paging", "1 to 1 of 1")

	p.mustUpdate(address, path, `{"add":"e199"}`)
	p.submit("Remove…")
	p.awaitTextIn(".outcome", "Acknowledged")
	p.awaitTextIn(".typed h2", "201 elements")
	p.submit("Remove…")
	p.awaitTextIn(".typed h2", "200 elements")
}

// checkMap updates the fields of a nested map. The updates must keep the expiry time.
func (p *console) checkMap(address string) {
	p.mustUpdate(address, "/types/maps/buckets/b/datatypes/k",
		`{"update":{"<i>_map":{"update":{"on_flag":"enable"}}}}`, "X-Cartwheel-Expires", "+2h")
	p.openKey("k", "maps", "1 field")
	p.awaitTextIn(".field-name", "<i>", "map")
	p.submit("Disable")
	p.awaitTextIn(".nested [data-key=on_flag]", "false")
	p.setField(".nested [name=field]", "city")
	p.setField(".nested [name=first]", `"Oslo" 12`)
	p.submit("Add field")
	p.awaitTextIn(".nested [data-key=city_register]", `"Oslo" 12`)
	p.awaitTextIn(".typed .bar", "Expires")
	p.checkAccessibility()
	p.Screenshot("map")
	p.submit("Remove…")
	p.awaitTextIn(".nested .field-name", "1 field")
}
