package httpapi_test

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/rawhttp"
)

// Connections beyond the limit get an error and are closed, connections within it are served, and a
// closed connection frees its slot. Without the limit, idle clients could use up the file
// descriptors that the store needs, and writes would fail.
func TestIdleConnectionsAreBounded(t *testing.T) {
	const spareConns, spareTime = 64, time.Second // the values of package httpserver
	synctest.Test(t, func(t *testing.T) {
		l := rawhttp.Listen()
		front := httpserver.NewListener(l, 2)
		s := httpserver.New(NewCluster(t).NewAPI(t), httpserver.Config{})
		done := make(chan error, 1)
		go func() { done <- s.Serve(front) }()
		defer func() { s.Close(); <-done }()
		ping := func(c net.Conn) int {
			r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), "GET /ping HTTP/1.1\r\nHost: x\r\n\r\n")
			return r.StatusCode
		}
		first, second := l.Dial(), l.Dial()
		defer first.Close()
		defer second.Close()
		// Health checks and metrics are served on a spare connection, but data requests are not.
		for path, status := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 200, "/buckets/b/keys/k": 503, "/buckets/b/keys?keys=true": 503} {
			third := l.Dial()
			in := bufio.NewReader(third)
			r, body := rawhttp.Exchange(t, third, in, "GET "+path+" HTTP/1.1\r\nHost: x\r\n\r\n")
			if r.StatusCode != status || status == 503 && (r.Header.Get("Retry-After") != "1" || !strings.Contains(body, strings.TrimSpace(httpserver.TooManyConnsMessage))) {
				t.Errorf("%s on a third connection: %d %q", path, r.StatusCode, body)
			}
			if _, err := in.ReadByte(); !r.Close || err != io.EOF {
				t.Errorf("%s: the connection stays, %v", path, err)
			}
		}
		synctest.Wait()
		// Spare connections that send nothing are closed soon.
		for range spareConns {
			defer l.Dial().Close()
		}
		for range 3 {
			further := l.Dial()
			response, err := io.ReadAll(further)
			if err != nil || !strings.HasPrefix(string(response), "HTTP/1.1 503 ") || !strings.HasSuffix(string(response), "\r\n\r\n"+httpserver.TooManyConnsMessage) {
				t.Errorf("got %q, %v", response, err)
			}
		}
		mute := l.Dial() // This client never reads.
		defer mute.Close()
		synctest.Wait()
		if open, refused := front.OpenConns(), front.RefusedConns(); open != 2+spareConns || refused != 4 {
			t.Errorf("%d open, %d refused", open, refused)
		}
		time.Sleep(spareTime + 2*time.Second)
		if open := front.OpenConns(); open != 2 {
			t.Errorf("%d open once the silent ones are gone", open)
		}
		if got, want := front.RefusedClients(), int64(2+spareConns+4); got != want {
			t.Errorf("%d clients count as refused, want %d: two data requests, the silent connections and the four beyond them", got, want)
		}
		if a, b := ping(first), ping(second); a != 200 || b != 200 {
			t.Errorf("the first connections get %d and %d", a, b)
		}
		first.Close()
		time.Sleep(2 * time.Second) // The server needs one second for the client that never reads, and must notice the close.
		next := l.Dial()
		defer next.Close()
		if got := ping(next); got != 200 {
			t.Errorf("after one has ended: %d", got)
		}
		s.Close()
		synctest.Wait()
		if open := front.OpenConns(); open != 0 {
			t.Errorf("%d open after the server was closed", open)
		}
	})
}
