package httpapi_test

import (
	"crypto/tls"
	"net/http"
	"slices"
	"testing"

	"cartwheel/httpapi"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
)

const shop = "https://shop.example"

// fromPage returns the headers of a fetch by a page of another origin, followed by more.
func fromPage(origin string, more ...string) []string {
	return append([]string{"Origin", origin, "Sec-Fetch-Site", "cross-site", "Content-Type", "text/plain"}, more...)
}

func TestCORSAllowsOnlyListedOrigins(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const key = "/buckets/b/keys/k"
	if h := WantResponse(t, Do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 405, "-").Header; h["Vary"] != nil {
		t.Errorf("CORS is off, but the response has the headers %v", h)
	}
	a.Reconfigure(t, func(cfg *httpapi.Config) {
		cfg.Guard.CORSOrigins, cfg.Guard.Allowed = []string{shop}, []string{"proxy.example"}
	})
	for origin, status := range map[string]int{
		shop: 204, "https://proxy.example": 204, "http://shop.example": 403, shop + ":8443": 403, shop + ".evil.example": 403, "null": 403,
	} {
		preflight := Do(a, "OPTIONS", key, "", fromPage(origin, "Access-Control-Request-Method", "PUT")...)
		write := WantResponse(t, Do(a, "PUT", key, "v", fromPage(origin)...), status, "-")
		for _, r := range []*http.Response{preflight, write, Do(a, "GET", key, "", fromPage(origin)...), Do(a, "GET", "/none", "", fromPage(origin)...)} {
			h := r.Header
			if allowed := h.Get("Access-Control-Allow-Origin"); allowed != "" != (origin == shop) || !slices.Contains(h["Vary"], "Origin") {
				t.Errorf("%s: the response %d has the headers %v", origin, r.StatusCode, h)
			}
		}
	}
	asked := "authorization,x-forwarded-host, X-Riak-Meta-Owner,x-forwarded-proto,forwarded,x-riak-vclock"
	h := WantResponse(t, Do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", asked)...), 204, "").Header
	if got := h.Get("Access-Control-Allow-Headers"); got != "authorization, x-riak-meta-owner, x-riak-vclock" {
		t.Errorf("the preflight allows the headers %q", got)
	}
	// The host of the requests is example.com.
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Guard.Loopback = true })
	WantResponse(t, Do(a, "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 421, "-")
	WantResponse(t, Do(a, "GET", key, "", fromPage(shop)...), 421, "-")
}

func TestCORSNeedsABearerToken(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	g.API.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Guard.CORSOrigins = []string{shop} })
	const key = "/buckets/b/keys/k"
	WantResponse(t, g.DoAs("", "OPTIONS", key, "", fromPage(shop, "Access-Control-Request-Method", "PUT")...), 204, "")
	WantResponse(t, g.DoAs("write", "PUT", key, "v", fromPage(shop)...), 204, "")
	if h := WantResponse(t, g.DoAs("read", "PUT", key, "v", fromPage(shop)...), 403, "-").Header; h.Get("Access-Control-Allow-Origin") != shop {
		t.Errorf("the page cannot read the error, which has the headers %v", h)
	}
	// The browser adds a stored certificate or password to a form by itself.
	g.TLS = &tls.ConnectionState{ServerName: "write"}
	WantResponse(t, g.DoAs("", "POST", key, "v", fromPage(shop, "Sec-Fetch-Dest", "document")...), 401, "-")
	WantResponse(t, g.DoAs("", "POST", key, "v", fromPage(shop, "Sec-Fetch-Dest", "document", "Authorization", "Basic d3JpdGU6eA==")...), 403, "-")
}
