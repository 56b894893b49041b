package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/internal/testkit/browser"
)

func TestIndexQueryLinksToTheEditor(t *testing.T) {
	node := &fakeNode{nVal: 3}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.EscapedPath() {
		case "/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"age_int":{"from":"/age","state":"building","done":0.4},"name_bin":{"from":"/name","state":"ready"}}}`)
		case "/buckets/b/index/name_bin/a%2Fb/z":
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
}

func TestWarningIsShownUntilAResponseHasNone(t *testing.T) {
	node := &fakeNode{nVal: 3}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/buckets/b/index":
			_, _ = io.WriteString(w, `{"indexes":{"name_bin":{"from":"/name","state":"ready"}}}`)
		case "/buckets/b/index/name_bin/ann/ann":
			w.Header().Set("X-Cartwheel-Warning", "The index has no <b>terms.")
			fallthrough
		case "/buckets/b/index/name_bin/anna/anna":
			_, _ = io.WriteString(w, `{"results":[]}`)
		default:
			node.ServeHTTP(w, r)
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", ".declared")
	enter(b, ".indexes [name=from]", "ann")
	press(t, b, "Query")
	expectText(b, "#warnings", "The index has no <b>terms.")
	b.Screenshot("warning")
	enter(b, ".indexes [name=from]", "anna")
	press(t, b, "Query")
	b.WaitUntil("the warning to disappear", `!document.querySelector("#warnings p")`, waitTimeout)
}
