//go:build browser

package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/internal/testkit/browser"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// corsScript writes, reads and deletes a key, and stores a summary in window.result.
const corsScript = `(async (url) => {
  const put = (headers) => fetch(url, { method: "PUT", body: "v", headers: { "Content-Type": "text/plain", ...headers } }).then((r) => r.status, () => "blocked");
  const steps = [await put({ "X-Riak-Meta-Owner": "ann" })];
  try {
    const { headers } = await fetch(url), context = headers.get("X-Riak-Vclock");
    steps.push(headers.get("X-Riak-Meta-Owner"), headers.has("X-Cartwheel-Receipt"),
      await put({ "X-Riak-Vclock": context, "If-Match": headers.get("ETag") }), await put({ "X-Forwarded-Host": location.host }),
      (await fetch(url, { method: "DELETE" })).status, (await fetch(url)).status);
  } catch { steps.push("blocked"); }
  window.result = steps.join(" ");
})(%q), true`

func TestCORSInABrowser(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("only make test-long tries CORS in a browser")
	}
	t.Parallel()
	startSite := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<p>shop</p>") }))
		t.Cleanup(s.Close)
		return s.URL
	}
	listed, other := startSite(), startSite()
	b := browser.Open(t)
	for _, fastPath := range []string{"--lean-http=true", "--lean-http=false"} {
		node := lab.StartCluster(t, 1, "--cors-origin", listed, fastPath)[0]
		for origin, want := range map[string]string{listed: "204 ann true 204 blocked 204 404", other: "blocked blocked"} {
			b.Navigate(origin, "p")
			browser.Eval[bool](b, fmt.Sprintf(corsScript, "http://"+node.HTTP+"/buckets/b/keys/k"))
			b.WaitUntil("the requests", "window.result", e2e.ShortTimeout)
			if got := browser.Eval[string](b, "window.result"); got != want {
				t.Errorf("%s: got %q, want %q", fastPath, got, want)
			}
		}
	}
}
