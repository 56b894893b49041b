//go:build browser

package clients

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// TestJavaScriptInBrowser uses a node from a page of another origin. A proxy invites the browser to cache every response, and
// loses the response to an increment, which the browser may then resend without telling the client.
func TestJavaScriptInBrowser(t *testing.T) {
	tab := browser.Open(t)
	page := httptest.NewServer(http.FileServer(http.Dir(filepath.Join(lab.Root, "clients/js"))))
	t.Cleanup(page.Close)
	nodes := lab.StartCluster(t, 1, "--cors-origin", page.URL)
	p := startProxy(t, "http://"+nodes[0].HTTP)
	var increments atomic.Int32
	p.inject(func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		if r.Header.Get("X-Cartwheel-Attempt") == "1" {
			t.Errorf("%s %s claims to be a first attempt, which a page cannot know", r.Method, r.URL)
		}
		isIncrement := r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/lose-response")
		if isIncrement && increments.Add(1) == 1 {
			loseResponse(w, r, node)
		}
		w.Header().Set("Cache-Control", "max-age=3600")
		node.ServeHTTP(w, r)
	})

	tab.Navigate(page.URL, "body")
	browser.Eval[bool](tab, fmt.Sprintf(`import("/test/page.js")
		.then((page) => page.run(%q))
		.catch((error) => ({ error: error.stack }))
		.then((seen) => { window.seen = seen; });
		true`, p.endpoints[0]))
	tab.WaitUntil("the page's result", "window.seen", e2e.ShortTimeout)

	got := browser.Eval[map[string]string](tab, "window.seen")
	want := map[string]string{
		"..": "2", "a+b/é": "2", "before": "0", "after": "9007199254740993", "contender": "LockedError",
		"bytes": "0,255 true", "siblings": "2", "encoded": "65,66",
	}
	if !maps.Equal(got, want) {
		t.Errorf("the page saw %v, want %v", got, want)
	}
	if increments.Load() < 2 {
		t.Error("the increment was not sent again")
	}
}
