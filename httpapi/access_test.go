package httpapi_test

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
)

func basicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func TestCredentialFormats(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	secret := g.Secrets["read"]
	for value, status := range map[string]int{
		"bearer  " + secret: 200, basicAuth("read", secret): 200, basicAuth("read", secret+"\n"): 200, basicAuth("admin", secret): 401,
		basicAuth(secret, "read"): 401, basicAuth("read", ""): 401, secret: 401, "Bearer": 401, "Bearer " + secret + "a": 401, "Basic !": 401, "": 401,
	} {
		r := Do(g, "GET", "/stats?token="+secret, "", "Authorization", value)
		if r.StatusCode != status || status == 401 && r.Header.Get("WWW-Authenticate") != `Basic realm="Riak"` {
			t.Errorf("%q: %d %v", value, r.StatusCode, r.Header)
		}
		if said := ReadText(t, r) + g.Log.String(); strings.Contains(said, secret) {
			t.Errorf("the secret is in %s", said)
		}
	}
	if h := Do(g, "GET", "/cluster", "", "X-Requested-With", "cartwheel").Header; !strings.HasPrefix(h.Get("WWW-Authenticate"), "Bearer") {
		t.Errorf("the page gets %v", h)
	}
	WantResponse(t, Do(g, "GET", "/", "", "Accept", "text/html", "Sec-Fetch-Dest", "document"), 303, "")

	g.RemoteAddr = "192.0.2.1:9"
	WantResponse(t, g.DoAs("read", "GET", "/stats", ""), 426, "-")
	WantResponse(t, g.DoAs("read", "GET", "/stats", "", "X-Forwarded-Proto", "https"), 200, "-")
	for name, status := range map[string]int{"": 401, "nobody": 401, "other": 403, "read": 200} {
		g.TLS = &tls.ConnectionState{ServerName: name}
		WantResponse(t, g.DoAs("", "GET", "/riak/b", ""), status, "-")
		WantResponse(t, g.DoAs("read", "GET", "/riak/b", ""), 200, "-")
		WantResponse(t, g.DoAs("unknown", "GET", "/riak/b", ""), 401, "-")
	}
}

// A browser sends a saved password or certificate automatically, even when another site loads a
// value as a script or an image.
func TestForeignPagesCannotBorrowCredentials(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	g.TLS = &tls.ConnectionState{ServerName: "read"}
	g.API.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Guard.Allowed = []string{"shop.example"} })
	for _, c := range []struct {
		site, dest, origin string
		status             int
	}{
		{"cross-site", "script", "", 403}, {"same-site", "image", "", 403}, {"cross-site", "iframe", "", 403},
		{"cross-site", "empty", "https://other.example", 403}, {"cross-site", "empty", "https://shop.example", 200},
		{"cross-site", "document", "", 200}, {"same-origin", "empty", "", 200},
	} {
		page := []string{"Sec-Fetch-Site", c.site, "Sec-Fetch-Dest", c.dest, "Origin", c.origin}
		WantResponse(t, g.DoAs("", "GET", "/riak/b", "", page...), c.status, "-")
		WantResponse(t, g.DoAs("", "GET", "/riak/b", "", append(page, "Authorization", basicAuth("read", g.Secrets["read"]))...), c.status, "-")
		WantResponse(t, g.DoAs("read", "GET", "/riak/b", "", page...), 200, "-")
	}
}

func TestAnonymousRequestsAreNotTraced(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	for tokenName, spans := range map[string]uint64{"": 0, "unknown": 0, "read": 3} {
		tracer, err := tracing.New(tracing.Config{URL: "http://collector", Logger: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }})
		if err != nil {
			t.Fatal(err)
		}
		g.API.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Tracer = tracer })
		for _, path := range []string{"/ping", "/stats", "/nothing"} {
			g.DoAs(tokenName, "GET", path, "", "Traceparent", "00-00000000000000000000000000000001-0000000000000001-01")
		}
		if tracer.Close(); tracer.Stats().Dropped != spans {
			t.Errorf("%q has made %d spans, want %d", tokenName, tracer.Stats().Dropped, spans)
		}
	}
}

