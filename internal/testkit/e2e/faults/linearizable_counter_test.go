package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/chaos/control"
)

const (
	casCounterKey     = "counter"
	casCounterClients = 8
)

// casCounter is the value of a counter that is built on If-Match.
type casCounter struct {
	Total int64
	// Last has the number of each client's last increment. A client whose write has an unknown outcome
	// reads it to decide whether to write again. The first write cannot take effect after the second,
	// because its condition names a version that is then outdated.
	Last [casCounterClients]int64
}

func readCASCounter(ctx context.Context, node *client.Client) (value casCounter, version uint64, err error) {
	obj, err := node.Get(ctx, consistentBucket.Key(casCounterKey), client.GetOptions{Quorum: linearizably})
	if err != nil {
		return value, 0, err
	}
	err = json.Unmarshal(obj.Values[0].Body, &value)
	return value, obj.Version, err
}

// testCounter kills and restarts the counter's first owner under load. The long form does so with
// every node, several times.
func (c *linearizableCluster) testCounter(t *testing.T) {
	if _, err := putText(t.Context(), c.nodes[0], casCounterKey, "{}", client.Conditions{IfAbsent: true}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var stop atomic.Bool
	var increments, unknown atomic.Int64
	var want casCounter
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range casCounterClients {
		wg.Go(func() {
			for !stop.Load() {
				if err := c.increment(ctx, i, want.Last[i]+1, &unknown); err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
				want.Last[i]++
				increments.Add(1)
			}
		})
	}
	awaitIncrements := func() {
		target := increments.Load() + int64(sized(20, 200))
		e2e.Eventually(t, e2e.ShortTimeout, "the counter rises", func() error {
			if n := increments.Load(); n < target && !t.Failed() {
				return fmt.Errorf("%d increments are missing", target-n)
			}
			return nil
		})
	}
	owners := c.owners(t, casCounterKey)
	for kill := range sized(1, 12) {
		victim := owners[kill%len(owners)]
		awaitIncrements()
		c.apply(t, control.NodeSteps("kill", victim))
		awaitIncrements()
		c.apply(t, control.NodeSteps("start", victim))
		c.awaitAllNodes(t)
	}
	awaitIncrements()
	stop.Store(true)
	wg.Wait()
	want.Total = increments.Load()
	for i, node := range c.nodes {
		if got, _, err := readCASCounter(ctx, node); err != nil || got != want {
			t.Errorf("%s returns %+v, want %+v (%v)", c.names[i], got, want, err)
		}
	}
	t.Logf("the counter is %d, after %d writes with an unknown outcome", want.Total, unknown.Load())
}

// increment applies the n-th increment of a client exactly once, through random nodes. It counts
// the writes whose outcome is unknown.
func (c *linearizableCluster) increment(ctx context.Context, clientIndex int, n int64, unknown *atomic.Int64) error {
	ctx, cancel := context.WithTimeout(ctx, e2e.LongTimeout)
	defer cancel()
	var mayBeApplied bool
	var lastErr error
	var writeErrs []error
	for ; ctx.Err() == nil; e2e.Sleep(ctx, rand.N(5*time.Millisecond)) {
		node := c.nodes[rand.IntN(len(c.nodes))]
		value, version, err := readCASCounter(ctx, node)
		switch last := value.Last[clientIndex]; {
		case errors.Is(err, client.ErrNotFound):
			return err
		case err != nil:
			lastErr = err
			continue
		case last == n && mayBeApplied:
			return nil
		case last != n-1:
			return fmt.Errorf("the counter records increment %d instead of %d, after these failed writes: %v", last, n-1, writeErrs)
		}
		value.Total, value.Last[clientIndex] = value.Total+1, n
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		if _, lastErr = putText(ctx, node, casCounterKey, string(text), client.Conditions{IfVersion: &version}); lastErr == nil {
			return nil
		}
		writeErrs = append(writeErrs, lastErr)
		if _, ok := errors.AsType[*client.IndeterminateError](lastErr); ok {
			mayBeApplied = true
			unknown.Add(1)
		}
	}
	return errors.Join(ctx.Err(), lastErr)
}
