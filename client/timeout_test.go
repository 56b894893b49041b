package client_test

import (
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// No timeout makes a call hang. A negative timeout is rejected, and a huge timeout is capped at a
// value that the server can parse. The default is 15 seconds.
func TestExtremeTimeouts(t *testing.T) {
	for _, c := range []struct {
		timeout time.Duration
		want    error
	}{
		{-1, client.ErrBadRequest}, {math.MinInt64, client.ErrBadRequest},
		{0, nil}, {1, nil}, {30 * 24 * time.Hour, nil}, {math.MaxInt64, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			net := &pipeNet{}
			var asked string
			defer net.serve("n1:8098", func(w http.ResponseWriter, r *http.Request) { asked = r.URL.Query().Get("timeout") })()
			hc, end := net.client()
			defer end()
			cl := newClient(t, client.Config{Endpoints: []string{"n1:8098"}, HTTPClient: hc})
			done := make(chan error, 1)
			go func() {
				_, err := cl.Get(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.GetOptions{Quorum: client.Quorum{Timeout: c.timeout}})
				done <- err
			}()
			synctest.Wait()
			select {
			case err := <-done:
				if !errors.Is(err, c.want) {
					t.Errorf("timeout %d: got %v, want %v", c.timeout, err, c.want)
				}
			default:
				t.Fatalf("timeout %d: the call hangs", c.timeout)
			}
			if c.want == nil && (asked == "" || asked[0] == '-' || len(asked) > 9) || c.timeout == 0 && asked != "15000" {
				t.Errorf("timeout %d: the server was asked for %q ms", c.timeout, asked)
			}
		})
	}
}

// A response to HEAD has no error message, so the client recognizes a timeout by the missing
// Retry-After header. It must not spend the same timeout again at another endpoint.
func TestHeadTimeoutIsNotRetried(t *testing.T) {
	var requests atomic.Int64
	var endpoints []string
	node := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("X-Cartwheel-Receipt", "replicas=1 n=3")
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	for range 2 {
		srv := httptest.NewServer(node)
		defer srv.Close()
		endpoints = append(endpoints, srv.URL)
	}
	c := client.NewForSockets(t, client.Config{Endpoints: endpoints})
	for what, err := range map[string]error{
		"head":   func() error { _, err := c.Head(t.Context(), key, client.GetOptions{}); return err }(),
		"delete": func() error { _, err := c.Delete(t.Context(), key, client.DeleteOptions{}); return err }(),
	} {
		if short, ok := errors.AsType[*client.QuorumError](err); !ok || short.Message != "request timed out" {
			t.Errorf("%s: %v", what, err)
		}
	}
	if n := requests.Load(); n != 2 {
		t.Errorf("%d requests", n)
	}
}
