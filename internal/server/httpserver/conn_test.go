package httpserver

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/rawhttp"
)

const watchInterval = 50 * time.Millisecond // as in package fastpath

// serve runs a server in the current synctest bubble until the test ends.
func serve(t *testing.T, h http.Handler, cfg Config) *rawhttp.Listener {
	t.Helper()
	l := rawhttp.Listen()
	rawhttp.Serve(t, New(h, cfg), NewListener(l, 0))
	return l
}

// countingConn counts the reads of one byte, with which the server checks for a disconnect.
type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	if len(p) == 1 {
		c.bytes.Add(1)
	}
	return c.Conn.Read(p)
}

// Fast requests cause no disconnect check on the underlying connection.
func TestFastRequestsAvoidWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var bytes atomic.Int64
		took := 10 * time.Millisecond
		slow := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { time.Sleep(took) })
		l := serve(t, slow, Config{})
		near, far := net.Pipe()
		defer near.Close()
		l.Inject(countingConn{far, &bytes})
		in := bufio.NewReader(near)
		for range 100 {
			rawhttp.Exchange(t, near, in, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
			rawhttp.Exchange(t, near, in, "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc")
		}
		if b := bytes.Load(); b > 0 {
			t.Errorf("%d watches reached the connection", b)
		}
		took = time.Second
		rawhttp.Exchange(t, near, in, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if bytes.Load() == 0 {
			t.Error("the client of a slow request is not watched")
		}
		took = 10 * time.Millisecond
		rawhttp.Exchange(t, near, in, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	})
}

// A client may send its next request while the first one is still running, and no byte is lost.
func TestPipelined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			_, _ = io.WriteString(w, r.URL.Path)
		}), Config{})
		c := l.Dial()
		defer c.Close()
		go func() {
			_, _ = io.WriteString(c, "GET /1 HTTP/1.1\r\nHost: x\r\n\r\n")
			time.Sleep(200 * time.Millisecond)
			_, _ = io.WriteString(c, "GET /2 HTTP/1.1\r\nHost: x\r\n\r\n")
		}()
		in := bufio.NewReader(c)
		for _, path := range []string{"/1", "/2"} {
			r, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			if body, err := io.ReadAll(r.Body); err != nil || r.StatusCode != 200 || string(body) != path {
				t.Errorf("got %d %q, %v, want %q", r.StatusCode, body, err, path)
			}
		}
	})
}

// A request is cancelled promptly when its client disconnects or the server is closed, whether or
// not the disconnect check has already started.
func TestDisconnectCancelsRequest(t *testing.T) {
	for name, test := range map[string]struct {
		after time.Duration
		close bool // close the server instead of the client
		in    time.Duration
	}{
		"client, at once": {0, false, 2 * watchInterval},
		"client, later":   {time.Second, false, 0},
		"server, at once": {0, true, 0},
		"server, later":   {time.Second, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				gone := make(chan time.Time, 1)
				s := New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					<-r.Context().Done()
					gone <- time.Now()
					if r.Context().Err() != context.Canceled {
						t.Error(r.Context().Err())
					}
				}), Config{})
				l := rawhttp.Listen()
				done := make(chan error, 1)
				go func() { done <- s.Serve(NewListener(l, 0)) }()
				c := l.Dial()
				if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(test.after)
				synctest.Wait()
				start := time.Now()
				if test.close {
					s.Close()
				} else {
					c.Close()
				}
				if took := (<-gone).Sub(start); took > test.in {
					t.Errorf("noticed after %v, want %v", took, test.in)
				}
				s.Close()
				<-done
			})
		})
	}
}
