package httpserver

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// Clients pipeline many requests, split at random positions and times. They must get every response
// once and in order, and no body may lose a byte. This includes the case in which a request
// finishes just as the disconnect check starts, so that the check reads the first byte of the next
// request.
func TestPipelinedRequestsWithRandomTiming(t *testing.T) {
	// The handler waits for one of these times before or after it reads the body. Most are close to
	// one or two watch intervals.
	waits := []time.Duration{0, 0, 0, watchInterval - time.Millisecond, watchInterval, watchInterval + time.Millisecond, 2*watchInterval - time.Millisecond, 2 * watchInterval, 3 * watchInterval}
	synctest.Test(t, func(t *testing.T) {
		l := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			wait, err := time.ParseDuration(r.URL.Query().Get("wait"))
			early := r.URL.Query().Has("early")
			if early {
				time.Sleep(wait)
			}
			body, readErr := io.ReadAll(r.Body)
			if !early {
				time.Sleep(wait)
			}
			if err != nil || readErr != nil || r.Context().Err() != nil {
				t.Errorf("%s: %v, %v, %v", r.URL, err, readErr, r.Context().Err())
			}
			_, _ = fmt.Fprintf(w, "%s %d", r.URL.Path, len(body)) // The client detects any error.
		}), Config{})
		for seed := range uint64(40) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			var requests strings.Builder
			var wanted []string
			for i := range 60 {
				path := fmt.Sprintf("/%d?wait=%s", i, waits[rnd.IntN(len(waits))])
				if rnd.IntN(2) == 0 {
					path += "&early"
				}
				body := strings.Repeat("x", rnd.IntN(3000))
				switch rnd.IntN(3) {
				case 0:
					body = ""
					fmt.Fprintf(&requests, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", path)
				case 1:
					fmt.Fprintf(&requests, "PUT %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
				case 2:
					body += "x"
					fmt.Fprintf(&requests, "PUT %s HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", path, len(body), body)
				}
				wanted = append(wanted, fmt.Sprintf("/%d %d", i, len(body)))
			}
			c := l.Dial()
			sent := make(chan error, 1)
			go func() {
				for rest := requests.String(); rest != ""; {
					n := min(len(rest), 1+rnd.IntN(2500))
					if _, err := io.WriteString(c, rest[:n]); err != nil {
						sent <- err
						return
					}
					rest = rest[n:]
					time.Sleep(time.Duration(rnd.IntN(3)) * time.Duration(rnd.IntN(int(2*watchInterval))))
				}
				sent <- nil
			}()
			in := bufio.NewReader(c)
			for i, want := range wanted {
				r, err := http.ReadResponse(in, nil)
				if err != nil {
					t.Fatalf("seed %d, response %d: %v", seed, i, err)
				}
				if got, err := io.ReadAll(r.Body); err != nil || string(got) != want {
					t.Fatalf("seed %d, response %d: got %q, %v, want %q", seed, i, got, err, want)
				}
			}
			if err := <-sent; err != nil {
				t.Error(err)
			}
			c.Close()
		}
	})
}
