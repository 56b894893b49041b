package antientropy

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// logBuffer is a log destination in which a test can count messages.
type logBuffer struct {
	mu    sync.Mutex
	lines strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(b)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.lines.String(), text)
}

// A read-only node starts no sessions although it lacks many objects, and does not flood its log.
// The other nodes still fetch the objects that they lack from it.
func TestReadOnlyNodeFetchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		var full atomic.Bool
		log := new(logBuffer)
		c.config.Fenced = func() error {
			if full.Load() {
				return errors.New("the disk is full")
			}
			return nil
		}
		c.config.Logger = slog.New(slog.NewTextHandler(log, nil))
		readOnly := c.nodes[0]
		readOnly.resetManager()
		c.config.Fenced, c.config.Logger = nil, nil
		readOnly.store.failMerge = func(string) error {
			if full.Load() {
				return &cluster.RefusedError{Failed: 1, Text: "the store is read-only"}
			}
			return nil
		}
		for i := range 1000 {
			c.nodes[1].store.put(nameOf("b", i), "v")
		}
		only := nameOf("b", 5000)
		readOnly.store.put(only, "v")
		full.Store(true)
		requests := map[cluster.Kind]int{}
		c.setCallFailure(func(from, _ string, kind cluster.Kind) error {
			if from == readOnly.uuid {
				requests[kind]++
			}
			return nil
		})
		c.start()
		defer c.shutdown()
		readOnly.manager().MarkDirty(readOnly.uuid, 3)
		time.Sleep(10 * time.Minute)
		c.mu.Lock()
		if len(requests) > 0 {
			t.Errorf("the read-only node sent requests, by kind: %v", requests)
		}
		c.mu.Unlock()
		if n := log.count("could not store objects"); n > 1 {
			t.Errorf("%d lines say that it cannot store", n)
		}
		for _, n := range c.nodes[1:] {
			if o, err := n.store.Get(c.ring.Partition(only), only); err != nil || o.Missing() {
				t.Errorf("%s did not get what the read-only node has: %v", n.uuid, err)
			}
		}
		full.Store(false)
		if !waitFor(2*time.Minute, func() bool { return c.countDivergent() == 0 }) {
			t.Errorf("%d replicas differ although the store accepts writes again", c.countDivergent())
		}
	})
}

// A store that refuses all merges without being read-only yet aborts a session at its first batch.
// The failure is logged only once.
func TestSessionAbortsWhenStoreRefusesEverything(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 16)
		log := new(logBuffer)
		c.config.Logger = slog.New(slog.NewTextHandler(log, nil))
		n := c.nodes[0]
		n.resetManager()
		for i := range 3000 {
			c.nodes[1].store.put(nameOf("b", i), strings.Repeat("x", 1000))
		}
		c.buildTrees()
		n.store.failMerge = func(string) error { return errInjected }
		for round := range 20 {
			before := c.calls[cluster.KindKeys]
			if err := n.manager().Exchange(t.Context(), "node-1"); !errors.Is(err, errInjected) {
				t.Fatal(err)
			}
			if pages := c.calls[cluster.KindKeys] - before; pages > n.manager().cfg.Parallel {
				t.Fatalf("round %d: %d pages were fetched for a store that refuses everything", round, pages)
			}
		}
		if got := log.count("could not store objects"); got != 1 {
			t.Errorf("%d lines in 20 sessions, want 1", got)
		}
		n.store.failMerge = nil
		if err := n.manager().Exchange(t.Context(), "node-1"); err != nil || c.countDivergent() != 0 {
			t.Errorf("%v, %d replicas differ", err, c.countDivergent())
		}
	})
}