func TestNotReadyReasonRequiresToken(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	g.Snapshot.NotReady = "n2 is missing"
	for _, tokenName := range []string{"", "unknown", "read"} {
		if r := g.DoAs(tokenName, "GET", "/readyz", ""); r.StatusCode != 503 || strings.Contains(ReadText(t, r), "n2") != (tokenName == "read") {
			t.Errorf("%q gets %d, or the wrong text", tokenName, r.StatusCode)
		}
	}
}

func TestObserveModeRejectsNoRequest(t *testing.T) {
	g := NewAuthServer(t, auth.Observe, 0)
	for _, tokenName := range []string{"", "unknown", "read", "other", "write"} {
		WantResponse(t, g.DoAs(tokenName, "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		WantResponse(t, g.DoAs(tokenName, "GET", "/readyz", ""), 200, "-")
	}
	g.RemoteAddr = "192.0.2.1:9"
	WantResponse(t, g.DoAs("admin", "GET", "/stats", ""), 200, "-")
	if s := g.API.Config.Access.Status(); s.Observed != 5 || len(s.Sightings) != 4 || len(g.Puts) != 10 {
		t.Errorf("%d writes, %+v", len(g.Puts), s)
	}
}

func TestProfilesWithoutRequiredTokensAreLocal(t *testing.T) {
	for _, mode := range []auth.Mode{auth.Off, auth.Observe} {
		g := NewAuthServer(t, mode, 0)
		WantResponse(t, Do(g, "GET", "/debug/pprof/threadcreate", ""), 200, "-")
		WantResponse(t, Do(g, "GET", "/debug/pprof/cmdline", ""), 404, "-")
		WantResponse(t, Do(g, "GET", "/debug/pprof/profile?seconds=301", ""), 400, "-")
		WantResponse(t, Do(g, "GET", "/debug/pprof/heap", "", "X-Forwarded-For", "192.0.2.1"), 403, "-")
		WantResponse(t, Do(g, "GET", "/debug/pprof/heap", "", "X-Forwarded-Host", "carts.example"), 403, "-")
		WantResponse(t, Do(g, "GET", "/debug/pprof", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "image"), 403, "-")
		g.RemoteAddr = "192.0.2.1:9"
		WantResponse(t, Do(g, "GET", "/debug/pprof/heap", ""), 403, "-")
	}
}

func TestAuditLogsAdminRequestsAndDenials(t *testing.T) {
	g := NewAuthServer(t, auth.Require, 0)
	for _, tokenName := range []string{"owner", "read", "read"} {
		g.DoAs(tokenName, "GET", "/buckets/b/props", "")
		g.DoAs(tokenName, "DELETE", "/buckets/b/props", "", "X-Request-Id", "r1")
	}
	const act = `name=owner address=127.0.0.1 method=DELETE target=/buckets/b/props outcome=allowed why="" status=204 count=1 request_id=r1`
	if log := g.Log.String(); strings.Count(log, "msg=audit") != 2 || !strings.Contains(log, act) || !strings.Contains(log, "status=403") {
		t.Error(log)
	}
}

func TestRateLimitReturns429(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewAuthServer(t, auth.Require, 1)
		WantResponse(t, g.DoAs("write", "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		if h := WantResponse(t, g.DoAs("write", "GET", "/riak/b", ""), 429, "-").Header; h.Get("Retry-After") != "3" {
			t.Errorf("after three lines: %v", h)
		}
		WantResponse(t, g.DoAs("write", "GET", "/cluster", ""), 200, "-")
		WantResponse(t, g.DoAs("read", "GET", "/riak/b", ""), 200, "-")
		time.Sleep(3 * time.Second)
		WantResponse(t, g.DoAs("write", "GET", "/riak/b", ""), 200, "-")
	})
}
