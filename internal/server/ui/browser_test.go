package ui

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/browser"
)

// node answers the page as a node does that owns every partition. It keeps one value for each key.
type node struct {
	mu     sync.Mutex
	values map[string]*value
	copies int // a property of bucket b, whose properties cannot be changed
	dead   bool
	leaves bool
}

type value struct {
	body    string
	header  http.Header // of the write
	query   string      // of the write
	version int
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.dead:
		panic(http.ErrAbortHandler)
	case Serve(w, r):
	case r.URL.Path == "/buckets/b/props" && r.Method == http.MethodPut:
		http.Error(w, "not now", http.StatusConflict)
	case r.URL.Path == "/buckets/b/props":
		_, _ = fmt.Fprintf(w, `{"props": {"allow_mult": true, "n_val": %d}}`, n.copies)
	case r.URL.Path == "/buckets/b/keys":
		_, _ = io.WriteString(w, `{"keys": []}`)
	case strings.HasPrefix(r.URL.Path, "/buckets/"):
		n.object(w, r)
	default:
		n.cluster(w, r)
	}
}

func (n *node) object(w http.ResponseWriter, r *http.Request) {
	v := n.values[r.URL.Path]
	w.Header().Set("X-Cartwheel-Receipt", "replicas=3 primaries=3 n=3")
	if r.Method == http.MethodPut {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			panic(err)
		}
		n.values[r.URL.Path] = &value{body: string(body), header: r.Header, query: r.URL.RawQuery, version: v.version + 1}
		w.WriteHeader(http.StatusNoContent)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/plain")
	h.Set("X-Riak-Vclock", fmt.Sprint("c", v.version))
	h.Set("ETag", fmt.Sprintf(`"v%d"`, v.version))
	h.Set("X-Riak-Meta-Owner", v.header.Get("X-Riak-Meta-Owner"))
	if expires := v.header.Get("X-Cartwheel-Expires"); expires != "" {
		h.Set("X-Cartwheel-Expires", expires)
	}
	_, _ = io.WriteString(w, v.body)
}

func (n *node) cluster(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	none := []string{}
	var answer object
	switch r.URL.Path {
	case "/cluster":
		answer = object{
			"node": "n1", "partitions": 1024, "n": 1, "ring_version": 1, "members": []object{{"name": "n1", "alive": true, "partitions": 1024, "share": 1}},
			"verdict": object{"state": "well", "findings": none}, "repair": object{"hints": none, "unsure": none, "dirty": none, "verified": none},
		}
		if n.leaves {
			answer["settled"], answer["members"].([]object)[0]["status"] = false, "leaving"
		}
	case "/cluster/change":
		answer = object{"open": n.leaves, "stage": "copying", "leaving": []string{"n1"}, "copies": 9, "left": 4, "seconds_left": 30}
	case "/cluster/ring":
		answer = object{"ring_version": 1, "n": 1, "members": []string{"n1"}, "owners": make([][1]int, 1024)}
	case "/cluster/nodes":
		answer = object{"nodes": none}
	case "/cluster/history":
		answer = object{"now": 9, "series": object{}, "events": none}
	case "/cluster/explain":
		v := n.values["/buckets/"+r.FormValue("bucket")+"/keys/"+r.FormValue("key")]
		dot := object{"run": "r", "epoch": 1, "counter": v.version}
		outcome := object{"ok": true, "asked": []string{"n1"}, "stand_ins": none}
		answer = object{"partition": 0, "n": 1, "preference": []string{"n1"}, "read": outcome, "write": outcome, "owners": []object{{
			"name": "n1", "alive": true, "clock": []object{dot}, "siblings": []object{{"vtag": fmt.Sprint("v", v.version), "dot": dot, "time": ""}},
		}}}
	default:
		http.NotFound(w, r)
		return
	}
	if err := json.NewEncoder(w).Encode(answer); err != nil {
		panic(err)
	}
}

func (n *node) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
}

const soon = time.Minute

// press clicks the button or the link that says this.
func press(t *testing.T, b *browser.Browser, words string) {
	t.Helper()
	find := fmt.Sprintf(`[...document.querySelectorAll("button, a")].find((e) => e.textContent === %q && !e.disabled)`, words)
	b.Until(words, find, soon)
	browser.Eval[bool](b, find+".click() || true")
}

