package httpapi_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/quorum"
	"cartwheel/ring"
)

const (
	smallBudget = 24 << 20
	roundTrip   = 10 * time.Millisecond
)

// valueNeedingMemory is large enough for the budgets, and small enough for the fast path.
var valueNeedingMemory = strings.Repeat("v", 100<<10)

// chargingCoordinator takes one round trip for a read, and charges the object to the read's quota as a real coordinator does.
type chargingCoordinator struct{ *Cluster }

func (c chargingCoordinator) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	got, err := c.Cluster.Get(ctx, r)
	if n := got.Object.ValueBytes(); n > web.UncountedBytes {
		if !r.Room.Take(n) {
			return quorum.GetResult{RefusedBytes: n}, quorum.ErrQuotaExceeded
		}
		defer r.Room.Give(n)
	}
	time.Sleep(roundTrip)
	return got, err
}

func (c chargingCoordinator) Delete(ctx context.Context, r quorum.DeleteRequest) (quorum.DeleteResult, error) {
	if _, err := c.Get(ctx, quorum.GetRequest{Key: r.Key, Room: r.Room, Options: r.Options}); err != nil {
		return quorum.DeleteResult{}, err
	}
	return c.Cluster.Delete(ctx, r)
}

func (c chargingCoordinator) GetAgreed(_ context.Context, keys []ring.Key, _ quorum.Options) []*quorum.GetResult {
	results := make([]*quorum.GetResult, len(keys))
	var delay time.Duration
	for i, key := range keys {
		if strings.HasPrefix(key.Key, "local") {
			results[i] = new(quorum.GetResult)
			delay = roundTrip
		}
	}
	time.Sleep(delay)
	return results
}

// newSmallAPI returns the API of a node with little memory, all of which must be free at the end of the test.
func newSmallAPI(t *testing.T) (*Cluster, *API) {
	cl := NewCluster(t)
	a := cl.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) {
		cfg.Coordinator = chargingCoordinator{cl}
		cfg.MaxBodies = smallBudget
		cfg.MaxAnswers = smallBudget
		cfg.MaxBatches = 4
	})
	t.Cleanup(func() {
		time.Sleep(time.Second) // After a rejection, the server waits briefly before it closes the connection.
		if bodies, responses := a.Router.BodyBudget.Used(), a.Router.ResponseBudget.Used(); bodies != 0 || responses != 0 {
			t.Errorf("%d bytes of bodies and %d bytes of responses are still reserved", bodies, responses)
		}
	})
	return cl, a
}

func allowLargestValues(t *testing.T, a *API) {
	if r := Do(a, "PUT", "/v1/buckets/b/props", `{"max_value_bytes":8000000}`, "Content-Type", "application/json"); r.StatusCode >= 300 {
		t.Fatal(ReadText(t, r))
	}
}

// exhaust uses up a budget for the given time.
func exhaust(b *web.Budget, d time.Duration) {
	const piece = 1 << 20
	for b.Take(piece) {
		time.AfterFunc(d, func() { b.Give(piece) })
	}
}

// sendSlowly sends the parts of a request with a pause between them, and delivers the final status, or 0 if there is none.
func sendSlowly(c net.Conn, pause time.Duration, parts ...string) chan int {
	status := make(chan int, 1)
	go func() {
		for i, part := range parts {
			if i > 0 {
				time.Sleep(pause)
			}
			if _, err := io.WriteString(c, part); err != nil {
				return
			}
		}
	}()
	go func() {
		defer c.Close()
		defer close(status)
		in := bufio.NewReader(c)
		r, err := http.ReadResponse(in, nil)
		if err == nil && r.StatusCode == http.StatusContinue {
			r, err = http.ReadResponse(in, nil)
		}
		if err == nil {
			status <- r.StatusCode
		}
	}()
	return status
}

func contentLength(n int) string { return fmt.Sprintf("Content-Length: %d\r\n", n) }

