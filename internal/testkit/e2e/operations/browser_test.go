//go:build browser

package operations

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// loadInBrowser opens a URL in Chromium and returns the DOM after the page's scripts have run. The
// only host name that the browser can resolve is rebind.example, which maps to 127.0.0.1.
func loadInBrowser(t *testing.T, url string) string {
	t.Helper()
	path := browser.FindChromium(t)
	ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
	defer cancel()
	run := exec.CommandContext(ctx, path, "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update",
		"--no-first-run", "--user-data-dir="+t.TempDir(), "--host-resolver-rules=MAP rebind.example 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--virtual-time-budget=5000", "--dump-dom", url)
	page, err := run.Output()
	if err != nil {
		t.Fatalf("chromium %s: %v", url, err)
	}
	return string(page)
}

// A web page must not be able to reach a node on the same machine through a script in a stored
// value, through DNS rebinding, or through a cross-origin write.
func TestWebPagesCannotAccessNode(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1)[0]
	const script = `<p>shown</p><script>document.body.append("script " + "ran")</script>`
	if a := sendRequest(t, "PUT", n.HTTP, "/buckets/b/keys/page", script, "Host", n.HTTP, "Content-Type", "text/html"); a.status != 204 {
		t.Fatalf("%d %s", a.status, a.body)
	}
	if page := loadInBrowser(t, "http://"+n.HTTP+"/buckets/b/keys/page"); !strings.Contains(page, "shown") || strings.Contains(page, "script ran") {
		t.Errorf("a stored value is not shown, or its script ran: %s", page)
	}
	rebound := strings.Replace(n.HTTP, "127.0.0.1", "rebind.example", 1)
	if page := loadInBrowser(t, "http://"+rebound+"/buckets/b/keys/page"); !strings.Contains(page, "protection against DNS rebinding") {
		t.Errorf("the node served a request for a rebound host name: %s", page)
	}
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprintf(w, `<body><script>fetch("http://%s/buckets/b/keys/foreign", {method: "POST", mode: "no-cors", body: "v"})
			.then(() => document.body.append("has " + "sent"), e => document.body.append("failed: " + e))</script>`, n.HTTP)
	}))
	t.Cleanup(foreign.Close)
	if page := loadInBrowser(t, foreign.URL); !strings.Contains(page, "has sent") {
		t.Errorf("the foreign page could not send its request, so the test proves nothing: %s", page)
	}
	if a := sendRequest(t, "GET", n.HTTP, "/buckets/b/keys/foreign", "", "Host", n.HTTP); a.status != 404 {
		t.Errorf("a cross-origin write succeeded: %d %s", a.status, a.body)
	}
}
