package api

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// requestWithHost sends a request with the given Host and Origin headers, and returns the status
// code and the body.
func requestWithHost(t *testing.T, n *e2e.Node, method, host, origin string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTP+"/buckets/b/keys/k", strings.NewReader("v"))
	if err != nil {
		t.Fatal(err)
	}
	r.Host = host
	r.Header.Set("Content-Type", "text/plain")
	if origin != "" {
		r.Header.Set("Origin", origin)
	}
	resp, err := lab.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

// TestAllowHost checks that a node accepts only the allowed host names, whether they come from
// flags, the environment or a file. SIGHUP, which a closed terminal and "systemctl reload" send,
// must not change the names.
func TestAllowHost(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.yaml")
	e2e.WriteFile(t, file, "allow-host: [shop.example, carts.example]\n")
	for _, source := range []e2e.Command{
		{Args: []string{"--allow-host", "shop.example", "--allow-host", "carts.example"}},
		{Args: []string{"--allow-host", "shop.example,carts.example"}},
		{Env: []string{"CARTWHEEL_ALLOW_HOST=shop.example,carts.example"}},
		{Args: []string{"--config", file}},
	} {
		t.Run(strings.Join(append(source.Args, source.Env...), " "), func(t *testing.T) {
			n := lab.NewNode(t, "n1", filepath.Join(t.TempDir(), "n1"), source.Args...)
			n.Process = lab.Start(t, e2e.Command{Args: n.Args, Env: source.Env})
			n.AwaitReady(t)
			n.Signal(syscall.SIGHUP)
			e2e.Eventually(t, e2e.ShortTimeout, "the node logs the SIGHUP", func() error { return n.Stderr.CheckContains("received SIGHUP") })
			for _, c := range []struct {
				host, origin string
				status       int
				words        string
			}{
				{"", "", 204, ""},
				{"localhost", "", 204, ""},
				{"shop.example", "", 204, ""},
				{"carts.example:8098", "https://shop.example", 204, ""},
				{"rebind.example", "", 421, "--allow-host rebind.example"},
				{"", "http://foreign.example", 403, "--allow-host foreign.example"},
			} {
				if status, body := requestWithHost(t, n, "PUT", c.host, c.origin); status != c.status || !strings.Contains(body, c.words) {
					t.Errorf("host %q, origin %q: %d %s, want %d", c.host, c.origin, status, body, c.status)
				}
			}
			if code := n.Stop(t, syscall.SIGTERM); code != 0 {
				t.Errorf("exit code %d", code)
			}
		})
	}
}
