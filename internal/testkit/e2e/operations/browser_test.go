package operations

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// browse opens an address in a real browser and returns the page as it is once its scripts have run. Of all names the
// browser finds only rebind.example, which is this machine.
func browse(t *testing.T, url string) string {
	t.Helper()
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Skip("nodes are not tried with a real browser: chromium is not installed")
	}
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

// TestBrowser tries the three ways from a web page into a node of the same machine.
func TestBrowser(t *testing.T) {
	t.Parallel()
	n := lab.StartCluster(t, 1)[0]
	const script = `<p>shown</p><script>document.body.append("script " + "ran")</script>`
	if a := through(t, "PUT", n.HTTP, "/buckets/b/keys/page", script, "Host", n.HTTP, "Content-Type", "text/html"); a.status != 204 {
		t.Fatalf("%d %s", a.status, a.body)
	}
	if page := browse(t, "http://"+n.HTTP+"/buckets/b/keys/page"); !strings.Contains(page, "shown") || strings.Contains(page, "script ran") {
		t.Errorf("a value is a page of the node: %s", page)
	}
	rebound := strings.Replace(n.HTTP, "127.0.0.1", "rebind.example", 1)
	if page := browse(t, "http://"+rebound+"/buckets/b/keys/page"); !strings.Contains(page, "protection against DNS rebinding") {
		t.Errorf("a rebound name is answered: %s", page)
	}
	foreign := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprintf(w, `<body><script>fetch("http://%s/buckets/b/keys/foreign", {method: "POST", mode: "no-cors", body: "v"})
			.then(() => document.body.append("has " + "sent"), e => document.body.append("failed: " + e))</script>`, n.HTTP)
	}))
	t.Cleanup(foreign.Close)
	if page := browse(t, foreign.URL); !strings.Contains(page, "has sent") {
		t.Errorf("the foreign page could not even send, so this test shows nothing: %s", page)
	}
	if a := through(t, "GET", n.HTTP, "/buckets/b/keys/foreign", "", "Host", n.HTTP); a.status != 404 {
		t.Errorf("a foreign page has written: %d %s", a.status, a.body)
	}
}
