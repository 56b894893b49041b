package client_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

func TestOnlyRateLimitRejectionsAreRetried(t *testing.T) {
	for name, tt := range map[string]struct {
		status, times int
		retryAfter    string
		deadline      time.Duration
		want          error
		requests      int
	}{
		"401":                     {401, 9, "2", time.Hour, client.ErrUnauthenticated, 1},
		"403":                     {403, 9, "2", time.Hour, client.ErrForbidden, 1},
		"426":                     {426, 9, "2", time.Hour, client.ErrTLSRequired, 1},
		"temporary 429":           {429, 2, "2", time.Hour, nil, 3},
		"persistent 429":          {429, 9, "2", time.Hour, client.ErrRateLimited, 4},
		"429 beyond the deadline": {429, 9, "2", time.Second, client.ErrRateLimited, 1},
		"429 beyond the timeout":  {429, 9, "60", time.Hour, client.ErrRateLimited, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var network pipeNet
				var times []time.Time
				defer network.serve("a:1", func(w http.ResponseWriter, _ *http.Request) {
					if times = append(times, time.Now()); len(times) <= tt.times {
						w.Header().Set("Retry-After", tt.retryAfter)
						w.WriteHeader(tt.status)
					}
					_, _ = io.WriteString(w, "{}")
				})()
				web, end := network.client()
				defer end()
				ctx, cancel := context.WithTimeout(t.Context(), tt.deadline)
				defer cancel()
				err := newClient(t, client.Config{Endpoints: []string{"a:1"}, HTTPClient: web}).GetJSON(ctx, "/cluster", nil, new(any))
				if !errors.Is(err, tt.want) || len(times) != tt.requests || client.Denied(err) != (tt.status != 429) {
					t.Fatalf("%v after %d requests, want %v after %d", err, len(times), tt.want, tt.requests)
				}
				for i := 1; i < len(times); i++ {
					if d := times[i].Sub(times[i-1]); d < 2*time.Second {
						t.Errorf("request %d came after %v", i, d)
					}
				}
			})
		})
	}
}

func TestRejectedHandshakeIsTriedOncePerEndpoint(t *testing.T) {
	var handshakes atomic.Int64
	start := func() string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		s.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			handshakes.Add(1)
			return nil, nil
		}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.URL
	}
	err := client.NewForSockets(t, client.Config{Endpoints: []string{start(), start()}, Retries: 20}).GetJSON(t.Context(), "/cluster", nil, new(any))
	if !errors.Is(err, client.ErrTLS) || !errors.Is(err, client.ErrUnreachable) || !client.Denied(err) {
		t.Errorf("got %v", err)
	}
	if n := handshakes.Load(); n != 2 {
		t.Errorf("%d handshakes with 2 endpoints", n)
	}
}
