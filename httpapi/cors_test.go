package httpapi

import (
	"crypto/tls"
	"net/http"
	"slices"
	"testing"

	"cartwheel/internal/server/auth"
)

const shop = "https://shop.example"

// fromPage returns the headers of a fetch by a page of another origin, followed by more.
func fromPage(origin string, more ...string) []string {
	return append([]string{"Origin", origin, "Sec-Fetch-Site", "cross-site", "Content-Type", "text/plain"}, more...)
}

func TestCORSAllowsOnlyListedOrigins(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	const key = "/buckets/b/keys/k"
	if h := wantResponse(t, do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 405, "-").Header; h["Vary"] != nil {
		t.Errorf("CORS is off, but the response has the headers %v", h)
	}
	c.reconfigure(t, a, func(cfg *Config) {
		cfg.Guard.CORSOrigins, cfg.Guard.Allowed = []string{shop}, []string{"proxy.example"}
	})
	for origin, status := range map[string]int{
		shop: 204, "https://proxy.example": 204, "http://shop.example": 403, shop + ":8443": 403, shop + ".evil.example": 403, "null": 403,
	} {
		preflight := do(a, "OPTIONS", key, "", fromPage(origin, "Access-Control-Request-Method", "PUT")...)
		write := wantResponse(t, do(a, "PUT", key, "v", fromPage(origin)...), status, "-")
		for _, r := range []*http.Response{preflight, write, do(a, "GET", key, "", fromPage(origin)...), do(a, "GET", "/none", "", fromPage(origin)...)} {
			h := r.Header
			if allowed := h.Get("Access-Control-Allow-Origin"); allowed != "" != (origin == shop) || !slices.Contains(h["Vary"], "Origin") {
				t.Errorf("%s: the response %d has the headers %v", origin, r.StatusCode, h)
			}
		}
	}
	asked := "authorization,x-forwarded-host, X-Riak-Meta-Owner,x-forwarded-proto,forwarded,x-riak-vclock"
	h := wantResponse(t, do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", asked)...), 204, "").Header
	if got := h.Get("Access-Control-Allow-Headers"); got != "authorization, x-riak-meta-owner, x-riak-vclock" {
		t.Errorf("the preflight allows the headers %q", got)
	}
	// The host of the requests is example.com.
	c.reconfigure(t, a, func(cfg *Config) { cfg.Guard.Loopback = true })
	wantResponse(t, do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 421, "-")
	wantResponse(t, do(a, "GET", key, "", fromPage(shop)...), 421, "-")
}

func TestCORSNeedsABearerToken(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	g.reconfigure(t, g.api, func(cfg *Config) { cfg.Guard.CORSOrigins = []string{shop} })
	const key = "/buckets/b/keys/k"
	wantResponse(t, g.doAs("", "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 204, "")
	wantResponse(t, g.doAs("write", "PUT", key, "v", fromPage(shop)...), 204, "")
	if h := wantResponse(t, g.doAs("read", "PUT", key, "v", fromPage(shop)...), 403, "-").Header; h.Get("Access-Control-Allow-Origin") != shop {
		t.Errorf("the page cannot read the error, which has the headers %v", h)
	}
	// The browser adds a stored certificate or password to a form by itself.
	g.tls = &tls.ConnectionState{ServerName: "write"}
	wantResponse(t, g.doAs("", "POST", key, "v", fromPage(shop, "Sec-Fetch-Dest", "document")...), 401, "-")
	wantResponse(t, g.doAs("", "POST", key, "v", fromPage(shop, "Sec-Fetch-Dest", "document", "Authorization", "Basic d3JpdGU6eA==")...), 403, "-")
}
