package web

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/auth"
)

var (
	testReadRules  = &QueryRules{Request: "a read", Names: []string{"r"}}
	testWriteRules = &QueryRules{Request: "a write", Names: []string{"w", "returnbody", "format", "timeout"}, FormatNeedsReturnBody: true}
)

func respondOK(c *Context, _ *http.Request) *Error {
	c.Text(http.StatusOK, "OK\n")
	return nil
}

func serve(rt *Router, method, target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	rt.ServeHTTP(w, httptest.NewRequest(method, target, nil))
	return w
}

func TestRouteBringsItsOwnMetricLabelAndParameters(t *testing.T) {
	rt, op := NewRouter(Config{}), &Op{Label: "counter"}
	rt.AddTyped(Route{Method: "GET", Path: "/counters/{key}", Handler: respondOK, Op: op, Permission: ReadBucket, Query: testReadRules})
	if w := serve(rt, "GET", "/types/t/counters/k?r=1"); w.Code != 200 || w.Header().Get(warningHeader) != "" {
		t.Errorf("a declared parameter: %d %v", w.Code, w.Header())
	}
	if got := serve(rt, "GET", "/counters/k?W=1").Header().Get(warningHeader); !strings.Contains(got, "is not a parameter") {
		t.Errorf("a misspelled parameter: the warning is %q", got)
	}
	if n := readMetric(rt.Metrics.requests.WithLabelValues("counter", "200")).GetCounter().GetValue(); n != 2 {
		t.Errorf("%v requests were counted, want 2", n)
	}
}

func TestAddPanicsOnInvalidRoute(t *testing.T) {
	valid := Route{Method: "GET", Path: "/a", Handler: respondOK, Op: OpService, Permission: Public}
	for name, route := range map[string]Route{
		"duplicate":     valid,
		"no permission": {Method: "GET", Path: "/b", Handler: respondOK, Op: OpService},
		"no operation":  {Method: "GET", Path: "/b", Handler: respondOK, Permission: Public},
	} {
		t.Run(name, func(t *testing.T) {
			rt := NewRouter(Config{})
			rt.Add(valid)
			defer func() {
				if recover() == nil {
					t.Error("Add accepted the route")
				}
			}()
			rt.Add(route)
		})
	}
}

// The cached result for a query must not be used for another route or another query.
func TestQueryCheckCacheDependsOnRulesAndQuery(t *testing.T) {
	c := &Context{router: NewRouter(Config{})}
	for _, step := range []struct {
		rules *QueryRules
		query string
		warns bool
	}{
		{testWriteRules, "w=2", false}, {testReadRules, "w=2", true}, {testWriteRules, "w=2", false}, {testWriteRules, "r=2", true},
		{testWriteRules, "w=" + strings.Repeat("2", 200), false}, {testWriteRules, "r=2", true},
	} {
		c.ResponseWriter = httptest.NewRecorder()
		c.checkQuery(step.rules, step.query)
		if got := c.Header().Get(warningHeader); (got != "") != step.warns {
			t.Errorf("%s on %s: the warning is %q", step.query, step.rules.Request, got)
		}
	}
}

func TestQueryCheckAllocatesNothing(t *testing.T) {
	c := &Context{router: NewRouter(Config{})}
	n := testing.AllocsPerRun(10, func() {
		c.checkQuery(testWriteRules, "w=2&returnbody=true&format=json&timeout=15000")
		c.checkQuery(testWriteRules, "w=3")
	})
	if n != 0 {
		t.Errorf("checking valid queries takes %v allocations", n)
	}
}

func BenchmarkAdmit(b *testing.B) {
	for _, bench := range []struct {
		name string
		mode auth.Mode
		rate int
	}{{"off", auth.Off, 0}, {"bearer", auth.Require, 0}, {"basic", auth.Require, 0}, {"limited", auth.Require, 1e9}} {
		b.Run(bench.name, func(b *testing.B) {
			settings := auth.Settings{Mode: bench.mode, Rate: bench.rate, Tokens: filepath.Join(b.TempDir(), auth.FileName)}
			token, secret, err := auth.NewToken("owner", auth.Admin, "t/b", "b")
			if err = errors.Join(err, auth.Add(settings.Tokens, token)); err != nil {
				b.Fatal(err)
			}
			gate, err := auth.Open(auth.Config{Settings: settings, Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				b.Fatal(err)
			}
			r := httptest.NewRequest("GET", "https://node/buckets/b/keys/k", nil)
			if r.Header.Set("Authorization", "Bearer "+secret); bench.name == "basic" {
				r.SetBasicAuth("owner", secret)
			}
			rt := NewRouter(Config{Access: gate})
			c := &Context{router: rt, start: time.Now()}
			c.vars = map[string]string{"bucket": "b", "key": "k"}
			b.ReportAllocs()
			for b.Loop() {
				c.caller = rt.identifyCaller(r)
				if e := c.admitRequest(ReadBucket, r); e != nil {
					b.Fatal(e.Text)
				}
			}
		})
	}
}

func TestV1KeepsTheCacheControlOfAHandler(t *testing.T) {
	h := http.Header{"Cache-Control": {"no-store"}}
	c := &Context{V1: true}
	if c.addCacheControl(h); len(h["Cache-Control"]) != 1 || h.Get("Cache-Control") != "no-store" {
		t.Errorf("the headers are %v", h)
	}
}
