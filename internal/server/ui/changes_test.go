//go:build browser

package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
)

func TestLiveChangesResumeAndStayBounded(t *testing.T) {
	node := &fakeNode{nVal: 3}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/buckets/b/changes":
			node.ServeHTTP(w, r)
		case r.Header.Get("Authorization") != "Bearer secret":
			http.Error(w, "no token", http.StatusForbidden)
		case r.Method == http.MethodPost:
			_, _ = io.WriteString(w, strings.Repeat(`{"key":"old","status":200}`+"\n", 60)+`{"cursor":"c1"}`+"\n"+`{"key":"ha`)
		case r.FormValue("since") == "c1":
			_, _ = io.WriteString(w, `{"key":"%3Cb%3Eanna","status":404}`+"\n"+`{"error":"too old","code":"gone","status":410}`+"\n")
		default:
			sendError(w, http.StatusConflict, "feed_off", "off")
		}
	}))
	defer s.Close()
	b := browser.Open(t)
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	b.WaitUntil("a token", `import("./auth.js").then(({ session }) => { session.token = window.token = "secret"; }) && window.token`, waitTimeout)
	press(t, b, "Watch changes")
	expectText(b, ".live", "The change feed of this bucket is off.")
	press(t, b, "Turn the feed on")
	press(t, b, "Turn on")
	expectText(b, ".live", "<b>anna", "Deleted or expired", "the latest 50 of 61 changes", "Some changes may be missing.")
	b.WaitUntil("a bounded table", `document.querySelectorAll(".changes tbody tr").length === 50`, waitTimeout)
}

func TestLiveChangesPauseInAHiddenTab(t *testing.T) {
	node, closed := &fakeNode{nVal: 3}, make(chan struct{})
	var hasTimedOut atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/v1/buckets/b/changes":
			node.ServeHTTP(w, r)
		case r.FormValue("since") == "now":
			w.Header().Set("X-Cartwheel-Warning", "Check the name.")
			_, _ = io.WriteString(w, `{"cursor":"c1"}`+"\n")
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			close(closed)
		case !hasTimedOut.Swap(true): // A browser would repeat a request that has the HTTP status 408 by itself.
			_, _ = io.WriteString(w, `{"error":"timeout","status":408}`+"\n")
		default:
			_, _ = io.WriteString(w, `{"key":"meanwhile","status":200}`+"\n")
		}
	}))
	t.Cleanup(s.Close)
	b := browser.Open(t)
	setHidden := func(value string) {
		b.WaitUntil("a change of visibility", `Object.defineProperty(document, "hidden", { value: `+value+`, configurable: true })
			.dispatchEvent(new Event("visibilitychange"))`, waitTimeout)
	}
	b.Navigate(s.URL+"/ui/#/data/b", "header nav")
	press(t, b, "Watch changes")
	expectText(b, "body", "Watching for changes.", "Check the name.")
	setHidden("true")
	<-closed
	expectText(b, ".live", "Paused")
	setHidden("false")
	expectText(b, ".live", "meanwhile")
}
