package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
)

// lateNetwork fails every Listen with err until the time from.
type lateNetwork struct {
	transport.Network
	from time.Time
	err  error
}

func (n lateNetwork) Listen(addr string) (net.Listener, error) {
	if time.Now().Before(n.from) {
		return nil, fmt.Errorf("listen: %w", n.err)
	}
	return n.Network.Listen(addr)
}

func TestAwaitAddresses(t *testing.T) {
	for _, c := range []struct {
		err  error
		wait bool
	}{
		{&net.DNSError{Err: "no such host", Name: "n1", IsNotFound: true}, true},
		{syscall.EADDRNOTAVAIL, true},
		{syscall.EADDRINUSE, false},
		{errors.New("another fault"), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var log strings.Builder
			cfg := validConfig()
			cfg.HTTP, cfg.Peer = "10.0.0.1:8098", "10.0.0.1:8099"
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			cfg.Network = lateNetwork{memnet.New(memnet.Config{}).Host("10.0.0.1"), start.Add(10 * time.Second), c.err}
			if err := cfg.AwaitAddresses(t.Context()); err != nil {
				t.Error(err)
			}
			if took := time.Since(start); took >= 10*time.Second != c.wait || strings.Count(log.String(), "\n") > 1 || c.wait == (log.String() == "") {
				t.Errorf("%v: waited %v; log:\n%s", c.err, took, log.String())
			}
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			cfg.Network = lateNetwork{err: c.err, from: time.Now().Add(time.Hour)}
			if err := cfg.AwaitAddresses(ctx); errors.Is(err, context.DeadlineExceeded) != c.wait {
				t.Errorf("%v: at the end of the context: %v", c.err, err)
			}
		})
	}
}
