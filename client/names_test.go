package client_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

func TestSlowNameServers(t *testing.T) {
	const slow, never = 5 * time.Second, time.Hour
	one, three := []string{"a"}, []string{"a", "b", "c"}

	for name, test := range map[string]struct {
		cfg              client.Config
		lookup, deadline time.Duration
		want             error
	}{
		"no retries":             {client.Config{Endpoints: one, Retries: -1}, slow, 6 * time.Second, nil},
		"interactive":            {client.Config{Endpoints: one, GiveUpSilent: true}, slow, 6 * time.Second, nil},
		"lookups overlap":        {client.Config{Endpoints: three, GiveUpSilent: true}, slow, 6 * time.Second, nil},
		"search domains":         {client.Config{Endpoints: one, GiveUpSilent: true}, 4 * slow, 21 * time.Second, nil},
		"failover to an address": {client.Config{Endpoints: []string{"a", "127.0.0.1"}}, never, 3 * time.Second, nil},
		"outage":                 {client.Config{Endpoints: three, GiveUpSilent: true}, never, never, client.ErrUnreachable},
		"deadline":               {client.Config{Endpoints: one}, slow, time.Second, context.DeadlineExceeded},
		"deadline in a failover": {client.Config{Endpoints: three}, slow, time.Second, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var network pipeNet
				t.Cleanup(network.serve("127.0.0.1:80", func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("X-Cartwheel-Session", "token")
					w.WriteHeader(http.StatusNoContent)
				}))
				c := newClient(t, test.cfg)
				c.UseNetwork(func(ctx context.Context, _ string) ([]netip.Addr, error) {
					select {
					case <-time.After(test.lookup):
						return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
					case <-ctx.Done():
						return nil, ctx.Err()
					}
				}, network.dial)

				ctx, cancel := context.WithTimeout(t.Context(), test.deadline)
				defer cancel()
				_, err := c.Session().Put(ctx, client.Key{Bucket: "b", Key: "k"}, client.Value{}, client.PutOptions{})
				if !errors.Is(err, test.want) {
					t.Fatalf("got %v, want %v", err, test.want)
				}
				if err != nil && !errors.As(err, new(*net.DNSError)) {
					t.Errorf("the error does not name DNS: %v", err)
				}
				if errors.As(err, new(*client.IndeterminateError)) {
					t.Errorf("a write that was never sent has an unknown outcome: %v", err)
				}
			})
		})
	}
}
