//go:build browser

package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
)

func TestIndexQueryLinksToTheEditor(t *testing.T) {
	node := &fakeNode{nVal: 3}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.EscapedPath() {
		case "/v1/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"age_int":{"from":"/age","state":"building","done":0.4},"name_bin":{"from":"/name","state":"ready"}}}`)
		case "/v1/buckets/b/index/name_bin/a%2Fb/z":
			_, _ = io.WriteString(w, `{"results":[{"%3Cb%3Eanna":"k%201"}]}`)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	expectText(b, ".declared", "Building, 40%", "Ready")
	enter(b, ".indexes [name=index]", "name_bin")
	enter(b, ".indexes [name=from]", "a/b")
	enter(b, ".indexes [name=to]", "z")
	press(t, b, "Query")
	expectText(b, ".hits", "<b>anna", "k 1")
	b.WaitUntil("a link to the editor", `document.querySelector(".hits a").hash === "#/data/b/k%201"`, waitTimeout)

	// A browser would remove the segment, and so query only the term "z".
	enter(b, ".indexes [name=from]", ".")
	press(t, b, "Query")
	expectText(b, ".indexes .error", "cartwheel query")
}

func TestWarningIsShownUntilAResponseHasNone(t *testing.T) {
	node := &fakeNode{nVal: 3}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"name_bin":{"from":"/name","state":"ready"}}}`)
		case "/v1/buckets/b/index/name_bin/ann/ann":
			w.Header().Set("X-Cartwheel-Warning", "The index has no <b>terms.")
			fallthrough
		case "/v1/buckets/b/index/name_bin/anna/anna":
			_, _ = io.WriteString(w, `{"results":[]}`)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", ".declared")
	enter(b, ".indexes [name=index]", "name_bin")
	enter(b, ".indexes [name=from]", "ann")
	press(t, b, "Query")
	expectText(b, "#warnings", "The index has no <b>terms.")
	b.Screenshot("warning")
	enter(b, ".indexes [name=from]", "anna")
	press(t, b, "Query")
	b.WaitUntil("the warning to disappear", `!document.querySelector("#warnings p")`, waitTimeout)
}

// PreviousRelease: a member of 0.14.0 replaces all of a bucket's own declarations, so the console repeats them.
func TestAddedIndexRepeatsOwnIndexesDuringAnUpgrade(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPut: // The console displays the body of a rejection.
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.Copy(w, r.Body)
		case r.URL.Path == "/cluster/nodes":
			_, _ = io.WriteString(w, degradedCluster[r.URL.Path])
		case r.URL.Path == "/v1/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"both_bin":{"from":"/b","inherited":true,"also_own":true},"type_bin":{"from":"/t","inherited":true}}}`)
		default:
			(&fakeNode{nVal: 3}).ServeHTTP(w, r)
		}
	}))
	defer s.Close()

	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", ".declared")
	browser.Eval[bool](b, `document.querySelector(".indexes details").open = true`)

	enter(b, ".indexes [name=field]", "new_int")
	enter(b, ".indexes [name=pointer]", "/n")
	press(t, b, "Add index…")
	press(t, b, "Add")
	expectText(b, ".indexes .error", `{"indexes":{"both_bin":"/b","new_int":"/n"}}`)
}

// The request for a new index names no other index, and replaces none.
func TestAddedIndexKeepsOtherIndexes(t *testing.T) {
	var isIsolated atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isIsolated.Load() {
			w.Header().Set("X-Cartwheel-Isolated", "true")
		}
		switch {
		case r.Method == http.MethodPut: // The console displays the body of a rejection.
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.Copy(w, r.Body)
		case r.URL.Path == "/v1/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"own_bin":{"from":["/a","/b"]},"type_bin":{"from":"/t","inherited":true}}}`)
		default:
			(&fakeNode{nVal: 3}).ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", ".declared")
	browser.Eval[bool](b, `document.querySelector(".indexes details").open = true`)
	add := func(name, want string) {
		t.Helper()
		enter(b, ".indexes [name=field]", name)
		enter(b, ".indexes [name=pointer]", "/<b>")
		press(t, b, "Add index…")
		press(t, b, "Add")
		expectText(b, ".indexes .error", want)
	}
	add("new_int", `{"indexes":{"new_int":"/<b>"}}`)
	add("Own_bin", "already exists")
	isIsolated.Store(true)
	add("new_int", "does not reach a majority")
}
