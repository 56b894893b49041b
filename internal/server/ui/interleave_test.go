//go:build browser

package ui

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
)

const editedPath = "/v1/buckets/b/keys/k"

// openEditor opens a key with the value "old". The bucket has a second key, whose name is "other".
func openEditor(t *testing.T) (*browser.Browser, *fakeNode) {
	t.Helper()
	n := &fakeNode{values: map[string]*storedValue{editedPath: {body: "old"}, "/v1/buckets/b/keys/other": {body: "other"}}}
	s := httptest.NewServer(n)
	t.Cleanup(s.Close)

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k", "textarea")
	return b, n
}

// holdResponse delays the response to the next request for the key with this method, until the test calls release() in the page.
func holdResponse(b *browser.Browser, method string) {
	browser.Eval[bool](b, fmt.Sprintf(`(() => {
	  const send = fetch;
	  window.fetch = async (url, options) => {
	    if (options.method !== %q || url !== %q) return send(url, options);
	    window.fetch = send;
	    const response = await send(url, options);
	    await new Promise((resolve) => { window.release = resolve; });
	    return response;
	  };
	  return true;
	})()`, method, editedPath))
}

// startRead reads the open key again, and sets isRead in the page when that read has ended.
func startRead(b *browser.Browser) {
	browser.Eval[bool](b, `!!import("./object.js").then((module) => module.reloadObject()).then(() => { window.isRead = true; })`)
}

func TestLateReadDoesNotReplaceANewerOne(t *testing.T) {
	b, _ := openEditor(t)
	holdResponse(b, http.MethodGet)
	startRead(b)
	b.WaitUntil("the held read", "release", waitTimeout)

	enter(b, "textarea", "new")
	press(t, b, "Write")
	press(t, b, "Replace")
	expectText(b, ".editor .done", "Acknowledged")

	browser.Eval[bool](b, "release() || true")
	b.WaitUntil("the late read", "isRead", waitTimeout)
	enter(b, ".editor [name=ttl]", "1h")
	expectText(b, ".editor .command", "+1h", "Context: c1", "-d new")
}

// The test holds back the frames, so that the TTL is entered into the form of the earlier read.
func TestTTLJustAfterAReadAppliesToTheNewValue(t *testing.T) {
	b, n := openEditor(t)
	n.withLock(func() { n.values[editedPath] = &storedValue{body: "new", version: 1} })
	holdFrames(b)
	startRead(b)
	b.WaitUntil("the read", "isRead", waitTimeout)

	enter(b, ".editor [name=ttl]", "1h")
	browser.Eval[bool](b, "release()")
	expectText(b, ".editor .command", "+1h", "Context: c1", "-d new")
}

func TestTypedTextKeepsAnotherClientsContentType(t *testing.T) {
	b, n := openEditor(t)
	enter(b, "textarea", "typed")
	n.withLock(func() {
		n.values[editedPath] = &storedValue{body: "new", header: http.Header{"Content-Type": {"text/csv"}}, version: 1}
	})

	press(t, b, "Refresh")
	expectText(b, ".editor .command", "Context: c1", "Content-Type: text/csv", "-d typed")
}

func TestWriteEndsOnThePageAfterAVisitToAnotherKey(t *testing.T) {
	b, _ := openEditor(t)
	holdResponse(b, http.MethodPut)
	enter(b, "textarea", "new")
	press(t, b, "Write")
	press(t, b, "Replace")
	b.WaitUntil("the held write", "release", waitTimeout)

	browser.Eval[string](b, `location.hash = "#/data/b/other"`)
	expectText(b, ".value pre", "other")
	browser.Eval[string](b, `location.hash = "#/data/b/k"`)
	expectText(b, ".editor", "Sending…")

	browser.Eval[bool](b, "release() || true")
	expectText(b, ".editor .done", "Acknowledged")
	expectText(b, ".editor .command", "Context: c1", "-d new")
}

func TestTextTypedIntoASiblingDuringAWriteIsKept(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Cartwheel-Receipt", "n=3")
		unusualKeys(w, r)
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k", "textarea")
	holdResponse(b, http.MethodPut)
	for _, text := range []string{"1", "12", "123"} {
		enter(b, "textarea", text)
	}
	press(t, b, "Resolve siblings")
	press(t, b, "Replace")
	b.WaitUntil("the held write", "release", waitTimeout)

	press(t, b, "Use this value")
	expectText(b, ".editor", "This is a copy")
	enter(b, "textarea", "4")
	browser.Eval[bool](b, "release() || true")
	expectText(b, ".editor .actions", "your later changes have not been written")
	expectText(b, ".editor .command", "-d 4")
}

// The read returns only v0. Its sibling v1 has the same size, and is identical only if the read must have seen it.
func TestMissedSiblingIsNotTakenForACopy(t *testing.T) {
	const first, second = `{"vtag": "v0", "dot": {}, "bytes": 3}`, `{"vtag": "v1", "dot": {}, "bytes": 3}`
	const outcome = `{"ok": true, "asked": [], "stand_ins": []}`
	var isRepaired atomic.Bool
	n := &fakeNode{values: map[string]*storedValue{editedPath: {body: "old"}}}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/cluster/explain" {
			n.ServeHTTP(w, r)
			return
		}

		both, held := first+","+second, first
		if isRepaired.Load() {
			held = both
		}
		_, _ = io.WriteString(w, `{"partition": 0, "n": 2, "n_val": 2, "preference": [], "read": `+outcome+`, "write": `+outcome+`,
		  "owners": [{"name": "n1", "siblings": [`+held+`]}, {"name": "n2", "siblings": [`+both+`]}]}`)
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k", "textarea")
	expectText(b, ".notice", "The replicas have changed")

	isRepaired.Store(true)
	press(t, b, "Refresh")
	b.WaitUntil("no notice", `!document.querySelector(".notice")`, waitTimeout)
}

// The set always has an expiry time, as if another client had set it again after each update.
func TestExpiryIsClearedByOnlyOneUpdate(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/types/sets/buckets/b/datatypes/k":
			w.Header().Set("X-Cartwheel-Receipt", "primaries=3 n=3")
			w.Header().Set("X-Cartwheel-Expires", "2099-01-01T00:00:00Z")
			_, _ = io.WriteString(w, `{"value": ["milk"]}`)
		case "/cluster/explain":
			http.NotFound(w, r)
		default:
			(&fakeNode{}).ServeHTTP(w, r)
		}
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k?type=sets", ".update-options .check")
	browser.Eval[bool](b, `document.querySelector(".update-options .check input").click() || true`)
	press(t, b, "Remove…")
	expectText(b, "dialog", "never expire")

	press(t, b, "Remove element")
	expectText(b, ".outcome", "Acknowledged")
	expectText(b, ".forecast", "keeps its expiry time")
}
