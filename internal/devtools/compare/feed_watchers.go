package main

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// stampBytes is the length of a stamp: the number of a write and the time at which it was sent, in hexadecimal.
const stampBytes = 2 * (4 + 8)

// stamper marks the values of one trial, so that a watcher can recognize duplicates and compute latencies.
type stamper struct {
	start       time.Duration // of the trial, since processStart
	writes      atomic.Uint32
	from, until atomic.Int64 // the measured period, in nanoseconds since processStart
}

func newStamper() *stamper { return &stamper{start: time.Since(processStart)} }

// processStart is the origin of the times in stamps, so that a late event of an earlier trial can be recognized.
var processStart = time.Now()

func (s *stamper) startMeasuring(period time.Duration) {
	now := time.Since(processStart)
	s.from.Store(int64(now))
	s.until.Store(int64(now + period))
}

func (s *stamper) isMeasured(at time.Duration) bool {
	return int64(at) < s.until.Load() && int64(at) >= s.from.Load()
}

// appendValue appends a value as long as random, which starts with a stamp and needs no escaping in JSON.
func (s *stamper) appendValue(b, random []byte) []byte {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var stamp [stampBytes / 2]byte
	binary.BigEndian.PutUint32(stamp[:], s.writes.Add(1))
	binary.BigEndian.PutUint64(stamp[4:], uint64(time.Since(processStart)))
	b = hex.AppendEncode(b, stamp[:])
	for _, r := range random[min(stampBytes, len(random)):] {
		b = append(b, alphabet[r%64])
	}
	return b
}

// watcher counts the events that one client receives. It does the same work for every system.
type watcher struct {
	stamps    *stamper
	isTimed   bool
	seen      []uint64 // a bit for each write, because a repeated event must not count
	events    int64    // received in the measured period
	latencies []time.Duration
	received  atomic.Int64 // all distinct events, if isTimed
}

// receive handles the start of an event's value.
func (w *watcher) receive(value []byte) error {
	var stamp [stampBytes / 2]byte
	if n, _ := hex.Decode(stamp[:], value[:min(stampBytes, len(value))]); n < len(stamp) {
		return fmt.Errorf("the value of an event has no stamp: %.40q", value)
	}
	number, sentAt := binary.BigEndian.Uint32(stamp[:]), time.Duration(binary.BigEndian.Uint64(stamp[4:]))
	if sentAt < w.stamps.start {
		return nil // The write belongs to an earlier trial.
	}
	for int(number/64) >= len(w.seen) {
		w.seen = append(w.seen, 0)
	}
	word, bit := &w.seen[number/64], uint64(1)<<(number%64)
	if *word&bit != 0 {
		return nil
	}
	*word |= bit
	now := time.Since(processStart)
	if w.stamps.isMeasured(now) {
		w.events++
	}
	if w.isTimed {
		if w.received.Add(1); w.stamps.isMeasured(sentAt) {
			w.latencies = append(w.latencies, now-sentAt)
		}
	}
	return nil
}

// watcherGroup is the watchers of one trial.
type watcherGroup struct {
	watchers []*watcher
	running  sync.WaitGroup
	ctx      context.Context
	cancel   context.CancelCauseFunc
}

var errWatchersStopped = errors.New("the watchers were stopped")

// startWatchers starts n watchers, which take the servers in turn from the given one, and waits until all are
// following. After a success, the caller must call stop.
func startWatchers(ctx context.Context, feed feedAccess, n, firstServer int, stamps *stamper, isTimed bool) (*watcherGroup, error) {
	const maxConnecting = 16
	g := &watcherGroup{}
	g.ctx, g.cancel = context.WithCancelCause(ctx)
	timeout := time.AfterFunc(readyTimeout, func() { g.cancel(fmt.Errorf("%d watchers did not start within %v", n, readyTimeout)) })
	defer timeout.Stop()
	connecting := make(chan struct{}, maxConnecting)
	for i := range n + maxConnecting { // The additional turns wait for the last watchers.
		select {
		case connecting <- struct{}{}:
		case <-g.ctx.Done():
			return nil, g.stop()
		}
		if i < n {
			w := &watcher{stamps: stamps, isTimed: isTimed}
			g.watchers = append(g.watchers, w)
			g.running.Go(func() {
				err := feed.watch(g.ctx, firstServer+i, sync.OnceFunc(func() { <-connecting }), w.receive)
				g.cancel(fmt.Errorf("a watcher has failed: %w", err))
			})
		}
	}
	return g, nil
}

// drain waits until the first watcher receives no further events, so that late events count towards the latency.
func (g *watcherGroup) drain(ctx context.Context) error {
	for before := int64(-1); before != g.watchers[0].received.Load(); {
		before = g.watchers[0].received.Load()
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(drainTimeout):
		}
	}
	return nil
}

// stop ends the watchers, and returns an error if any of them has ended earlier.
func (g *watcherGroup) stop() error {
	g.cancel(errWatchersStopped)
	g.running.Wait()
	if err := context.Cause(g.ctx); !errors.Is(err, errWatchersStopped) {
		return err
	}
	return nil
}

// results returns the events of all watchers, and the sorted latencies. It must be called after stop.
func (g *watcherGroup) results() (events int64, latencies []time.Duration) {
	for _, w := range g.watchers {
		events, latencies = events+w.events, append(latencies, w.latencies...)
	}
	slices.Sort(latencies)
	return events, latencies
}

// percentileMicros returns the smallest latency that the given share of the sorted latencies does not exceed, or 0.
func percentileMicros(sorted []time.Duration, share float64) float64 {
	if len(sorted) == 0 {
		return 0
	}
	return float64(sorted[int(math.Ceil(share*float64(len(sorted))))-1].Microseconds())
}
