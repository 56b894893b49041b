package realtime

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/testkit/rawhttp"
)

// The client half-closes at once. To the kernel, its acknowledgement of the first response looks like the time of that close.
func TestHalfCloseBehindASlowRead(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	hasLeft := make(chan bool, 1)
	rawhttp.Serve(t, httpserver.New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if httpserver.FinishAfterHalfClose(r, r.Method == http.MethodPut); r.Method == http.MethodGet {
			time.Sleep(400 * time.Millisecond) // The kernel's times are real.
			return
		}
		_, err := io.Copy(io.Discard, r.Body)
		hasLeft <- err != nil || sender.HasLeft(sender.Of(r.Context()))
	}), httpserver.Config{}), httpserver.NewListener(l, 0))
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, err = io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\nPUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 10000\r\n\r\n"+strings.Repeat("v", 10000))
	if err == nil {
		err = c.(*net.TCPConn).CloseWrite()
	}
	if err != nil || <-hasLeft {
		t.Errorf("a client that has half-closed right after its last byte counts as gone (%v)", err)
	}
}
