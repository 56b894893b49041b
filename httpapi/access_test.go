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

// guarded is an API with tokens and the bucket types t and u, and a client's connection to it.
type guarded struct {
	*cluster
	api     *API
	secrets map[string]string // by name
	log     strings.Builder
	from    string
	tls     *tls.ConnectionState // its ServerName stands for the name in a certificate
}

func newGuarded(t testing.TB, mode auth.Mode, rate int) *guarded {
	g := &guarded{cluster: newCluster(t), secrets: map[string]string{}, from: "127.0.0.1:9"}
	g.api = g.server(t)
	for _, name := range []string{"t", "u"} {
		want(t, do(g.api, "PUT", "/types/"+name+"/props", `{"props":{}}`, "Content-Type", "application/json"), 204, "")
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
	add("owner", auth.Admin, "t/b", "b")
	gate, err := auth.Open(auth.Config{Settings: s, Logger: slog.New(slog.NewTextHandler(&g.log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	g.reconfigure(t, g.api, func(cfg *Config) {
		cfg.Access, cfg.ClientName = gate, func(s *tls.ConnectionState) string { return s.ServerName }
	})
	return g
}

func (g *guarded) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	r.RemoteAddr, r.TLS = g.from, g.tls
	g.api.ServeHTTP(w, r)
}

func (g *guarded) as(who, method, target, body string, headers ...string) *http.Response {
	if who != "" {
		headers = append(headers, "Authorization", "Bearer "+g.secrets[who])
	}
	return do(g, method, target, body, headers...)
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func TestFormsOfCredentials(t *testing.T) {
	g := newGuarded(t, auth.Require, 0)
	secret := g.secrets["read"]
	for value, status := range map[string]int{
		"bearer  " + secret: 200, basic("read", secret): 200, basic("read", secret+"\n"): 200, basic("admin", secret): 401,
		basic(secret, "read"): 401, basic("read", ""): 401, secret: 401, "Bearer": 401, "Bearer " + secret + "a": 401, "Basic !": 401, "": 401,
	} {
		r := do(g, "GET", "/stats?token="+secret, "", "Authorization", value)
		if r.StatusCode != status || status == 401 && r.Header.Get("WWW-Authenticate") != `Basic realm="Riak"` {
			t.Errorf("%q: %d %v", value, r.StatusCode, r.Header)
		}
		if said := text(t, r) + g.log.String(); strings.Contains(said, secret) {
			t.Errorf("the secret is in %s", said)
		}
	}
	if h := do(g, "GET", "/cluster", "", "X-Requested-With", "cartwheel").Header; !strings.HasPrefix(h.Get("WWW-Authenticate"), "Bearer") {
		t.Errorf("the page gets %v", h)
	}
	want(t, do(g, "GET", "/", "", "Accept", "text/html", "Sec-Fetch-Dest", "document"), 303, "")

	g.from = "192.0.2.1:9"
	want(t, g.as("read", "GET", "/stats", ""), 426, "-")
	want(t, g.as("read", "GET", "/stats", "", "X-Forwarded-Proto", "https"), 200, "-")
	for name, status := range map[string]int{"": 401, "nobody": 401, "other": 403, "read": 200} {
		g.tls = &tls.ConnectionState{ServerName: name}
		want(t, g.as("", "GET", "/riak/b", ""), status, "-")
		want(t, g.as("read", "GET", "/riak/b", ""), 200, "-")
		want(t, g.as("unknown", "GET", "/riak/b", ""), 401, "-")
	}
}

// A browser adds a password or a certificate by itself, also when a foreign page loads a value as a script or an image.
func TestForeignPagesCannotBorrowCredentials(t *testing.T) {
	g := newGuarded(t, auth.Require, 0)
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
		want(t, g.as("", "GET", "/riak/b", "", page...), c.status, "-")
		want(t, g.as("", "GET", "/riak/b", "", append(page, "Authorization", basic("read", g.secrets["read"]))...), c.status, "-")
		want(t, g.as("read", "GET", "/riak/b", "", page...), 200, "-")
	}
}

func TestStrangersCannotAskForTraces(t *testing.T) {
	g := newGuarded(t, auth.Require, 0)
	for who, spans := range map[string]uint64{"": 0, "unknown": 0, "read": 3} {
		tracer, err := tracing.New(tracing.Config{URL: "http://collector", Logger: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }})
		if err != nil {
			t.Fatal(err)
		}
		g.reconfigure(t, g.api, func(cfg *Config) { cfg.Tracer = tracer })
		for _, path := range []string{"/ping", "/stats", "/nothing"} {
			g.as(who, "GET", path, "", "Traceparent", "00-00000000000000000000000000000001-0000000000000001-01")
		}
		if tracer.Close(); tracer.Stats().Dropped != spans {
			t.Errorf("%q has made %d spans, want %d", who, tracer.Stats().Dropped, spans)
		}
	}
}

func TestOnlyTokensLearnWhyANodeIsNotReady(t *testing.T) {
	g := newGuarded(t, auth.Require, 0)
	g.status.NotReady = "n2 is missing"
	for _, who := range []string{"", "unknown", "read"} {
		if r := g.as(who, "GET", "/readyz", ""); r.StatusCode != 503 || strings.Contains(text(t, r), "n2") != (who == "read") {
			t.Errorf("%q gets %d, or the wrong text", who, r.StatusCode)
		}
	}
}

func TestObserveRefusesNobody(t *testing.T) {
	g := newGuarded(t, auth.Observe, 0)
	for _, who := range []string{"", "unknown", "read", "other", "write"} {
		want(t, g.as(who, "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		want(t, g.as(who, "GET", "/readyz", ""), 200, "-")
	}
	g.from = "192.0.2.1:9"
	want(t, g.as("admin", "GET", "/stats", ""), 200, "-")
	if s := g.config.Access.Status(); s.Observed != 5 || len(s.Sightings) != 4 || len(g.puts) != 10 {
		t.Errorf("%d writes, %+v", len(g.puts), s)
	}
}

func TestProfilesWithoutRequiredTokensAreLocal(t *testing.T) {
	for _, mode := range []auth.Mode{auth.Off, auth.Observe} {
		g := newGuarded(t, mode, 0)
		want(t, do(g, "GET", "/debug/pprof/threadcreate", ""), 200, "-")
		want(t, do(g, "GET", "/debug/pprof/cmdline", ""), 404, "-")
		want(t, do(g, "GET", "/debug/pprof/profile?seconds=301", ""), 400, "-")
		want(t, do(g, "GET", "/debug/pprof/heap", "", "X-Forwarded-For", "192.0.2.1"), 403, "-")
		want(t, do(g, "GET", "/debug/pprof", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "image"), 403, "-")
		g.from = "192.0.2.1:9"
		want(t, do(g, "GET", "/debug/pprof/heap", ""), 403, "-")
	}
}

func TestAuditHasAdminsAndRefusals(t *testing.T) {
	g := newGuarded(t, auth.Require, 0)
	for _, who := range []string{"owner", "read", "read"} {
		g.as(who, "GET", "/buckets/b/props", "")
		g.as(who, "DELETE", "/buckets/b/props", "", "X-Request-Id", "r1")
	}
	const act = `name=owner address=127.0.0.1 method=DELETE target=/buckets/b/props outcome=allowed why="" status=204 count=1 request_id=r1`
	if log := g.log.String(); strings.Count(log, "msg=audit") != 2 || !strings.Contains(log, act) || !strings.Contains(log, "status=403") {
		t.Error(log)
	}
}

func TestAClientBeyondItsRateWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuarded(t, auth.Require, 1)
		want(t, g.as("write", "POST", "/buckets/b/batch", mixedBatch, "Content-Type", "application/x-ndjson"), 200, "-")
		if h := want(t, g.as("write", "GET", "/riak/b", ""), 429, "-").Header; h.Get("Retry-After") != "3" {
			t.Errorf("after three lines: %v", h)
		}
		want(t, g.as("write", "GET", "/cluster", ""), 200, "-")
		want(t, g.as("read", "GET", "/riak/b", ""), 200, "-")
		time.Sleep(3 * time.Second)
		want(t, g.as("write", "GET", "/riak/b", ""), 200, "-")
	})
}
