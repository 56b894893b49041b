package bulk

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/iotest"
)

// scriptedConn discards requests.
type scriptedConn struct{ net.Conn }

func (scriptedConn) Write(b []byte) (int, error) { return len(b), nil }
func (scriptedConn) Close() error                { return nil }

// The bytes arrive one at a time, so no buffer reveals that a response is longer than it claims.
func TestRiakConnectionIsDroppedAfterDamage(t *testing.T) {
	const start = "HTTP/1.1 200 OK\r\nX-Riak-Vclock: AA==\r\n"
	const pong = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nOK"
	for lines, want := range map[string]error{
		"Content-Length: 5":         nil,
		"Content-Length: 5\r\na: x": nil, "Content-Length: 5\r\na: x\n": errFraming, "Content-Length: 5\r\na: x\r\n": errFraming,
		"m: x\r\n\r\nContent-Length: 5": errFraming, "Content-Length: 5\r\nConnection: close\r\na: x\r\n": errFraming,
	} {
		req := httptest.NewRequest(http.MethodGet, "http://127.0.0.1/k", nil)
		transport := exactTransport{ping: req.URL, idle: make(chan *riakConn, 1)}
		in := iotest.OneByteReader(strings.NewReader(start + lines + "\r\n\r\nvalue" + pong))
		_, err := transport.useConn(&riakConn{scriptedConn{}, bufio.NewReader(in)}, req)
		if isKept := len(transport.idle) == 1; !errors.Is(err, want) || isKept != (want == nil) {
			t.Errorf("%q: got %v, and the connection is kept: %t", lines, err, isKept)
		}
	}
}

func TestRiakIsReadThroughAProxyThatClosesIdleConnections(t *testing.T) {
	srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.RequestURI+" "+r.Header.Get("Proxy-Authorization"))
	}))
	via := &url.URL{Scheme: "http", Host: srv.Listener.Addr().String(), User: url.UserPassword("a", "b")}
	transport := exactTransport{proxy: via, idle: make(chan *riakConn, 1)}
	defer transport.closeIdle()

	for range 2 {
		res, err := transport.RoundTrip(httptest.NewRequest(http.MethodGet, srv.URL+"/k", nil))
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); err != nil || string(body) != srv.URL+"/k Basic YTpi" {
			t.Errorf("the proxy got %q, %v", body, err)
		}
		srv.CloseClientConnections()
	}
}

// withIdleConn returns a transport with one idle connection, which delivers the responses one byte at a time.
func withIdleConn(responses string) *exactTransport {
	transport := &exactTransport{idle: make(chan *riakConn, 1)}
	transport.idle <- &riakConn{scriptedConn{}, bufio.NewReader(iotest.OneByteReader(strings.NewReader(responses)))}
	return transport
}

func TestRiakRequestGetsItsOwnResponse(t *testing.T) {
	srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "new") }))
	const final = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nold"
	const interim = "HTTP/1.1 102 Processing\r\n\r\n"

	for _, row := range []struct{ name, responses, want string }{
		{"interim responses", interim + interim + final, "old"},
		{"endless interim responses", strings.Repeat(interim, 1000) + final, "new"},
		{"an idle timeout", "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n", "new"},
	} {
		transport := withIdleConn(row.responses)
		res, err := transport.RoundTrip(httptest.NewRequest(http.MethodGet, srv.URL, nil))
		transport.closeIdle()
		if err != nil {
			t.Fatalf("%s: %v", row.name, err)
		}
		if body, err := io.ReadAll(res.Body); err != nil || string(body) != row.want {
			t.Errorf("%s: got status %d with %q, %v; want %q", row.name, res.StatusCode, body, err, row.want)
		}
	}
}

func TestRiakResponseGainsNoHeader(t *testing.T) {
	for lines, want := range map[string]string{"Pragma: no-cache": "", "cache-control: no-cache\r\nPragma: no-cache": "no-cache"} {
		transport := withIdleConn("HTTP/1.1 200 OK\r\n" + lines + "\r\nContent-Length: 0\r\n\r\n")
		res, err := transport.useConn(<-transport.idle, httptest.NewRequest(http.MethodGet, "/k", nil))
		if err != nil || res.Header.Get("Cache-Control") != want {
			t.Errorf("%q: got %v, %v", lines, res, err)
		}
	}
}