func TestLargeRequestsWaitForMemory(t *testing.T) {
	const batch = "/v1" + BatchPath
	value := valueNeedingMemory
	for name, test := range map[string]struct {
		method, path, body string
		headers            []string
		status, writes     int
		want               string
	}{
		"get":             {"GET", v1Key, "", nil, 200, 0, value},
		"head":            {"HEAD", v1Key, "", nil, 200, 0, ""},
		"JSON":            {"GET", v1Key + "?format=json", "", nil, 200, 0, value},
		"list":            {"GET", "/v1/buckets/b/keys?values=true", "", nil, 200, 0, value},
		"replacement":     {"PUT", v1Key, "small", nil, 204, 1, ""},
		"conditional put": {"PUT", KeyPath, value, []string{"If-Match", "*", "Content-Type", "text/plain"}, 204, 1, ""},
		"returnbody":      {"PUT", v1Key + "?returnbody=true", value, nil, 200, 1, value},
		"delete":          {"DELETE", v1Key, "", nil, 204, 1, ""},
		"line that reads": {"POST", batch, `{"op":"get","key":"x"}` + "\n" + `{"op":"get","key":"k"}` + "\n" + `{"op":"delete","key":"k"}`, nil, 200, 1, value},
		"line that puts":  {"POST", batch, `{"op":"put","key":"k","value":"small"}`, nil, 200, 1, `"status":204`},
		"line with body":  {"POST", batch + "?returnbody=true", `{"op":"put","key":"k","value":"` + value + `"}`, nil, 200, 1, value},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl, a := newSmallAPI(t)
				Put(t, a, KeyPath, value)
				cl.Puts = nil
				exhaust(&a.Router.BodyBudget, 5*time.Second)
				exhaust(&a.Router.ResponseBudget, 10*time.Second)

				start := time.Now()
				r := Do(a, test.method, test.path, test.body, test.headers...)
				if body := ReadText(t, r); r.StatusCode != test.status || !strings.Contains(body, test.want) {
					t.Errorf("got %d %.300s", r.StatusCode, body)
				}
				if took, writes := time.Since(start), len(cl.Puts); took < 5*time.Second || writes != test.writes {
					t.Errorf("the request took %v, and wrote %d times", took, writes)
				}
				time.Sleep(10 * time.Second)
			})
		})
	}
}

func TestLinearizableReadWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/types/consistent/buckets/b/keys/k"
		a := NewRegisterAPI(t)
		WantResponse(t, a.Write("PUT", path, valueNeedingMemory), 204, "")
		exhaust(&a.Router.ResponseBudget, time.Second)
		WantResponse(t, Do(a, "GET", path, ""), 200, valueNeedingMemory)
	})
}

// The first wait is only for the size of one value.
func TestReadOfSiblingsWaitsForAllOfThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		Put(t, a, KeyPath, strings.Repeat("a", 600<<10))
		Put(t, a, KeyPath, strings.Repeat("b", 600<<10))
		exhaust(&a.Router.ResponseBudget, time.Second)
		Want300(t, Do(a, "GET", KeyPath, ""))
	})
}

func TestOnlyLargeRequestsWaitAndNotForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, a := newSmallAPI(t)
		Put(t, a, KeyPath+"2", valueNeedingMemory)
		l := serve(t, a)
		exhaust(&a.Router.BodyBudget, time.Minute)
		exhaust(&a.Router.ResponseBudget, time.Minute)

		start := time.Now()
		large := []chan int{sendSlowly(l.Dial(), 0, "GET "+KeyPath+"2 HTTP/1.1\r\nHost: x\r\n\r\n")}
		for range 4 {
			large = append(large, sendSlowly(l.Dial(), 0, batchRequest("", len(valueNeedingMemory))+valueNeedingMemory))
		}
		synctest.Wait()
		WantMatch(t, Do(a, "GET", "/metrics", ""), 200, `(?s).*cartwheel_budget_waiting\{budget="bodies"\} 4\n.*`)

		const line = `{"op":"get","key":"x"}`
		for request, want := range map[string]int{
			putRequest(contentLength(1), "v"): 204,
			putRequest("Transfer-Encoding: chunked\r\n", chunked("12345678", web.UncountedBytes/8)): 204,
			batchRequest("", len(line)) + line: 200,
			"PUT " + v1Key + "2 HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n" + contentLength(2<<20) + "\r\n": 413,
			"GET " + KeyPath + "2?timeout=100 HTTP/1.1\r\nHost: x\r\n\r\n":                                       503,
		} {
			if got := <-sendSlowly(l.Dial(), 0, request); got != want || time.Since(start) > time.Second {
				t.Errorf("%.100q got %d after %v", request, got, time.Since(start))
			}
		}

		for _, status := range large {
			if got := <-status; got != 503 || time.Since(start) != web.MaxMemoryWait {
				t.Errorf("a large request got %d after %v", got, time.Since(start))
			}
		}
		if len(cl.Puts) != 3 {
			t.Errorf("%d values were stored", len(cl.Puts))
		}
		time.Sleep(time.Minute)
	})
}

