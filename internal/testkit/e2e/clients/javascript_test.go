package clients

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
)

// requireNodeJS skips the test unless a version of Node.js is installed that the client supports.
func requireNodeJS(t *testing.T) {
	t.Helper()
	e2e.RequireTools(t, "node")
	version, err := exec.CommandContext(t.Context(), "node", "--version").Output()
	must(t, err)
	var major int
	_, err = fmt.Sscanf(string(version), "v%d", &major)
	must(t, err)
	if major < 20 {
		t.Skipf("the JavaScript client needs Node.js 20 or later, but version %d is installed", major)
	}
}

// TestJavaScriptPackage runs the package's own tests, which include the examples of its README.
func TestJavaScriptPackage(t *testing.T) {
	requireNodeJS(t)
	secureDir := t.TempDir()
	secure := lab.StartDev(t, "--nodes", "1", "--partitions", "16", "--secure", "--data", secureDir)
	plain := startCluster(t)
	e2e.Eventually(t, e2e.ShortTimeout, "the secure node is ready", func() error { return secure.Stdout.CheckContains("ready:") })
	files, err := filepath.Glob(filepath.Join(lab.Root, "clients/js/test/*.test.js"))
	must(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "node", append([]string{"--test", "--test-reporter=tap"}, files...)...)
	cmd.WaitDelay = e2e.OutputWaitDelay
	cmd.Env = append(lab.Environment(),
		"CARTWHEEL_TEST_ENDPOINTS="+strings.Join(plain.urls, ","),
		"CARTWHEEL_TEST_SECURE_ENDPOINT=https://"+secure.HTTPAddr(0),
		"CARTWHEEL_TEST_CERTS="+filepath.Join(secureDir, "certs"))
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("node --test: %v\n%s", err, output)
	}
	if len(files) == 0 || strings.Contains(string(output), "# SKIP") {
		t.Fatalf("some tests have not run:\n%s", output)
	}
}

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
	want := map[string]string{"..": "2", "a+b/é": "2", "before": "0", "after": "9007199254740993", "contender": "LockedError"}
	if !maps.Equal(got, want) {
		t.Errorf("the page saw %v, want %v", got, want)
	}
	if increments.Load() < 2 {
		t.Error("the increment was not sent again")
	}
}
