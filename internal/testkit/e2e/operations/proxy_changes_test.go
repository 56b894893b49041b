package operations

import (
	"bufio"
	"net/http"
	"strings"
	"syscall"
	"testing"
)

// TestChangeFeedBehindProxy checks that each proxy passes on an event while the response is still open. A proxy that
// buffered or compressed the feed would hold back these few lines until the client's timeout.
func TestChangeFeedBehindProxy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, proxy, without string }{
		{"nginx", "nginx", ""}, {"nginx with HTTP 1.0", "nginx", "proxy_http_version 1.1;"}, {"haproxy", "haproxy", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			n := lab.StartCluster(t, 1, "--allow-host", "carts.example", "--partitions=16", "--drain=0")[0]
			addr := proxies[c.proxy].startForNode(t, n, func(s string) string { return strings.Replace(s, c.without, "", 1) })
			feeds := map[string]*bufio.Scanner{}
			for _, format := range []string{"application/x-ndjson", "text/event-stream"} {
				r, err := http.NewRequestWithContext(t.Context(), "POST", "http://"+addr+"/buckets/b/changes?values=true", nil)
				if err != nil {
					t.Fatal(err)
				}
				r.Host, r.Header = "carts.example", http.Header{"Accept": {format}, "Accept-Encoding": {"gzip"}}
				resp, err := lab.HTTP.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != format {
					t.Fatalf("%s: %d %v", format, resp.StatusCode, resp.Header)
				}
				feeds[format] = bufio.NewScanner(resp.Body)
			}
			awaitLine := func(text string) {
				t.Helper()
				for format, lines := range feeds {
					for found := false; !found; found = strings.Contains(lines.Text(), text) {
						if !lines.Scan() {
							t.Fatalf("%s has no line with %s: %v", format, text, lines.Err())
						}
					}
				}
			}
			awaitLine(`"caught_up":true`)
			if got := sendRequest(t, "PUT", addr, "/buckets/b/keys/k", "milk"); got.status != http.StatusNoContent {
				t.Fatalf("%d %s", got.status, got.body)
			}
			awaitLine(`"value":"milk"`)
			n.Signal(syscall.SIGTERM)
			awaitLine(`"status":503}`)
		})
	}
}
