//go:build browser

package ui

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
)

// fakeNode serves the console and its API as a node that owns every partition. It stores one value
// for each key.
type fakeNode struct {
	mu      sync.Mutex
	values  map[string]*storedValue
	nVal    int // the n_val of bucket b, whose properties cannot be changed
	dead    bool
	leaving bool
}

type storedValue struct {
	body    string
	header  http.Header // from the request that wrote the value
	query   string      // from the request that wrote the value
	version int
}

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.dead:
		panic(http.ErrAbortHandler)
	case Serve(w, r):
	case r.URL.Path == "/v1/buckets/b/props" && r.Method == http.MethodPut:
		sendError(w, http.StatusConflict, "invalid_properties", "not now")
	case r.URL.Path == "/v1/buckets/b/props":
		_, _ = fmt.Fprintf(w, `{"props": {"allow_mult": true, "n_val": %d}}`, n.nVal)
	case r.URL.Path == "/v1/buckets/b/index":
		_, _ = io.WriteString(w, `{"indexes": {}}`)
	case r.URL.Path == "/v1/buckets/b/keys":
		_, _ = io.WriteString(w, `{"keys": []}`)
	case strings.HasPrefix(r.URL.Path, "/v1/buckets/"):
		n.serveObject(w, r)
	case strings.HasPrefix(r.URL.Path, "/v1/types/"):
		sendError(w, http.StatusNotFound, "unknown_type", "no such type")
	default:
		n.serveCluster(w, r)
	}
}

// sendError responds with an error in the form that a node uses below /v1.
func sendError(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, `{"status": %d, "code": %q, "error": %q}`, status, code, message)
}

func (n *fakeNode) serveObject(w http.ResponseWriter, r *http.Request) {
	v := n.values[r.URL.Path]
	w.Header().Set("X-Cartwheel-Receipt", "replicas=3 primaries=3 n=3")
	if r.Method == http.MethodPut {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(err)
		}
		n.values[r.URL.Path] = &storedValue{body: string(body), header: r.Header, query: r.URL.RawQuery, version: v.version + 1}
		w.WriteHeader(http.StatusNoContent)
		return
	}
	h := w.Header()
	h.Set("Content-Type", cmp.Or(v.header.Get("Content-Type"), "text/plain"))
	h.Set("X-Cartwheel-Context", fmt.Sprint("c", v.version))
	h.Set("ETag", fmt.Sprintf(`"v%d"`, v.version))
	h.Set("X-Cartwheel-Meta-Owner", v.header.Get("X-Cartwheel-Meta-Owner"))
	if expires := v.header.Get("X-Cartwheel-Expires"); expires != "" {
		h.Set("X-Cartwheel-Expires", expires)
	}
	_, _ = io.WriteString(w, v.body)
}

func (n *fakeNode) serveCluster(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	none := []string{}
	var body object
	switch r.URL.Path {
	case "/cluster":
		body = object{
			"node": "n1", "partitions": 1024, "n": 1, "ring_version": 1, "members": []object{{"name": "n1", "alive": true, "partitions": 1024, "share": 1}},
			"verdict": object{"state": "well", "findings": none}, "repair": object{"hints": none, "unsure": none, "dirty": none, "verified": none},
		}
		if n.leaving {
			body["settled"], body["members"].([]object)[0]["status"] = false, "leaving"
		}
	case "/cluster/change":
		body = object{"open": n.leaving, "stage": "copying", "leaving": []string{"n1"}, "copies": 9, "left": 4, "seconds_left": 30}
	case "/cluster/ring":
		body = object{"ring_version": 1, "n": 1, "members": []string{"n1"}, "owners": make([][1]int, 1024)}
	case "/cluster/nodes":
		body = object{"nodes": none}
	case "/cluster/history":
		body = object{"now": 9, "series": object{}, "events": none}
	case "/cluster/explain":
		v := n.values["/v1/buckets/"+r.FormValue("bucket")+"/keys/"+r.FormValue("key")]
		dot := object{"run": "r", "epoch": 1, "counter": v.version}
		outcome := object{"ok": true, "asked": []string{"n1"}, "stand_ins": none}
		body = object{"partition": 0, "n": 1, "preference": []string{"n1"}, "read": outcome, "write": outcome, "owners": []object{{
			"name": "n1", "alive": true, "clock": []object{dot}, "siblings": []object{{"vtag": fmt.Sprint("v", v.version), "dot": dot, "time": ""}},
		}}}
	default:
		http.NotFound(w, r)
		return
	}
	if err := json.NewEncoder(w).Encode(body); err != nil {
		panic(err)
	}
}

