package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
	"cartwheel/quorum"
)

// serve runs a server in the current synctest bubble until the test finishes.
func serve(t *testing.T, h http.Handler) *rawhttp.Listener {
	t.Helper()
	l := rawhttp.Listen()
	rawhttp.Serve(t, httpserver.New(h, httpserver.Config{}), httpserver.NewListener(l, 0))
	return l
}

func putRequest(extra, body string) string {
	return "PUT " + KeyPath + " HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\n" + extra + "\r\n" + body
}

func chunked(chunk string, times int) string {
	return strings.Repeat(fmt.Sprintf("%x\r\n%s\r\n", len(chunk), chunk), times) + "0\r\n\r\n"
}

// An oversized value gets 413, with or without Content-Length. The connection stays usable, unless
// the body is too long to discard.
func TestValueLimit(t *testing.T) {
	longtest.Heavy(t)
	kib := strings.Repeat("x", 1<<10)
	for name, test := range map[string]struct {
		request string
		status  int
		closed  bool
	}{
		"exactly the limit":       {putRequest("Content-Length: 1048576\r\n", strings.Repeat(kib, 1024)), 204, false},
		"chunks, the limit":       {putRequest("Transfer-Encoding: chunked\r\n", chunked(kib, 1024)), 204, false},
		"one byte more":           {putRequest("Content-Length: 1048577\r\n", strings.Repeat(kib, 1024)+"x"), 413, false},
		"announced, never sent":   {putRequest("Content-Length: 1099511627776\r\n", ""), 413, true},
		"a little more in chunks": {putRequest("Transfer-Encoding: chunked\r\n", chunked(kib, 1025)), 413, false},
		"endless chunks":          {putRequest("Transfer-Encoding: chunked\r\n", chunked(strings.Repeat(kib, 1024), 66)), 413, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := NewCluster(t)
				c := serve(t, cl.NewAPI(t)).Dial()
				defer c.Close()
				in := bufio.NewReader(c)
				r, _ := rawhttp.Exchange(t, c, in, test.request)
				if r.StatusCode != test.status || r.Close != test.closed {
					t.Fatalf("status %d, close %v", r.StatusCode, r.Close)
				}
				if len(cl.Puts) > 0 != (test.status == 204) {
					t.Error("stored or not?")
				}
				if test.closed {
					if _, err := in.ReadByte(); err != io.EOF {
						t.Errorf("the connection is not closed: %v", err)
					}
					return
				}
				if r, _ := rawhttp.Exchange(t, c, in, "GET /ping HTTP/1.1\r\nHost: x\r\n\r\n"); r.StatusCode != 200 {
					t.Errorf("the next request: %d", r.StatusCode)
				}
			})
		})
	}
}

// The body of an HTTP/1.0 request without a length is not read. It must not be stored as an empty value.
func TestHTTP10WriteNeedsContentLength(t *testing.T) {
	for rest, status := range map[string]int{
		"\r\nabc": 400,
		"Transfer-Encoding: chunked\r\n\r\n" + chunked("abc", 1): 400,
		"Content-Length: 0\r\n\r\n":                              204,
	} {
		synctest.Test(t, func(t *testing.T) {
			cl := NewCluster(t)
			c := serve(t, cl.NewAPI(t)).Dial()
			defer c.Close()
			r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), "PUT "+KeyPath+" HTTP/1.0\r\nContent-Type: a/b\r\n"+rest)
			if r.StatusCode != status || len(cl.Puts) > 0 != (status == 204) {
				t.Errorf("%q: status %d, %d writes", rest, r.StatusCode, len(cl.Puts))
			}
		})
	}
}

