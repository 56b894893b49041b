//go:build unix

package load

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// Each way in which a request can succeed or fail is counted under the right name.
func TestRequestOutcomesAreClassified(t *testing.T) {
	head := func(fields string) string {
		return "HTTP/1.1 200 OK\r\nX-Cartwheel-Receipt: n=3\r\n" + strings.ReplaceAll(fields, "|", "\r\n")
	}
	for name, c := range map[string]struct {
		workload string
		answer   reply
		want     string // the not-found count and the errors
	}{
		"value":                     {"get", reply{}, "0 map[]"},
		"missing":                   {"get", reply{raw: statusResponse(404)}, "all map[]"},
		"stored":                    {"put", reply{}, "0 map[]"},
		"missing on a write":        {"put", reply{raw: statusResponse(404)}, "0 map[404:all]"},
		"too few replicas":          {"put", reply{raw: statusResponse(503)}, "0 map[503:all]"},
		"refused update":            {"ycsb-f", reply{raw: statusResponse(500)}, "0 map[500:all]"},
		"no response":               {"get", reply{hang: true}, "0 map[timeout:all]"},
		"late response":             {"put", reply{delay: 300 * time.Millisecond}, "0 map[timeout:all]"},
		"closed":                    {"get", reply{raw: drop}, "0 map[connection:all]"},
		"truncated response":        {"get", reply{raw: okGet[:len(okGet)-2], thenClose: true}, "0 map[connection:all]"},
		"another protocol":          {"get", reply{raw: "SSH-2.0-OpenSSH_9.2\r\n", thenClose: true}, "0 map[malformed:all]"},
		"bytes after the response":  {"get", reply{raw: okGet + "x"}, "0 map[malformed:all]"},
		"closed after the response": {"get", reply{raw: head("connection: Close|Content-Length: 1||x"), thenClose: true}, "0 map[]"},
		"chunks":                    {"get", reply{raw: head("Transfer-Encoding: chunked||3|abc|A;x=y|0123456789|0|Trailer: x||")}, "0 map[]"},
		"invalid chunks":            {"get", reply{raw: head("Transfer-Encoding: chunked||2|abc|0||")}, "0 map[malformed:all]"},
		"no length":                 {"get", reply{raw: head("|")}, "0 map[malformed:all]"},
		"a negative length":         {"get", reply{raw: head("Content-Length: -1||")}, "0 map[malformed:all]"},
		"a huge length":             {"get", reply{raw: head("Content-Length: 67108865||")}, "0 map[malformed:all]"},
		"an endless line":           {"get", reply{raw: head(strings.Repeat("x", 2*readBufferBytes))}, "0 map[malformed:all]"},
		"a foreign 200":             {"get", reply{raw: "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"}, "0 map[malformed:all]"},
		"a foreign 204":             {"put", reply{raw: "HTTP/1.1 204 No Content\r\n\r\n"}, "0 map[malformed:all]"},
		"a foreign 404":             {"get", reply{raw: "HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"}, "0 map[malformed:all]"},
		"a non-numeric status":      {"get", reply{raw: "HTTP/1.1 2x0 OK\r\n\r\n"}, "0 map[malformed:all]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeNodes(func(int, request) reply { return c.answer })
			config := f.loadConfig(t, c.workload, 1, 10*time.Second)
			config.Timeout, config.Rate = 200*time.Millisecond, 1
			all := f.run(t, config).Ops[0]
			got := strings.ReplaceAll(fmt.Sprintf("%d %v", all.NotFound, all.Errors), "10", "all")
			if got != c.want || all.Count != 10 {
				t.Errorf("%s: %d operations, %s; want 10, %s", name, all.Count, got, c.want)
			}
		})
	}
}

// The client sends valid requests, returns the response's value and context, and reuses its
// connection.
func TestClient(t *testing.T) {
	big := strings.Repeat("0123456789abcdef", 20_000)
	synctest.Test(t, func(t *testing.T) {
		f := newFakeNodes(func(_ int, r request) reply {
			if want := map[string]string{"GET": "r=1", "PUT": "w=2&pw=1"}[r.Method]; r.URL.EscapedPath() != "/buckets/a%2Fb%20c/keys/k" || r.URL.RawQuery != want || r.Host != "a:1" {
				t.Errorf("%s %s for %s", r.Method, r.URL, r.Host)
			}
			if r.Method == "PUT" && (r.body != "value" || r.Header.Get("X-Riak-Vclock") != "clock") {
				t.Errorf("%q after %q", r.body, r.Header.Get("X-Riak-Vclock"))
			}
			return reply{raw: fmt.Sprintf("HTTP/1.1 200 OK\r\nx-riak-vclock: two\r\nContent-Length: %d\r\n\r\n%s", len(big), big)}
		})
		c := Access{Targets: []string{"a:1"}, Bucket: "a/b c", GetQuery: "r=1", PutQuery: "w=2&pw=1", Timeout: time.Second, Dial: f.dial}.Client(0)
		for range 3 {
			if err := c.Put(t.Context(), "k", []byte("value"), []byte("clock")); err != nil {
				t.Error(err)
			}
			if value, vclock, err := c.Get(t.Context(), "k"); err != nil || string(value) != big || string(vclock) != "two" {
				t.Errorf("%d bytes, context %q, %v", len(value), vclock, err)
			}
		}
		c.Close()
		c.Close()
		f.wg.Wait()
		if f.dials["a:1"] != 1 {
			t.Errorf("%d connections", f.dials["a:1"])
		}
	})
}

// A wait never returns early, except that it returns false once its context is canceled.
func TestWaiter(t *testing.T) {
	longtest.LeaveToCheck(t, "it waits in real time")
	for _, precise := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		wait, release := Access{}.Waiter(ctx, precise)
		for _, d := range []time.Duration{-1, 0, 300 * time.Microsecond, 3 * time.Millisecond} {
			if start := time.Now(); !wait(d) || time.Since(start) < d {
				t.Errorf("a wait of %v took %v", d, time.Since(start))
			}
		}
		time.AfterFunc(time.Millisecond, cancel)
		if wait(time.Hour) || wait(0) {
			t.Error("wait returned true after cancellation")
		}
		release()
	}
}

// BenchmarkRun measures the generator's CPU time per operation, including time in the kernel. The
// server is a bare net/http handler in another process.
func BenchmarkRun(b *testing.B) {
	addr := startServer(b)
	for _, name := range []string{"get", "put"} {
		for _, rate := range []float64{0, 5000} {
			b.Run(fmt.Sprintf("%s/clients=64/rate=%v", name, rate), func(b *testing.B) {
				c := newFakeNodes(nil).loadConfig(b, name, 64, time.Duration(b.N)*20*time.Microsecond+10*time.Millisecond)
				c.Dial, c.Targets, c.Rate = nil, []string{addr}, rate
				before := processCPUTime(b)
				o, err := New(c).Do(b.Context())
				if err != nil || o.Ops[0].Failed() > o.Ops[0].Errors["unsent"] {
					b.Fatal(o, err)
				}
				b.ReportMetric(float64(processCPUTime(b)-before)/1e3/float64(max(o.Ops[0].Count, 1)), "cpu-us/op")
				b.ReportMetric(o.Ops[0].Latency.P50, "p50-us")
				b.ReportMetric(o.Ops[0].Rate, "ops/s")
			})
		}
	}
}
