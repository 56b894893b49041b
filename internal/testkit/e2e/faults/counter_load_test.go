package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

const (
	incrementClients = 64
	hotCounter       = 0 // the counter that gets most of the increments
	// attemptTimeout is short, so that clients abandon many requests that a node still applies. It
	// doubles with each retry up to maxAttemptTimeout, or a slow machine would never finish a request.
	attemptTimeout    = 500 * time.Millisecond
	maxAttemptTimeout = 16 * time.Second
	// incrementPause limits the load to 1,600 increments per second. A fault then lasts for many more
	// increments than a key remembers, and for far fewer than a node remembers.
	incrementPause = 40 * time.Millisecond
)

// incrementLoad is a group of clients that increment counters, and retry until they succeed or the cluster has forgotten the outcome.
type incrementLoad struct {
	nodes        []*client.Client // each client has one endpoint and does not retry
	increments   [5]atomic.Int64  // acknowledged increments, by counter
	acknowledged []atomic.Int64   // acknowledged increments of the hot counter, by node
	retries      atomic.Int64     // attempts that followed a failed attempt
	forgotten    [5]atomic.Int64  // increments of which the cluster cannot tell whether they count, by counter
	lastFailure  atomic.Pointer[error]
}

func newIncrementLoad(t *testing.T, d *e2e.Dev, nodes int) *incrementLoad {
	t.Helper()
	l := &incrementLoad{acknowledged: make([]atomic.Int64, nodes)}
	for i := range nodes {
		c, err := client.New(client.Config{Endpoints: []string{d.HTTPAddr(i)}, Retries: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		l.nodes = append(l.nodes, c)
	}
	return l
}

func counterKey(counter int) client.Key {
	return client.Key{Type: "counters", Bucket: "exact", Key: strconv.Itoa(counter)}
}

// start starts the clients. The returned function waits until each client's current increment is
// acknowledged, and then stops that client.
func (l *incrementLoad) start(t *testing.T) (finish func()) {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	var nextNode [incrementClients]int
	for i := range nextNode {
		nextNode[i] = i % len(l.nodes)
	}
	load := &e2e.Load{Clients: incrementClients, Pause: incrementPause}
	load.Start(t, func(_ *http.Client, i, _ int) error {
		nextNode[i] = l.increment(ctx, nextNode[i])
		return nil
	})
	return func() {
		t.Helper()
		defer time.AfterFunc(e2e.ShortTimeout, cancel).Stop()
		if load.Stop(); ctx.Err() != nil {
			t.Fatalf("the retries of an increment did not succeed: %v", *l.lastFailure.Load())
		}
	}
}

// increment adds 1 to a random counter. It starts at the given node, moves to a random node after
// each failure, and returns the node for the next increment.
func (l *incrementLoad) increment(ctx context.Context, node int) (next int) {
	counter := hotCounter
	if rand.IntN(5) == 0 {
		counter = rand.IntN(len(l.increments))
	}
	opts := client.ApplyOptions{Quorum: client.Quorum{Timeout: attemptTimeout}, RequestID: client.NewRequestID(), FirstAttempt: true}
	send := func() error {
		ctx, cancel := context.WithTimeout(ctx, opts.Timeout+attemptTimeout)
		defer cancel()
		_, err := l.nodes[node].Increment(ctx, counterKey(counter), 1, opts)
		opts.FirstAttempt = false
		return err
	}
	for err := send(); err != nil; err = send() {
		if e, ok := errors.AsType[*client.IndeterminateError](err); ok && e.Forgotten {
			l.forgotten[counter].Add(1)
			return node
		}

		l.lastFailure.Store(&err)
		if e2e.Sleep(ctx, incrementPause); ctx.Err() != nil {
			return node
		}
		l.retries.Add(1)
		node, opts.Timeout = rand.IntN(len(l.nodes)), min(2*opts.Timeout, maxAttemptTimeout)
	}
	if l.increments[counter].Add(1); counter == hotCounter {
		l.acknowledged[node].Add(1)
	}
	if rand.IntN(10) == 0 {
		// Act as if the response had been lost. During a partition, both sides may then apply the request.
		node = rand.IntN(len(l.nodes))
		_ = send() // The increment must count once, whatever the outcome of this attempt is.
	}
	return node
}

// incrementWithTimedIDs increments the hot counter at each of the named nodes. Unlike the load's random ids, the client's own
// ids need no majority of the owners.
func (l *incrementLoad) incrementWithTimedIDs(t *testing.T, names []string) {
	t.Helper()
	for _, name := range names {
		for range incrementClients {
			_, err := l.nodes[e2e.NodeIndex(t, name)].Increment(t.Context(), counterKey(hotCounter), 1, client.ApplyOptions{})
			if err != nil {
				t.Fatalf("an increment at %s failed: %v", name, err)
			}
			l.increments[hotCounter].Add(1)
		}
	}
}

// awaitIncrements waits for the given time, and until each of the named nodes has acknowledged more
// increments of the hot counter than can have been in flight.
func (l *incrementLoad) awaitIncrements(t *testing.T, names []string, atLeast time.Duration) {
	t.Helper()
	want := map[string]int64{}
	for _, name := range names {
		want[name] = l.acknowledged[e2e.NodeIndex(t, name)].Load() + incrementClients + 1
	}
	e2e.Sleep(t.Context(), atLeast)
	e2e.Eventually(t, e2e.ShortTimeout, "the nodes acknowledge increments", func() error {
		for name, count := range want {
			if got := l.acknowledged[e2e.NodeIndex(t, name)].Load(); got < count {
				return fmt.Errorf("%s has acknowledged %d of %d increments, after %d retries in total", name, got, count, l.retries.Load())
			}
		}
		return nil
	})
}

// read returns the value of a counter, or 0 if the counter does not exist.
func (l *incrementLoad) read(ctx context.Context, node, counter int, q client.Quorum) (int64, error) {
	v, err := l.nodes[node].GetTyped(ctx, counterKey(counter), client.TypedGetOptions{Quorum: q})
	switch {
	case errors.Is(err, client.ErrNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return v.Counter()
}

func (l *incrementLoad) explain(ctx context.Context, counter int) (e e2e.Explanation, err error) {
	key := counterKey(counter)
	err = l.nodes[0].GetJSON(ctx, "/cluster/explain", url.Values{"type": {key.Type}, "bucket": {key.Bucket}, "key": {key.Key}}, &e)
	return e, err
}