// The server closes the connection of a slow or idle client after the corresponding timeout.
func TestTimeouts(t *testing.T) {
	for name, test := range map[string]struct {
		request string
		status  string // "" if the connection is closed without a response
		after   time.Duration
	}{
		"header that stops":    {"GET / HTTP/1.1\r\nHost:", "408", 10 * time.Second},
		"no request":           {"", "", 10 * time.Second},
		"body that stops":      {putRequest("Content-Length: 10\r\n", "x"), "408", time.Minute},
		"chunk that stops":     {putRequest("Transfer-Encoding: chunked\r\n", "5\r\nx"), "408", time.Minute},
		"properties that stop": {"PUT /buckets/b/props HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 10\r\n\r\n{", "408", time.Minute},
		"a type that stops":    {"PUT /types/t/props HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 10\r\n\r\n{", "408", time.Minute},
		"a batch that stops":   {"POST /buckets/b/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\nContent-Length: 10\r\n\r\n{", "408", time.Minute},
		"no further request":   {"GET /ping HTTP/1.1\r\nHost: x\r\n\r\n", "200", 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := NewCluster(t)
				c := serve(t, cl.NewAPI(t)).Dial()
				defer c.Close()
				start := time.Now()
				go func() { _, _ = io.WriteString(c, test.request) }()
				response, err := io.ReadAll(c)
				if err != nil {
					t.Fatal(err)
				}
				if took := time.Since(start); took < test.after || took > test.after+5*time.Second {
					t.Errorf("cut off after %v, want %v", took, test.after)
				}
				if status, _, _ := strings.Cut(strings.TrimPrefix(string(response), "HTTP/1.1 "), " "); status != test.status {
					t.Errorf("response %q, want %s", response, test.status)
				}
				if n := strings.Count(string(response), "HTTP/1.1 "); n > 1 {
					t.Errorf("%d responses: %q", n, response)
				}
				if len(cl.Puts) > 0 {
					t.Error("half a body was stored")
				}
			})
		})
	}
}

func TestTruncatedBody(t *testing.T) {
	cl := NewCluster(t)
	a := cl.NewAPI(t)
	r := httptest.NewRequest("PUT", KeyPath, strings.NewReader("short"))
	r.ContentLength = 10
	r.Header.Set("Content-Type", "a/b")
	w := httptest.NewRecorder()
	a.ServeHTTP(w, r)
	WantResponse(t, w.Result(), 400, "the request body is truncated or malformed\n")
	if len(cl.Puts) > 0 || w.Header().Get("Connection") != "close" {
		t.Error("half a body was stored, or the connection is kept")
	}
}

func TestHeaderLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, NewCluster(t).NewAPI(t)).Dial()
		defer c.Close()
		r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), "GET / HTTP/1.1\r\nHost: x\r\nX: "+strings.Repeat("x", 300<<10)+"\r\n\r\n")
		if r.StatusCode != 431 {
			t.Errorf("status %d", r.StatusCode)
		}
	})
}

// If a client disconnects, the coordinator's context is cancelled. The bubble would not exit if a
// goroutine leaked.
func TestClientDisconnectCancelsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := NewCluster(t)
		cancelled := make(chan struct{})
		a, err := httpapi.New(httpapi.Config{Coordinator: blockingCoordinator{cl, cancelled}, Properties: cl, Node: cl})
		if err != nil {
			t.Fatal(err)
		}
		c := serve(t, a).Dial()
		if _, err := io.WriteString(c, "GET "+KeyPath+" HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.Close()
		<-cancelled
		synctest.Wait()
		if page := ReadText(t, Do(a, "GET", "/metrics", "")); !strings.Contains(page, `cartwheel_requests_total{code="499",op="get"} 1`) {
			t.Error("the request was not counted as cancelled by its client")
		}
	})
}

// blockingCoordinator is a coordinator whose reads block until their context is cancelled.
type blockingCoordinator struct {
	*Cluster
	cancelled chan struct{}
}

func (w blockingCoordinator) Get(ctx context.Context, _ quorum.GetRequest) (quorum.GetResult, error) {
	<-ctx.Done()
	close(w.cancelled)
	return quorum.GetResult{}, ctx.Err()
}

// A panic is logged, returns 500, and affects no other request. If the header has been sent, the
// connection is closed instead.
func TestPanic(t *testing.T) {
	cl := NewCluster(t)
	var out bytes.Buffer
	a, err := httpapi.New(httpapi.Config{Coordinator: cl, Properties: cl, Node: cl, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	if err != nil {
		t.Fatal(err)
	}
	cl.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { panic("planted") }
	WantResponse(t, Do(a, "GET", KeyPath, ""), 500, "Error:\ninternal error\n")
	if !strings.Contains(out.String(), "planted") {
		t.Errorf("log: %s", out.String())
	}
	cl.OnGet = nil
	WantResponse(t, Do(a, "GET", KeyPath, ""), 404, "not found\n")
	defer func() {
		if v := recover(); v != http.ErrAbortHandler {
			t.Errorf("after the header: %v", v)
		}
	}()
	Put(t, a, KeyPath, "x")
	a.ServeHTTP(brokenWriter{httptest.NewRecorder()}, httptest.NewRequest("GET", KeyPath, nil))
}

// brokenWriter panics when the body is written.
type brokenWriter struct{ http.ResponseWriter }

func (brokenWriter) Write([]byte) (int, error) { panic("planted") }