// withLock runs change while it holds the node's lock.
func (n *fakeNode) withLock(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

const waitTimeout = time.Minute

// press clicks the enabled button or link that has the given text.
func press(t *testing.T, b *browser.Browser, label string) {
	t.Helper()
	find := fmt.Sprintf(`[...document.querySelectorAll("button, a")].find((e) => e.textContent === %q && !e.disabled && e.checkVisibility())`, label)
	b.WaitUntil(label, find, waitTimeout)
	browser.Eval[bool](b, find+".click() || true")
}

// Unsaved text survives concurrent writes, navigation and failed requests. A write preserves the
// line endings and the metadata of the value.
func TestUnsavedTextIsKept(t *testing.T) {
	const path = "/v1/buckets/b/keys/k"
	n := &fakeNode{values: map[string]*storedValue{path: {body: "one\r\ntwo\r\n", header: http.Header{"X-Cartwheel-Meta-Owner": {"anna"}}}}}
	s := httptest.NewServer(n)
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k", "header nav")
	b.WaitUntil("the value", `document.querySelector("textarea")?.value === "one\ntwo\n"`, waitTimeout)
	if problems, _ := b.DrainEvents(); len(problems) > 0 {
		t.Errorf("the browser reports: %q", problems)
	}
	browser.Eval[bool](b, `(() => { const e = document.querySelector("textarea"); e.focus(); e.setRangeText("typed\n", 0, 4); return e.dispatchEvent(new Event("input")); })()`)
	const hasTypedText = `document.querySelector("textarea")?.value === "typed\ntwo\n"`

	n.withLock(func() {
		n.values[path] = &storedValue{body: "of another page", header: http.Header{"X-Cartwheel-Meta-Owner": {"bert"}}, version: 7}
	})
	b.WaitUntil("the notice of the concurrent write", `document.querySelector(".notice")`, waitTimeout)
	press(t, b, "Refresh")
	b.WaitUntil("the new value and the typed text", hasTypedText+` && document.querySelector(".value pre").textContent === "of another page"`, waitTimeout)

	press(t, b, "Skip to content")
	b.WaitUntil("an unchanged URL", `document.activeElement.id === "main" && location.hash === "#/data/b/k"`, waitTimeout)
	press(t, b, "Cluster")
	b.WaitUntil("the cluster", `document.querySelector(".members")`, waitTimeout)
	press(t, b, "Data")
	b.WaitUntil("the typed text after navigation", hasTypedText, waitTimeout)

	n.withLock(func() { n.dead = true })
	press(t, b, "Refresh")
	b.WaitUntil("the typed text while the node is down", hasTypedText+` && document.querySelector(".object .error")`, waitTimeout)
	press(t, b, "Write")
	expectText(b, "dialog", "The key has been written since you began to edit")
	press(t, b, "Replace")
	b.WaitUntil("the error of the write", `document.querySelector(".editor .error")?.textContent.startsWith("The node did not respond")`, waitTimeout)
	n.withLock(func() { n.dead = false })
	press(t, b, "Write")
	press(t, b, "Replace")
	b.WaitUntil("the write", `document.querySelector(".editor .done")`, waitTimeout)
	n.withLock(func() {
		v := n.values[path]
		if v.body != "typed\r\ntwo\r\n" || v.header.Get("X-Cartwheel-Context") != "c7" || v.header.Get("X-Cartwheel-Meta-Owner") != "bert" {
			t.Errorf("written: %+v", v)
		}
	})
}

// The controls show the current properties, after a rejected change and after another client's
// change. The keyboard focus stays on the control.
func TestPropertiesShowCurrentValues(t *testing.T) {
	n := &fakeNode{nVal: 3}
	s := httptest.NewServer(n)
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	b.WaitUntil("the properties", `document.querySelector(".settings input")?.value === "3"`, waitTimeout)
	for _, control := range []string{"select", "input"} {
		browser.Eval[bool](b, fmt.Sprintf(`(() => {
		  const e = document.querySelector(".settings %s");
		  e.focus();
		  if (e.options) e.selectedIndex = 1; else e.value = 2;
		  return e.dispatchEvent(new Event("change"));
		})()`, control))
		press(t, b, "Change")
		b.WaitUntil("the rejection", fmt.Sprintf(`document.querySelector(".props .error")?.textContent === "The request failed with status 409 invalid_properties: not now" &&
		  document.activeElement.matches(".settings %s") && document.querySelector(".settings select").selectedIndex === 0 && document.querySelector(".settings input").value === "3"`, control), waitTimeout)
	}
	n.withLock(func() { n.nVal = 5 })
	b.WaitUntil("another client's change", `document.querySelector(".settings input").value === "5"`, waitTimeout)
}

// Every pointer move over the ring causes a render, which must recreate only the elements that
// change.
func TestHoverOverRingCreatesFewElements(t *testing.T) {
	s := httptest.NewServer(&fakeNode{})
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	b.WaitUntil("the ring", `document.querySelector(".ring-diagram")`, waitTimeout)
	browser.Eval[bool](b, `(() => {
	  let made = 0;
	  for (const name of ["createElement", "createElementNS"]) { const make = document[name]; document[name] = function (...a) { made++; return make.apply(this, a); }; }
	  const w = document.querySelector(".ring-diagram"), box = w.getBoundingClientRect();
	  window.moves = [];
	  const move = () => {
	    made = 0;
	    w.dispatchEvent(new PointerEvent("pointermove", {clientX: box.x + box.width * .95, clientY: box.y + box.height * (.45 + moves.length / 100)}));
	    requestAnimationFrame(() => { moves.push(made); if (moves.length < 9) move(); });
	  };
	  move();
	  return true;
	})()`)
	b.WaitUntil("the moves", "moves.length === 9", waitTimeout)
	moves := browser.Eval[[]int](b, "moves")
	// the minimum, because a poll response redraws everything during some moves
	if least := slices.Min(moves); least < 10 || least > 60 {
		t.Errorf("elements created for each move: %v", moves)
	}
}

// The console shows the leaving member and the progress of the membership change.
func TestMembershipChangeIsShown(t *testing.T) {
	s := httptest.NewServer(&fakeNode{leaving: true})
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/", "header nav")
	b.WaitUntil("the member's state", `document.querySelector("[data-name=State]")?.textContent === "leaving"`, waitTimeout)
	expectText(b, ".rebalancing", "n1 is leaving", "5 of 9 partition replicas transferred or verified, about 30 s left")
	expectText(b, ".marker.busy", "leaving")
}

// A key whose value is not of the bucket's data type cannot be read, but it can be deleted.
func TestValueOfAnotherTypeCanBeDeleted(t *testing.T) {
	var deleted atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete && r.URL.Path == "/v1/types/sets/buckets/b/keys/k":
			deleted.Store(true)
			w.Header().Set("X-Cartwheel-Receipt", "replicas=3 primaries=3 n=3")
			w.WriteHeader(http.StatusNoContent)
		case strings.HasSuffix(r.URL.Path, "/datatypes/k") && !deleted.Load():
			sendError(w, http.StatusConflict, "wrong_data_type", "the value is not a set; delete the key")
		case r.URL.Path == "/cluster/explain":
			http.NotFound(w, r)
		default:
			(&fakeNode{}).ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b/k?type=sets", "header nav")
	press(t, b, "Delete…")
	press(t, b, "Delete this key")
	b.WaitUntil("the form for a new set", `document.querySelector(".typed .done")`, waitTimeout)
}
