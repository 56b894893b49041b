package quorum

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

var largeValue = strings.Repeat("v", 100_000)

// runBehindLargePut runs a test while a large put has the only turn of a node, for one second.
func runBehindLargePut(t *testing.T, cfg Config, test func(t *testing.T, n *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		cfg.MaxLargeWriteBytes = int64(len(largeValue))
		c := newCluster(t, 3, 3, cfg)
		defer c.close()

		n := c.nodes[0]
		n.links[1].delay = time.Second
		n.links[2].delay = time.Second

		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			if _, err := n.put(largeValue, strictOptions(3)); err != nil {
				t.Error(err)
			}
		})

		synctest.Wait()
		test(t, n)
	})
}

func TestLargePutsTakeTurns(t *testing.T) {
	for name, c := range map[string]struct {
		value         string
		timeout, took time.Duration
		err           error
		dots          int
	}{
		"a small put passes":       {"v", time.Minute, time.Second, nil, 2},
		"a large put waits":        {largeValue, time.Minute, 2 * time.Second, nil, 2},
		"its timeout is too short": {largeValue, time.Second, time.Second / 2, ErrOverloaded, 1},
	} {
		runBehindLargePut(t, Config{}, func(t *testing.T, n *testNode) {
			o := strictOptions(3)
			o.Timeout = c.timeout

			start := time.Now()
			_, err := n.put(c.value, o)
			if !errors.Is(err, c.err) || time.Since(start) != c.took || n.store.mints != c.dots {
				t.Errorf("%s: got %v after %v, with %d dots", name, err, time.Since(start), n.store.mints)
			}
		})
	}
}

func TestPutRemembersAnInterruptionWhileItWaits(t *testing.T) {
	var isInterrupted atomic.Bool
	runBehindLargePut(t, Config{WasInterrupted: isInterrupted.Load}, func(t *testing.T, n *testNode) {
		isInterrupted.Store(true)
		time.AfterFunc(time.Second/2, func() { isInterrupted.Store(false) })

		r := newPutRequest(largeValue, strictOptions(3), nil)
		r.RequestID = vclock.NewRequestID()
		r.Timeout = time.Minute
		_, err := n.coordinator.Put(t.Context(), r)

		if reads := n.links[1].reads.Load() + n.links[2].reads.Load(); err != nil || reads == 0 {
			t.Errorf("the put has ended with %v, after %d reads of other owners", err, reads)
		}
	})
}
