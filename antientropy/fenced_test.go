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

// countedLog is a log in which lines can be counted.
type countedLog struct {
	mu    sync.Mutex
	lines strings.Builder
}

func (l *countedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(b)
}

func (l *countedLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.lines.String(), text)
}

// A node whose store takes nothing asks its peers for nothing, though it lacks a lot, and does not fill its log. The
// others still get from it what they lack.
func TestFencedNodeFetchesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16)
		var full atomic.Bool
		log := new(countedLog)
		c.config.Fenced = func() error {
			if full.Load() {
				return errors.New("the disk is full")
			}
			return nil
		}
		c.config.Logger = slog.New(slog.NewTextHandler(log, nil))
		fenced := c.nodes[0]
		fenced.renew()
		c.config.Fenced, c.config.Logger = nil, nil
		fenced.store.fail = func(string) error {
			if full.Load() {
				return &cluster.RefusedError{Failed: 1, Text: "the store is fenced"}
			}
			return nil
		}
		for i := range 1000 {
			c.nodes[1].store.put(nameOf("b", i), "v")
		}
		only := nameOf("b", 5000)
		fenced.store.put(only, "v")
		full.Store(true)
		asked := map[cluster.Kind]int{}
		c.failing(func(from, _ string, kind cluster.Kind) error {
			if from == fenced.uuid {
				asked[kind]++
			}
			return nil
		})
		c.start()
		defer c.halt()
		fenced.manager().MarkDirty(fenced.uuid, 3)
		time.Sleep(10 * time.Minute)
		c.mu.Lock()
		if len(asked) > 0 {
			t.Errorf("it asked, by kind of message: %v", asked)
		}
		c.mu.Unlock()
		if n := log.count("could not store objects"); n > 1 {
			t.Errorf("%d lines say that it cannot store", n)
		}
		for _, n := range c.nodes[1:] {
			if o, err := n.store.Get(c.ring.Partition(only), only); err != nil || o.Missing() {
				t.Errorf("%s did not get what the fenced node has: %v", n.uuid, err)
			}
		}
		full.Store(false)
		if !wait(2*time.Minute, func() bool { return c.unequal() == 0 }) {
			t.Errorf("%d copies differ although its store takes writes again", c.unequal())
		}
	})
}

// A store that takes nothing, and is not fenced yet, ends an exchange at its first batch, and is logged once until
// it takes something.
func TestExchangeEndsWhenNothingIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 16)
		log := new(countedLog)
		c.config.Logger = slog.New(slog.NewTextHandler(log, nil))
		n := c.nodes[0]
		n.renew()
		for i := range 3000 {
			c.nodes[1].store.put(nameOf("b", i), strings.Repeat("x", 1000))
		}
		c.build()
		n.store.fail = func(string) error { return errCut }
		for round := range 20 {
			before := c.calls[cluster.KindKeys]
			if err := n.manager().Exchange(t.Context(), "node-1"); !errors.Is(err, errCut) {
				t.Fatal(err)
			}
			if pages := c.calls[cluster.KindKeys] - before; pages > n.manager().cfg.Parallel {
				t.Fatalf("round %d: %d pages were fetched for a store that takes nothing", round, pages)
			}
		}
		if got := log.count("could not store objects"); got != 1 {
			t.Errorf("%d lines in 20 exchanges, want 1", got)
		}
		n.store.fail = nil
		if err := n.manager().Exchange(t.Context(), "node-1"); err != nil || c.unequal() != 0 {
			t.Errorf("%v, %d copies differ", err, c.unequal())
		}
	})
}
