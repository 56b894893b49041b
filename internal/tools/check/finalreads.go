package check

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

const (
	finalRoundPause      = 300 * time.Millisecond // pause between rounds of final reads
	finalReadConcurrency = 16                     // number of keys that are read concurrently
	finalClient          = -1
)

// readFinalState waits until the endpoints are ready, retries the updates whose outcome is unknown,
// and then reads each written key from every endpoint.
// It repeats the reads until the key has converged or Config.Settle has elapsed. A key
// that does not converge is not an error here, because Verify reports it.
func (r *Run) readFinalState(ctx context.Context) error {
	deadline := time.Now().Add(r.cfg.Settle)
	r.updateProgress(func(p *Progress) { p.Phase = "waiting for the nodes" })
	if err := r.awaitReady(ctx, deadline); err != nil {
		return err
	}
	if len(r.unknown) > 0 {
		r.updateProgress(func(p *Progress) { p.Phase = "retrying updates" })
		r.retryUnknownUpdates(ctx, deadline)
		deadline = time.Now().Add(r.cfg.Settle) // The retries are writes, which need time to converge too.
	}
	r.history.index.linkWrites()
	pending := r.writtenKeys()
	r.updateProgress(func(p *Progress) { p.Phase, p.Keys = "final reads", len(pending) })
	s := &finalReader{run: r}
	for round := 1; len(pending) > 0; round++ {
		var err error
		if pending, err = s.readRound(ctx, round, pending); err != nil {
			return ctx.Err()
		}
		if len(pending) > 0 && (time.Now().After(deadline) || timeutil.Sleep(ctx, finalRoundPause) != nil) {
			return ctx.Err()
		}
	}
	return nil
}

// awaitReady waits until all endpoints are ready or the deadline passes. An endpoint that is still
// not ready is not an error, because its final reads will fail and be reported for each key.
func (r *Run) awaitReady(ctx context.Context, deadline time.Time) error {
	for i := range r.clients {
		for !isReady(ctx, r.clients[i]) && time.Now().Before(deadline) {
			if err := timeutil.Sleep(ctx, pollInterval); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// writtenKeys returns the keys that have at least one write, sorted. It omits locks, which have no
// final state.
func (r *Run) writtenKeys() []*keyHistory {
	var all []*keyHistory
	for _, k := range r.history.index.keys {
		if len(k.writes) > 0 && k.load.kind != kindLock {
			all = append(all, k)
		}
	}
	slices.SortFunc(all, func(a, b *keyHistory) int { return a.compare(b.keyName) })
	return all
}

// finalReader performs the final reads.
type finalReader struct {
	run *Run
	mu  sync.Mutex
	seq int
	// hasGivenUp means that a node stayed overloaded. Every further read would wait just as long.
	hasGivenUp atomic.Bool
}

// readRound reads the keys from every endpoint, records the reads in the history, and returns the
// keys that have not converged, in their original order.
func (s *finalReader) readRound(ctx context.Context, round int, keys []*keyHistory) ([]*keyHistory, error) {
	pending := slices.Clone(keys)
	err := concurrent.Each(ctx, len(keys), finalReadConcurrency, func(ctx context.Context, i int) error {
		if s.readKey(ctx, round, keys[i]) {
			pending[i] = nil
			s.run.updateProgress(func(p *Progress) { p.KeysDone++ })
		}
		return nil
	})
	return slices.DeleteFunc(pending, func(k *keyHistory) bool { return k == nil }), err
}

// readKey reads one key from every endpoint and records the reads. It reports whether the responses
// agree and include all required writes.
func (s *finalReader) readKey(ctx context.Context, round int, k *keyHistory) bool {
	l := s.run.loadByName(k.workload)
	var reads []Op
	for _, e := range s.run.endpoints {
		if ctx.Err() != nil {
			return false
		}
		op := Op{
			Type: typeRead, Workload: k.workload, Client: finalClient, Key: k.key,
			Level: levelFinal, Final: true, Round: round, Start: s.run.elapsedMicros(),
		}
		s.sendRead(ctx, l, &op, e)
		s.recordRead(&op)
		reads = append(reads, op)
	}
	state, _ := agreedState(reads)
	if l.kind == kindFeed {
		mirrored := s.run.recordMirrorKey(k.key)
		return state != nil && mirrorEquals(mirrored, state)
	}
	return state != nil && (l.isLinearizable() || k.hasConverged(state))
}

// sendRead sends one final read, and stores its outcome in op. It repeats a refused read by itself,
// because an overloaded cluster would rarely serve all reads of a key in the same round.
func (s *finalReader) sendRead(ctx context.Context, l *loadState, op *Op, e *endpoint) {
	if s.hasGivenUp.Load() {
		s.run.sendGet(ctx, l, op, e)
		return
	}

	err := s.run.retryWhileOverloaded(ctx, func() error {
		op.Start = s.run.elapsedMicros()
		s.run.sendGet(ctx, l, op, e)
		return op.cause
	})
	if errors.Is(err, client.ErrOverloaded) {
		s.hasGivenUp.Store(true)
	}
}

// recordRead assigns the next sequence number to a final read and appends it to the history. The
// lock keeps the lines in the order of their numbers, which Verify requires.
func (s *finalReader) recordRead(op *Op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	op.Seq = s.seq
	s.run.history.add(op)
}

// loadByName returns the state of the named workload. It panics if the run does not use that
// workload.
func (r *Run) loadByName(name string) *loadState {
	return r.loads[slices.IndexFunc(r.loads, func(l *loadState) bool { return l.name == name })]
}
