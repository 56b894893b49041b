package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Load is a group of concurrent clients that each repeat a step, until the load is stopped or the test has failed.
type Load struct {
	Clients     int
	Pause       time.Duration // between two steps of a client
	MustSucceed bool          // whether a failed step fails the test
	// Dial is the [Lab.Dial] of the clients' network namespace.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	Succeeded, Failed atomic.Int64 // the steps of all clients
	// Stop is set by Start. It lets the steps in flight finish, so that their outcome is known, and may be called twice.
	Stop func()

	succeededBy []atomic.Int64 // by client
}

// Start starts the clients. Clients and their steps are numbered from 0, and each client has its own connections.
func (l *Load) Start(tb testing.TB, runStep func(httpClient *http.Client, client, step int) error) {
	ctx, cancel := context.WithCancel(tb.Context())
	var wg sync.WaitGroup
	l.Stop, l.succeededBy = func() { cancel(); wg.Wait() }, make([]atomic.Int64, l.Clients)
	tb.Cleanup(l.Stop)
	for client := range l.Clients {
		wg.Go(func() {
			httpClient := &http.Client{Timeout: ShortTimeout, Transport: &http.Transport{DialContext: l.Dial}}
			defer httpClient.CloseIdleConnections()
			for step := 0; ctx.Err() == nil && !tb.Failed(); step++ {
				if err := runStep(httpClient, client, step); err == nil {
					l.Succeeded.Add(1)
					l.succeededBy[client].Add(1)
				} else if l.Failed.Add(1); l.MustSucceed {
					tb.Errorf("client %d, step %d: %v", client, step, err)
				} else {
					Sleep(ctx, 5*time.Millisecond) // A dead node refuses connections immediately, so avoid a busy loop.
				}
				Sleep(ctx, l.Pause)
			}
		})
	}
}

// AwaitSteps waits until each client has succeeded in the given number of further steps. It ends a test that has failed.
func (l *Load) AwaitSteps(tb testing.TB, steps int64) {
	tb.Helper()
	want := make([]int64, l.Clients)
	for client := range want {
		want[client] = l.succeededBy[client].Load() + steps
	}
	Eventually(tb, LongTimeout, "the clients make progress", func() error {
		if tb.Failed() {
			tb.FailNow()
		}
		for client := range want {
			if left := want[client] - l.succeededBy[client].Load(); left > 0 {
				return fmt.Errorf("client %d has %d steps to go", client, left)
			}
		}
		return nil
	})
}
