//go:build browser

package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestEventSourceInABrowser runs the manual's script on a page of another origin. The script must get the changes before
// and after a restart of the node.
func TestEventSourceInABrowser(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("only make test-long tries EventSource in a browser")
	}
	t.Parallel()
	// The script is marked "javascript", because TestGuides runs all blocks that are marked "js" in Node.js.
	_, script, found := strings.Cut(lab.ReadFile(t, changesPage), "\n```javascript\n")
	if script, _, _ = strings.Cut(script, "```"); !found {
		t.Fatalf("%s has no script", changesPage)
	}
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<p>shop</p>") }))
	t.Cleanup(site.Close)
	node := lab.StartCluster(t, 1, "--cors-origin", site.URL)[0]
	resp, err := lab.HTTP.Post("http://"+node.HTTP+"/buckets/flags/changes?follow=false", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	node.MustPut(t, "/buckets/flags/keys/existing")

	b := browser.Open(t)
	b.Navigate(site.URL, "p")
	browser.Eval[bool](b, strings.ReplaceAll(script, "127.0.0.1:8098", node.HTTP)+"; window.shown = flags; true")
	awaitKey := func(key string) {
		t.Helper()
		b.WaitUntil("the event of "+key, fmt.Sprintf(`window.shown.get(%q)?.value === "v"`, key), e2e.ShortTimeout)
	}
	awaitKey("existing")
	node.MustPut(t, "/buckets/flags/keys/new")
	awaitKey("new")

	// The script would forget this entry if it had to start again, instead of continuing from the last id.
	browser.Eval[bool](b, `window.shown.set("marker", {value: "v"}), true`)
	node.Stop(t, syscall.SIGTERM)
	node.Start(t)
	node.AwaitReady(t)
	node.MustPut(t, "/buckets/flags/keys/later")
	awaitKey("later")
	awaitKey("marker")
}
