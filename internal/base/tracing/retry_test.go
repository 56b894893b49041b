package tracing

import (
	"bufio"
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// exportOne exports one span to a fake collector that sends the given responses in order, and then
// repeats the last one. It returns the times of the attempts.
func exportOne(t *testing.T, cfg Config, inspect func(*http.Request), responses ...string) (attempts []time.Time, stats Stats) {
	cfg.URL, cfg.Share, cfg.Logger = "http://collector.test", 1, slog.New(slog.DiscardHandler)
	cfg.Dial = func(context.Context, string, string) (net.Conn, error) {
		response := responses[min(len(attempts), len(responses)-1)]
		if attempts = append(attempts, time.Now()); response == "refused" {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			if r, err := http.ReadRequest(bufio.NewReader(there)); err == nil {
				inspect(r)
				io.Copy(io.Discard, r.Body)
				if response != "closed" {
					io.WriteString(there, "HTTP/1.0 "+response+"\r\n\r\n")
				}
			}
		}()
		return here, nil
	}
	tracer, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Close()
	tracer.Request(nil).End("GET", false)
	time.Sleep(retryTimeout + 2*exportInterval)
	synctest.Wait()
	return attempts, tracer.Stats()
}

func TestTransientFailuresAreRetried(t *testing.T) {
	for _, c := range []struct {
		responses []string
		attempts  int
		sent      uint64
		pause     time.Duration // minimum time between the first and the last attempt
	}{
		{[]string{"429", "502", "503", "504", "200"}, 5, 1, 7 * time.Second},
		{[]string{"refused", "closed", "200"}, 3, 1, time.Second},
		{[]string{"503 Busy\r\nRetry-After: 20", "200"}, 2, 1, 20 * time.Second},
		{[]string{"429 Busy\r\nRetry-After: Sat, 01 Jan 2000 00:00:21 GMT", "200"}, 2, 1, 19 * time.Second},
		{[]string{"503 Busy\r\nRetry-After: 3600"}, 1, 0, 0},
		{[]string{"503"}, maxAttempts, 0, 0},
		{[]string{"500"}, 1, 0, 0},
		{[]string{"400"}, 1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts, stats := exportOne(t, Config{}, func(*http.Request) {}, c.responses...)
			if len(attempts) != c.attempts || stats != (Stats{c.sent, 1 - c.sent}) || attempts[len(attempts)-1].Sub(attempts[0]) < c.pause {
				t.Errorf("%q: attempts at %v, %+v", c.responses, attempts, stats)
			}
		})
	}
}

func TestExporterOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{ExactURL: true, Gzip: true, Header: http.Header{"X-Key": {"k"}}, Resource: map[string]string{"service.name": "carts"}}
		_, stats := exportOne(t, cfg, func(r *http.Request) {
			var body []byte
			if unpacked, err := gzip.NewReader(r.Body); err == nil {
				body, _ = io.ReadAll(unpacked)
			}
			if r.URL.Path != "/" || r.Header.Get("X-Key") != "k" || r.Header.Get("Content-Encoding") != "gzip" ||
				!strings.Contains(string(body), `"service.name","value":{"stringValue":"carts"}`) {
				t.Errorf("the collector got %s, %v, %s", r.URL, r.Header, body)
			}
		}, "200")
		if stats.Sent != 1 {
			t.Errorf("%+v", stats)
		}
	})
}
