package httpapi_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/rawhttp"
)

// Unfinished large bodies use a bounded amount of memory. Further large bodies wait, small
// values are still stored, and a disconnect releases the memory.
func TestBodiesAreBounded(t *testing.T) {
	for name, test := range map[string]struct{ length, part, rest string }{
		"length": {"Content-Length: 1048576", strings.Repeat("x", 200<<10), strings.Repeat("x", 824<<10)},
		"chunks": {"Transfer-Encoding: chunked", fmt.Sprintf("%x\r\n%s", 1<<20, strings.Repeat("x", 200<<10)), strings.Repeat("x", 824<<10) + "\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := NewCluster(t)
				a := cl.NewAPI(t)
				a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxBodies = 1 << 20 })
				l := serve(t, a)
				var slow []io.Closer
				for range 5 {
					c := l.Dial()
					slow = append(slow, c)
					sendSlowly(c, 0, putRequest(test.length+"\r\n", test.part))
				}
				synctest.Wait()
				large, small := putRequest(test.length+"\r\n", test.part+test.rest), putRequest("Content-Length: 5\r\n", "small")
				status := func(raw string) int {
					c := l.Dial()
					defer c.Close()
					r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), raw)
					return r.StatusCode
				}
				if b := &a.Router.BodyBudget; b.Used() != 1<<20 || b.Waiting() != 4 {
					t.Errorf("%d bytes are reserved, and %d bodies wait", b.Used(), b.Waiting())
				}
				if got := status(small); got != http.StatusNoContent {
					t.Errorf("a small body: %d", got)
				}
				for _, c := range slow {
					c.Close()
				}
				synctest.Wait()
				if left := a.Router.BodyBudget.Used(); left != 0 {
					t.Errorf("%d bytes are counted for requests that are over", left)
				}
				if got := status(large); got != http.StatusNoContent {
					t.Errorf("a large body when the others are gone: %d", got)
				}
				if len(cl.Puts) != 2 {
					t.Errorf("%d values were stored", len(cl.Puts))
				}
				time.Sleep(time.Second) // After a rejection, the server waits briefly before it closes the connection.
			})
		})
	}
}
