package httpapi_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// halfClosedConn is a connection whose client has finished sending but is still reading.
type halfClosedConn struct {
	net.Conn
	in io.Reader
}

func (h halfClosedConn) Read(p []byte) (int, error) { return h.in.Read(p) }

// A client that half-closes its connection after a write gets the response if the write takes at
// most ten seconds. For any other request, a half-close counts as a disconnect.
func TestHalfClosed(t *testing.T) {
	const write = "PUT " + KeyPath + " HTTP/1.1\r\nHost: x\r\nContent-Type: a/b\r\nContent-Length: 1\r\n\r\nv"
	for name, test := range map[string]struct {
		request string
		takes   time.Duration
		gone    bool
	}{
		"put":          {write, 9 * time.Second, false},
		"delete":       {"DELETE " + KeyPath + " HTTP/1.0\r\n\r\n", time.Second, false},
		"batch":        {"POST /buckets/b/batch HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-ndjson\r\nContent-Length: 34\r\n\r\n" + `{"op":"put","key":"k","value":"v"}`, time.Second, false},
		"get":          {"GET " + KeyPath + " HTTP/1.0\r\n\r\n", time.Second, true},
		"put for ever": {write, 11 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := NewCluster(t)
				a := c.NewAPI(t)
				Put(t, a, KeyPath, "old")
				c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) {
					time.Sleep(test.takes)
					return quorum.GetResult{}, nil
				}
				c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) {
					time.Sleep(test.takes)
					return quorum.PutResult{}, nil
				}
				c.OnDelete = func(quorum.DeleteRequest) (quorum.DeleteResult, error) {
					time.Sleep(test.takes)
					return quorum.DeleteResult{}, nil
				}
				gone := make(chan bool, 1)
				l := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					a.ServeHTTP(w, r)
					gone <- r.Context().Err() != nil
				}))
				near, far := net.Pipe()
				defer near.Close()
				l.Inject(halfClosedConn{far, strings.NewReader(test.request)})
				response, err := io.ReadAll(near)
				if err != nil {
					t.Fatal(err)
				}
				if got := <-gone; got != test.gone || !strings.HasPrefix(string(response), "HTTP/1.") {
					t.Errorf("called off: %v; %s", got, response)
				}
			})
		})
	}
}