// What somebody types is there until it is written, whatever happens meanwhile; and a write changes no more of the value than
// they did.
func TestTypedTextStays(t *testing.T) {
	const path = "/buckets/b/keys/k"
	n := &node{values: map[string]*value{path: {body: "one\r\ntwo\r\n", header: http.Header{"X-Riak-Meta-Owner": {"anna"}}}}}
	s := httptest.NewServer(n)
	defer s.Close()
	b := browser.Open(t)
	b.Go(s.URL+"/ui/#/data/b/k", "header nav")
	b.Until("the value", `document.querySelector("textarea")?.value === "one\ntwo\n"`, soon)
	if problems, _ := b.Told(); len(problems) > 0 {
		t.Errorf("the browser complains: %q", problems)
	}
	browser.Eval[bool](b, `(() => { const e = document.querySelector("textarea"); e.focus(); e.setRangeText("typed\n", 0, 4); return e.dispatchEvent(new Event("input")); })()`)
	const there = `document.querySelector("textarea")?.value === "typed\ntwo\n"`

	n.set(func() {
		n.values[path] = &value{body: "of another page", header: http.Header{"X-Riak-Meta-Owner": {"bert"}}, version: 7}
	})
	b.Until("word of the other write", `document.querySelector(".notice")`, soon)
	press(t, b, "Refresh")
	b.Until("the other value beside what was typed", there+` && document.querySelector(".value pre").textContent === "of another page"`, soon)

	press(t, b, "Skip to content")
	b.Until("the same place", `document.activeElement.id === "main" && location.hash === "#/data/b/k"`, soon)
	press(t, b, "Cluster")
	b.Until("the cluster", `document.querySelector(".members")`, soon)
	press(t, b, "Data")
	b.Until("the text after a look at the cluster", there, soon)

	n.set(func() { n.dead = true })
	press(t, b, "Refresh")
	b.Until("the text without the node", there+` && document.querySelector(".object .wrong")`, soon)
	press(t, b, "Write")
	b.Until("word of the write", `document.querySelector(".editor .wrong")?.textContent.startsWith("The node did not respond")`, soon)
	n.set(func() { n.dead = false })
	press(t, b, "Write")
	b.Until("the write", `document.querySelector(".editor .done")`, soon)
	browser.Eval[bool](b, `(window.second = [...document.querySelectorAll("button")].find((e) => e.textContent === "Delete…")).click() || true`)
	b.Until("the question", `document.querySelector(".danger") && second.isConnected && second !== document.querySelector(".danger")`, soon)
	n.set(func() {
		v := n.values[path]
		if v.body != "typed\r\ntwo\r\n" || v.header.Get("X-Riak-Vclock") != "c7" || v.header.Get("X-Riak-Meta-Owner") != "bert" {
			t.Errorf("written: %+v", v)
		}
	})
}

// Controls show what holds: neither what was refused, nor what others have changed since. Whoever uses the keyboard keeps the place.
func TestPropertiesAreThoseThatHold(t *testing.T) {
	n := &node{copies: 3}
	s := httptest.NewServer(n)
	defer s.Close()
	b := browser.Open(t)
	b.Go(s.URL+"/ui/#/data/b", "header nav")
	b.Until("the properties", `document.querySelector(".settings input")?.value === "3"`, soon)
	for _, control := range []string{"select", "input"} {
		browser.Eval[bool](b, fmt.Sprintf(`(() => {
		  const e = document.querySelector(".settings %s");
		  e.focus();
		  if (e.options) e.selectedIndex = 1; else e.value = 2;
		  return e.dispatchEvent(new Event("change"));
		})()`, control))
		b.Until("the refusal", fmt.Sprintf(`document.querySelector(".props .wrong")?.textContent === "The request failed with status 409: not now" &&
		  document.activeElement.matches(".settings %s") && document.querySelector(".settings select").selectedIndex === 0 && document.querySelector(".settings input").value === "3"`, control), soon)
	}
	n.set(func() { n.copies = 5 })
	b.Until("the change of another", `document.querySelector(".settings input").value === "5"`, soon)
}

// Who points at the wheel has it drawn for every move of the pointer. Only what changes is made anew.
func TestPointingDrawsLittle(t *testing.T) {
	s := httptest.NewServer(&node{})
	defer s.Close()
	b := browser.Open(t)
	b.Go(s.URL+"/ui/", "header nav")
	b.Until("the wheel", `document.querySelector(".wheel")`, soon)
	browser.Eval[bool](b, `(() => {
	  let made = 0;
	  for (const name of ["createElement", "createElementNS"]) { const make = document[name]; document[name] = function (...a) { made++; return make.apply(this, a); }; }
	  const w = document.querySelector(".wheel"), box = w.getBoundingClientRect();
	  window.moves = [];
	  const move = () => {
	    made = 0;
	    w.dispatchEvent(new PointerEvent("pointermove", {clientX: box.x + box.width * .95, clientY: box.y + box.height * (.45 + moves.length / 100)}));
	    requestAnimationFrame(() => { moves.push(made); if (moves.length < 9) move(); });
	  };
	  move();
	  return true;
	})()`)
	b.Until("the moves", "moves.length === 9", soon)
	moves := browser.Eval[[]int](b, "moves")
	if least := slices.Min(moves); least < 10 || least > 60 { // some moves meet an answer of the node, and all is drawn
		t.Errorf("elements made for each move: %v", moves)
	}
}

// The page says who leaves, and how far the change is.
func TestChangeIsShown(t *testing.T) {
	s := httptest.NewServer(&node{leaves: true})
	defer s.Close()
	b := browser.Open(t)
	b.Go(s.URL+"/ui/", "header nav")
	b.Until("the member's state", `document.querySelector("[data-name=State]")?.textContent === "leaving"`, soon)
	expectText(b, ".rebalancing", "n1 is leaving", "5 of 9 partition replicas transferred or verified, about 30 s left")
	expectText(b, ".marker.busy", "leaving")
}