// Each upload waits for 25 s, and then stalls for 50 s while nobody else waits.
func TestWaitDoesNotShortenTheTimeForTheBody(t *testing.T) {
	value := valueNeedingMemory
	for name, request := range map[string]string{
		"fast path": putRequest(contentLength(len(value)), value),
		"continue":  putRequest(contentLength(len(value))+"Expect: 100-continue\r\n", value),
		"chunked":   putRequest("Transfer-Encoding: chunked\r\n", chunked(value, 1)),
	} {
		synctest.Test(t, func(t *testing.T) {
			cl, a := newSmallAPI(t)
			exhaust(&a.Router.BodyBudget, 25*time.Second)
			got := <-sendSlowly(serve(t, a).Dial(), 50*time.Second, request[:90<<10], request[90<<10:])
			if got != 204 || string(cl.Puts[0].Value) != value {
				t.Errorf("%s: got %d, or another value was stored", name, got)
			}
		})
	}
}

func TestSlowUploadersDoNotHoldUpOthers(t *testing.T) {
	longtest.Heavy(t)
	value := strings.Repeat("v", 8_000_000)
	request := putRequest(contentLength(len(value)), value)
	for _, test := range []struct {
		clients, sent, interrupted int
		wait                       time.Duration
	}{
		{clients: 100, sent: 1000},
		{clients: 20, sent: 100 << 10},
		{clients: 3, sent: 2 << 20, interrupted: 1, wait: 2 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, a := newSmallAPI(t)
			allowLargestValues(t, a)
			l := serve(t, a)
			var slow []chan int
			for range test.clients {
				slow = append(slow, sendSlowly(l.Dial(), 0, request[:test.sent]))
			}
			synctest.Wait()

			start := time.Now()
			if got := <-sendSlowly(l.Dial(), 0, request); got != 204 || time.Since(start) != test.wait {
				t.Errorf("%+v: the fast upload got %d after %v", test, got, time.Since(start))
			}
			statuses := map[int]int{}
			for _, status := range slow {
				statuses[<-status]++
			}
			if statuses[503] != test.interrupted || statuses[408] != test.clients-test.interrupted {
				t.Errorf("%+v: the slow uploads got %v", test, statuses)
			}
		})
	}
}

// closingConn can show a close that has arrived together with the last data.
type closingConn struct {
	net.Conn
	isClosed atomic.Bool
}

func (c *closingConn) Arrivals() (closedAt, dataAt time.Time) {
	if c.isClosed.Load() {
		return time.Now(), time.Now()
	}
	return closedAt, dataAt
}

// The close of a client that gives up is queued behind its body, so it looks like a half-close.
func TestUploadAbandonedDuringItsWaitIsNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl, a := newSmallAPI(t)
		exhaust(&a.Router.BodyBudget, 5*time.Second)
		client, server := net.Pipe()
		conn := &closingConn{Conn: server}
		serve(t, a).Inject(conn)
		time.AfterFunc(time.Second, func() { conn.isClosed.Store(true) })

		got := <-sendSlowly(client, 0, putRequest(contentLength(len(valueNeedingMemory)), valueNeedingMemory))
		if got != 503 || len(cl.Puts) != 0 {
			t.Errorf("got %d, and %d values were stored", got, len(cl.Puts))
		}
	})
}

func TestWaitingUploadsDoNotDelayClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxBodies = 1 << 20 })
		l := rawhttp.Listen()
		server := httpserver.New(a, httpserver.Config{})
		rawhttp.Serve(t, server, httpserver.NewListener(l, 0))
		for range 5 {
			sendSlowly(l.Dial(), 0, putRequest(contentLength(1<<20), valueNeedingMemory))
		}
		synctest.Wait()
		waiting := a.Router.BodyBudget.Waiting()

		start := time.Now()
		err := server.Close()
		server.Wait()
		if err != nil || waiting != 4 || time.Since(start) > time.Second {
			t.Errorf("closing with %d waiting uploads took %v: %v", waiting, time.Since(start), err)
		}
	})
}

func getLines(prefix string, n int) (lines string) {
	for i := range n {
		lines += fmt.Sprintf(`{"op":"get","key":"%s%d"}`+"\n", prefix, i)
	}
	return lines
}

// The budget holds only two values, so results that were read ahead could keep the next line from ever getting memory.
func TestBatchesAndListsOfLargeValuesDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 12
		_, a := newSmallAPI(t)
		a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 250 << 10 })
		for i := range keys {
			Put(t, a, fmt.Sprint(KeyPath, i), valueNeedingMemory)
		}

		check := func(r *http.Response) {
			if n := strings.Count(ReadText(t, r), valueNeedingMemory); n != keys {
				t.Errorf("got %d of %d values", n, keys)
			}
		}
		var clients sync.WaitGroup
		for range 3 {
			clients.Go(func() { check(Do(a, "POST", "/v1"+BatchPath, getLines("k", keys))) })
			clients.Go(func() { check(Do(a, "GET", "/v1/buckets/b/keys?values=true", "")) })
		}
		clients.Wait()
	})
}

func TestTenGetsTakeOneRoundTrip(t *testing.T) {
	for _, lines := range []string{getLines("remote", 10), getLines("local", 5) + getLines("remote", 5)} {
		synctest.Test(t, func(t *testing.T) {
			_, a := newSmallAPI(t)
			a.Reconfigure(t, func(cfg *httpapi.Config) {
				cfg.OwnerAddress = func(name string) string {
					if strings.Contains(name, "remote") {
						return "owner:8098"
					}
					return ""
				}
			})

			start := time.Now()
			body := ReadText(t, Do(a, "POST", "/v1"+BatchPath, lines))
			if strings.Count(body, `"status":404`) != 10 || time.Since(start) != roundTrip {
				t.Errorf("after %v: %s", time.Since(start), body)
			}
		})
	}
}

func TestBurstOfSmallBatchesIsServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a := newSmallAPI(t)
		var clients sync.WaitGroup
		for range 128 {
			clients.Go(func() {
				if r := Do(a, "POST", "/v1"+BatchPath, getLines("k", 10)); r.StatusCode != 200 {
					t.Errorf("got %d", r.StatusCode)
				}
			})
		}
		synctest.Wait()
		if n := a.BatchesInFlight(); n != 4 {
			t.Errorf("%d batches are in flight", n)
		}
		clients.Wait()
	})
}

func TestBatchPutsUpToTheLimitOfItsBucket(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		cl, a := newSmallAPI(t)
		allowLargestValues(t, a)
		start := `{"op":"put","key":"k","base64":"` + strings.Repeat("AAAA", 8_000_000/3)
		for end, want := range map[string]string{`AAA="}`: `"status":204`, `AAAA"}`: `"status":413`} {
			if got := ReadText(t, Do(a, "POST", "/v1"+BatchPath, start+end)); !strings.Contains(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		if len(cl.Puts) != 1 {
			t.Errorf("%d values were stored", len(cl.Puts))
		}
	})
}
