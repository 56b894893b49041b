package check

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

// meanStay is how long the mirror follows one endpoint on average.
const meanStay = time.Second

// runFeedOp reads a key, and then writes or deletes it with the context of that read. Some writes are blind.
func (w *worker) runFeedOp(ctx context.Context, l *loadState) {
	key, slot := l.keys.pickKey(w.rng, true)
	var v *readResult
	if w.rng.Float64() >= l.blindShare {
		v = w.read(ctx, l, key) // After a failed read, the write is blind too.
		w.nextOpAt = w.nextOpAt.Add(w.run.opInterval())
	}
	if v == nil || len(v.saw) == 0 || w.rng.Float64() >= l.removeShare {
		w.write(ctx, l, key, slot, v)
		return
	}
	op, i := w.startWrite(l, key), w.run.pickLoadIndex(w.rng)
	op.Delete, op.Context, op.Saw, op.Attempts = true, v.readID, v.saw, 1
	ctx, cancel := context.WithTimeout(ctx, w.run.cfg.Timeout+responseGrace)
	defer cancel()
	_, err := w.run.clients[i].Delete(ctx, l.bucket.Key(key), client.DeleteOptions{Quorum: writeQuorum(op.Level, w.run.cfg.Timeout), Context: v.context})
	if w.run.finishAttempt(op, w.run.endpoints[i], err); err == nil {
		op.Status = http.StatusNoContent
	}
	w.run.history.add(op)
}

// mirror is a copy of a bucket that is built only from the bucket's change feed. It is safe for concurrent use.
type mirror struct {
	load *loadState

	mu         sync.Mutex
	values     map[string][]ObservedValue
	cursor     string // empty if the mirror must start with all keys
	isComplete bool   // the feed has caught up since the mirror last started with all keys
	lastError  string // why no cursor has come since the last one, if that is known
	counts     FeedCounts
}

// startMirror starts the mirror if the run has the workload feed. The returned function stops the mirror.
func (r *Run) startMirror(ctx context.Context) (stop func()) {
	if !slices.Contains(r.cfg.Workloads, feedWorkload) {
		return func() {}
	}
	r.mirror = &mirror{load: r.loadByName(feedWorkload), values: map[string][]ObservedValue{}}
	return concurrent.Start(ctx, func(ctx context.Context) {
		for rng := rand.New(rand.NewPCG(r.cfg.Seed, MaxClients+1)); ctx.Err() == nil; {
			r.mirror.follow(ctx, r.clients[r.pickLoadIndex(rng)], time.Duration(rng.ExpFloat64()*float64(meanStay)))
		}
	})
}

// follow applies the feed of one endpoint for the given time, or until the feed fails.
func (m *mirror) follow(ctx context.Context, c *client.Client, stay time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, stay)
	defer cancel()
	opts := client.WatchOptions{Since: m.resume(), Values: true, KeepIdentical: true, Interrupted: m.fail, Scope: client.ScopeCluster}
	for event, err := range c.Watch(ctx, m.load.bucket, opts) {
		if err == nil {
			m.apply(event)
		} else if errors.Is(err, client.ErrGone) || ctx.Err() == nil {
			m.fail(err)
			_ = timeutil.Sleep(ctx, pollInterval) // The stay ends here in any case.
		}
	}
}

// resume returns where the next request must start.
func (m *mirror) resume() (since string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counts.Requests++; m.cursor != "" {
		return m.cursor
	}
	clear(m.values)
	return client.SinceAll
}

func (m *mirror) apply(e client.Event) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e.Cursor != "" {
		m.cursor, m.isComplete, m.lastError = e.Cursor, m.isComplete || e.CaughtUp, e.Waiting
		return
	}
	if m.counts.Events++; e.Deleted {
		delete(m.values, e.Key.Key)
	} else {
		m.values[e.Key.Key] = m.load.decodeResponse(&Op{}, e.Object).saw
	}
}

func (m *mirror) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lastError = firstLine(err); errors.Is(err, client.ErrGone) {
		m.cursor, m.isComplete = "", false
		m.counts.Gone++
	}
}

// recordMirrorKey adds the mirror's state of a key to the history, and returns that line.
func (r *Run) recordMirrorKey(key string) *Op {
	m, now := r.mirror, r.elapsedMicros()
	m.mu.Lock()
	op := &Op{
		Type: typeMirror, Workload: feedWorkload, Client: finalClient, Key: key, Start: now, End: now,
		Outcome: outcomeOK, Values: m.values[key], Error: m.lastError,
	}
	if !m.isComplete {
		op.Outcome = outcomeUnknown
	}
	m.mu.Unlock()
	r.history.add(op)
	return op
}

// recordMirrorEnd adds the mirror's counts to the history, and any keys that the final reads have not covered. The
// mirror must have stopped.
func (r *Run) recordMirrorEnd() {
	if r.mirror == nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(r.mirror.values)) {
		if k := r.history.index.keys[keyName{feedWorkload, key}]; k == nil || len(k.writes) == 0 {
			r.recordMirrorKey(key)
		}
	}
	r.history.add(&Op{Type: typeFeed, Client: finalClient, Feed: &r.mirror.counts})
}
