package sim

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"cartwheel/internal/nodeparts"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// checkStores compares each store with the changes that it has reported, and with its Merkle trees.
func (r *copyRun) checkStores() {
	for _, i := range r.c.activeMachines() {
		n, _ := r.c.runningNode(i)
		parts := nodeparts.Of(n)
		m := r.c.machines[i]
		for _, partition := range r.partitions {
			if err := m.commits.Load().checkPartition(parts.Store, partition); err != nil {
				r.c.t.Error(err)
			}
		}

		scansBefore := parts.AntiEntropy.Stats().Rebuilds
		parts.AntiEntropy.Rebuild()
		r.c.waitFor("the scans of "+m.name, func() bool {
			scans := parts.AntiEntropy.Stats().Rebuilds - scansBefore
			return scans >= uint64(n.View().Ring.Partitions())
		})
	}

	// Writes in flight can cause false mismatches, which count as drift although the trees are right.
	drift := int64(r.c.totalStats().Drift)
	if wrong := drift - r.rescans.count.Load(); wrong > 0 {
		r.c.t.Errorf("a Merkle tree has differed from the records of its store %d times", wrong)
	}
}

// rescanCounter is a log handler that counts the rescans after repeated false mismatches.
type rescanCounter struct{ count atomic.Int64 }

func (s *rescanCounter) Enabled(_ context.Context, l slog.Level) bool { return l == slog.LevelInfo }
func (s *rescanCounter) WithAttrs([]slog.Attr) slog.Handler           { return s }
func (s *rescanCounter) WithGroup(string) slog.Handler                { return s }

func (s *rescanCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "the Merkle trees differ although all keys match") {
		s.count.Add(1)
	}
	return nil
}

// checkKeys checks the clients' history and the index against the converged objects.
func (r *copyRun) checkKeys(final map[ring.Key]vclock.Object) {
	violations, _ := r.h.Check(final)
	slices.Sort(violations)
	for _, v := range violations {
		r.c.t.Error(v)
	}
	r.index.checkConverged(r.keys)
}
