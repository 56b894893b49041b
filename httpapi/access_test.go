package httpapi

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/server/auth"
)

// authServer is an API with tokens and the bucket types t and u. It also simulates the client's
// address and TLS state.
type authServer struct {
	*fakeCluster
	api        *API
	secrets    map[string]string // by token name
	log        strings.Builder
	remoteAddr string
	tls        *tls.ConnectionState // ServerName stands for the name in the client certificate
}

func newAuthServer(t testing.TB, mode auth.Mode, rate int) *authServer {
	g := &authServer{fakeCluster: newFakeCluster(t), secrets: map[string]string{}, remoteAddr: "127.0.0.1:9"}
	g.api = g.newAPI(t)
	for _, name := range []string{"t", "u"} {
		wantResponse(t, do(g.api, "PUT", "/types/"+name+"/props", `{"props":{}}`, "Content-Type", "application/json"), 204, "")
	}
	s := auth.Settings{Mode: mode, Rate: rate, Tokens: filepath.Join(t.TempDir(), auth.FileName)}
	add := func(name string, role auth.Role, buckets ...string) {
		token, secret, err := auth.NewToken(name, role, buckets...)
		if g.secrets[name] = secret; err == nil {
			err = auth.Add(s.Tokens, token)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	add("read", auth.Read)
	add("write", auth.Write)
	add("admin", auth.Admin)
	add("other", auth.Admin, "*/c*")
	add("owner", auth.Admin, "t/b", "counters/b", "b")
	gate, err := auth.Open(auth.Config{Settings: s, Logger: slog.New(slog.NewTextHandler(&g.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	g.reconfigure(t, g.api, func(cfg *Config) {
		cfg.Access, cfg.ClientName = gate, func(s *tls.ConnectionState) string { return s.ServerName }
	})
	return g
}

func (g *authServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.RemoteAddr, r.TLS = g.remoteAddr, g.tls
	g.api.ServeHTTP(w, r)
}

func (g *authServer) doAs(tokenName, method, target, body string, headers ...string) *http.Response {
	if tokenName != "" {
		headers = append(headers, "Authorization", "Bearer "+g.secrets[tokenName])
	}
	return do(g, method, target, body, headers...)
}

func basicAuth(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func TestCredentialFormats(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	secret := g.secrets["read"]
	for value, status := range map[string]int{
		"bearer  " + secret: 200, basicAuth("read", secret): 200, basicAuth("read", secret+"\n"): 200, basicAuth("admin", secret): 401,
		basicAuth(secret, "read"): 401, basicAuth("read", ""): 401, secret: 401, "Bearer": 401, "Bearer " + secret + "a": 401, "Basic !": 401, "": 401,
	} {
		r := do(g, "GET", "/stats?token="+secret, "", "Authorization", value)
		if r.StatusCode != status || status == 401 && r.Header.Get("WWW-Authenticate") != `Basic realm="Riak"` {
			t.Errorf("%q: %d %v", value, r.StatusCode, r.Header)
		}
		if said := readText(t, r) + g.log.String(); strings.Contains(said, secret) {
			t.Errorf("the secret is in %s", said)
		}
	}
	if h := do(g, "GET", "/cluster", "", "X-Requested-With", "cartwheel").Header; !strings.HasPrefix(h.Get("WWW-Authenticate"), "Bearer") {
		t.Errorf("the page gets %v", h)
	}
	wantResponse(t, do(g, "GET", "/", "", "Accept", "text/html", "Sec-Fetch-Dest", "document"), 303, "")

	g.remoteAddr = "192.0.2.1:9"
	wantResponse(t, g.doAs("read", "GET", "/stats", ""), 426, "-")
	wantResponse(t, g.doAs("read", "GET", "/stats", "", "X-Forwarded-Proto", "https"), 200, "-")
	for name, status := range map[string]int{"": 401, "nobody": 401, "other": 403, "read": 200} {
		g.tls = &tls.ConnectionState{ServerName: name}
		wantResponse(t, g.doAs("", "GET", "/riak/b", ""), status, "-")
		wantResponse(t, g.doAs("read", "GET", "/riak/b", ""), 200, "-")
		wantResponse(t, g.doAs("unknown", "GET", "/riak/b", ""), 401, "-")
	}
}

// A browser sends a saved password or certificate automatically, even when another site loads a
// value as a script or an image.
func TestForeignPagesCannotBorrowCredentials(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	g.tls = &tls.ConnectionState{ServerName: "read"}
	g.reconfigure(t, g.api, func(cfg *Config) { cfg.Guard.Allowed = []string{"shop.example"} })
	for _, c := range []struct {
		site, dest, origin string
		status             int
	}{
		{"cross-site", "script", "", 403}, {"same-site", "image", "", 403}, {"cross-site", "iframe", "", 403},
		{"cross-site", "empty", "https://other.example", 403}, {"cross-site", "empty", "https://shop.example", 200},
		{"cross-site", "document", "", 200}, {"same-origin", "empty", "", 200},
	} {
		page := []string{"Sec-Fetch-Site", c.site, "Sec-Fetch-Dest", c.dest, "Origin", c.origin}
		wantResponse(t, g.doAs("", "GET", "/riak/b", "", page...), c.status, "-")
		wantResponse(t, g.doAs("", "GET", "/riak/b", "", append(page, "Authorization", basicAuth("read", g.secrets["read"]))...), c.status, "-")
		wantResponse(t, g.doAs("read", "GET", "/riak/b", "", page...), 200, "-")
	}
}

func TestAnonymousRequestsAreNotTraced(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	for tokenName, spans := range map[string]uint64{"": 0, "unknown": 0, "read": 3} {
		tracer, err := tracing.New(tracing.Config{URL: "http://collector", Logger: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }})
		if err != nil {
			t.Fatal(err)
		}
		g.reconfigure(t, g.api, func(cfg *Config) { cfg.Tracer = tracer })
		for _, path := range []string{"/ping", "/stats", "/nothing"} {
			g.doAs(tokenName, "GET", path, "", "Traceparent", "00-00000000000000000000000000000001-0000000000000001-01")
		}
		if tracer.Close(); tracer.Stats().Dropped != spans {
			t.Errorf("%q has made %d spans, want %d", tokenName, tracer.Stats().Dropped, spans)
		}
	}
}

func TestNotReadyReasonRequiresToken(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	g.status.NotReady = "n2 is missing"
	for _, tokenName := range []string{"", "unknown", "read"} {
		if r := g.doAs(tokenName, "GET", "/readyz", ""); r.StatusCode != 503 || strings.Contains(readText(t, r), "n2") != (tokenName == "read") {
			t.Errorf("%q gets %d, or the wrong text", tokenName, r.StatusCode)
		}
	}
}

func TestObserveModeRejectsNoRequest(t *testing.T) {
	g := newAuthServer(t, auth.Observe, 0)
	for _, tokenName := range []string{"", "unknown", "read", "other", "write"} {
		wantResponse(t, g.doAs(tokenName, "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		wantResponse(t, g.doAs(tokenName, "GET", "/readyz", ""), 200, "-")
	}
	g.remoteAddr = "192.0.2.1:9"
	wantResponse(t, g.doAs("admin", "GET", "/stats", ""), 200, "-")
	if s := g.config.Access.Status(); s.Observed != 5 || len(s.Sightings) != 4 || len(g.puts) != 10 {
		t.Errorf("%d writes, %+v", len(g.puts), s)
	}
}

func TestProfilesWithoutRequiredTokensAreLocal(t *testing.T) {
	for _, mode := range []auth.Mode{auth.Off, auth.Observe} {
		g := newAuthServer(t, mode, 0)
		wantResponse(t, do(g, "GET", "/debug/pprof/threadcreate", ""), 200, "-")
		wantResponse(t, do(g, "GET", "/debug/pprof/cmdline", ""), 404, "-")
		wantResponse(t, do(g, "GET", "/debug/pprof/profile?seconds=301", ""), 400, "-")
		wantResponse(t, do(g, "GET", "/debug/pprof/heap", "", "X-Forwarded-For", "192.0.2.1"), 403, "-")
		wantResponse(t, do(g, "GET", "/debug/pprof", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "image"), 403, "-")
		g.remoteAddr = "192.0.2.1:9"
		wantResponse(t, do(g, "GET", "/debug/pprof/heap", ""), 403, "-")
	}
}

func TestAuditLogsAdminRequestsAndDenials(t *testing.T) {
	g := newAuthServer(t, auth.Require, 0)
	for _, tokenName := range []string{"owner", "read", "read"} {
		g.doAs(tokenName, "GET", "/buckets/b/props", "")
		g.doAs(tokenName, "DELETE", "/buckets/b/props", "", "X-Request-Id", "r1")
	}
	const act = `name=owner address=127.0.0.1 method=DELETE target=/buckets/b/props outcome=allowed why="" status=204 count=1 request_id=r1`
	if log := g.log.String(); strings.Count(log, "msg=audit") != 2 || !strings.Contains(log, act) || !strings.Contains(log, "status=403") {
		t.Error(log)
	}
}

func TestRateLimitReturns429(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newAuthServer(t, auth.Require, 1)
		wantResponse(t, g.doAs("write", "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		if h := wantResponse(t, g.doAs("write", "GET", "/riak/b", ""), 429, "-").Header; h.Get("Retry-After") != "3" {
			t.Errorf("after three lines: %v", h)
		}
		wantResponse(t, g.doAs("write", "GET", "/cluster", ""), 200, "-")
		wantResponse(t, g.doAs("read", "GET", "/riak/b", ""), 200, "-")
		time.Sleep(3 * time.Second)
		wantResponse(t, g.doAs("write", "GET", "/riak/b", ""), 200, "-")
	})
}
