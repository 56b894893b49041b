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

// Unfinished large bodies use a bounded amount of memory. Further large bodies get 503, small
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
				for range 5 { // Each body reserves 192 KiB, or 200 KiB if it is chunked.
					c := l.Dial()
					slow = append(slow, c)
					if _, err := io.WriteString(c, putRequest(test.length+"\r\n", test.part)); err != nil {
						t.Fatal(err)
					}
				}
				synctest.Wait()
				large, small := putRequest(test.length+"\r\n", test.part+test.rest), putRequest("Content-Length: 5\r\n", "small")
				status := func(raw string) int {
					c := l.Dial()
					defer c.Close()
					r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), raw)
					return r.StatusCode
				}
				if got := status(large); got != http.StatusServiceUnavailable {
					t.Errorf("another large body: %d", got)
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
