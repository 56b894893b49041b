package staleness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

const (
	// keysPerProber is the number of keys that a prober writes in rotation, so that a version has
	// time to reach all replicas before its key is written again.
	keysPerProber = 8
	// errorPause is how long a prober waits after a failed request.
	errorPause = 20 * time.Millisecond
	// maxExtension is the factor by which the first phase may be extended to collect enough samples.
	maxExtension = 4
)

// prober is one of the concurrent clients of a phase. It writes through one node and reads through
// another node.
type prober struct {
	*run
	writer, reader *load.Client
	sameZone       bool // the writer and the reader are in the same zone
	rng            *rand.Rand
	wait           func(time.Duration) bool // returns false once the phase is over
	*tally
}

// runProbers runs the function client in count concurrent probers for the duration d, and returns
// their merged tallies. Each group of groupSize consecutive probers uses the same pair of nodes.
// generateRemoteReads runs in the background meanwhile.
func (r *run) runProbers(ctx context.Context, d time.Duration, count, groupSize int, client func(ctx context.Context, i int, p *prober)) *tally {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { r.generateRemoteReads(ctx) })
	newClient := r.Client
	if r.Zones != nil {
		newClient = r.PinnedClient // A client that failed over to another zone would be counted for the wrong zone.
	}
	probers := make([]*prober, count)
	for i := range probers {
		writer, reader, sameZone := r.ProbePair(i / groupSize)
		wait, release := r.Waiter(ctx, true)
		p := &prober{run: r, writer: newClient(writer), reader: newClient(reader), sameZone: sameZone, wait: wait, tally: newTally(len(r.delays))}
		p.rng = rand.New(rand.NewPCG(r.Seed, uint64(i)))
		probers[i] = p
		wg.Go(func() {
			client(ctx, i, p)
			p.writer.Close()
			p.reader.Close()
			release()
		})
	}
	wg.Wait()
	sum := newTally(len(r.delays))
	sum.withinZone = newTally(len(r.delays))
	for _, p := range probers {
		sum.merge(p.tally)
		if p.sameZone {
			sum.withinZone.merge(p.tally)
		}
	}
	return sum
}

// recordError counts err and pauses for errorPause. It does nothing if err is nil or the phase is
// over.
func (p *prober) recordError(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		p.errors[load.ErrorKind(err)]++
		p.wait(errorPause)
	}
}

// measureTimes runs the first phase (t-visibility) for the duration d. Each prober repeatedly
// writes one of its own keys and reads it after a random delay. If some reads have followed their write
// immediately, but too few to judge stale reads, the phase continues for up to maxExtension times d in total.
func (r *run) measureTimes(ctx context.Context, d time.Duration) *tally {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	end := time.Now().Add(d)
	stopIfDone := func() {
		if n := r.immediateReads.Load(); (n == 0 || n >= result.MinSamples) && !time.Now().Before(end) {
			stop()
		}
	}
	defer time.AfterFunc(d, stopIfDone).Stop()
	return r.runProbers(ctx, maxExtension*d, proberCount(r.Cycle), 1, func(ctx context.Context, i int, p *prober) {
		var keys [keysPerProber]probedKey
		for n := 0; ctx.Err() == nil; n++ {
			k := &keys[n%keysPerProber]
			k.key = fmt.Sprintf("%s-t%d-%d", r.keyPrefix, i, n%keysPerProber)
			p.recordError(ctx, p.writeAndRead(ctx, k))
			stopIfDone()
		}
	})
}

// probedKey is a prober's state for one of its keys.
type probedKey struct {
	key     string
	seq     int64 // version of the last write, acknowledged or not
	context []byte
}

// writeAndRead writes the next version of a key, waits for a random delay, reads the key through
// the other node, and records whether the read was fresh.
func (p *prober) writeAndRead(ctx context.Context, k *probedKey) error {
	// Open both connections first, so that dialing does not add to the delay between the write and
	// the read.
	if err := errors.Join(p.writer.Connect(ctx), p.reader.Connect(ctx)); err != nil {
		return err
	}
	k.seq++
	start := time.Now()
	err := p.writer.Put(ctx, k.key, encodeVersion(k.seq), k.context)
	acknowledged := time.Now()
	if err != nil {
		return err
	}
	p.writes++
	p.reader.SetSessionToken(k.key, p.writer.SessionToken(k.key))
	appendBounded(&p.puts, toMicros(acknowledged.Sub(start)))
	if delay := p.nextDelay(); delay > 0 && !p.wait(delay-time.Since(acknowledged)) {
		return ctx.Err()
	}
	start = time.Now()
	seen, err := p.readVersion(ctx, k.key, &k.context)
	if err != nil {
		return err
	}
	elapsed := start.Sub(acknowledged)
	bin := nearestDelay(p.delays, elapsed)
	p.bins[bin].add(elapsed, seen >= k.seq)
	if bin == 0 {
		p.immediateReads.Add(1)
	}
	return nil
}

// nextDelay chooses the delay between a write and its read. Half of the reads have no delay,
// because the report's count of stale reads is based on those reads.
func (p *prober) nextDelay() time.Duration {
	if p.rng.IntN(2) == 0 {
		return 0
	}
	return p.delays[p.rng.IntN(len(p.delays))]
}

// readVersion reads a key, records the read's latency, and returns the version of the value, or 0
// if the key was not found. If vclock is not nil, readVersion stores the response's context there.
func (p *prober) readVersion(ctx context.Context, key string, vclock *[]byte) (int64, error) {
	start := time.Now()
	body, context, err := p.reader.Get(ctx, key)
	if err != nil && !errors.Is(err, load.ErrNotFound) {
		return 0, err
	}
	appendBounded(&p.gets, toMicros(time.Since(start)))
	if vclock != nil {
		*vclock = append((*vclock)[:0], context...)
	}
	return decodeVersion(body), nil
}

// measureVersions runs the second phase (k-staleness) for the duration d. The probers form pairs,
// in which one prober writes a key continuously and the other reads it.
func (r *run) measureVersions(ctx context.Context, d time.Duration) *tally {
	var shared [baseProbers / 2]writeLog
	return r.runProbers(ctx, d, baseProbers, 2, func(ctx context.Context, i int, p *prober) {
		key, s := fmt.Sprintf("%s-v%d", r.keyPrefix, i/2), &shared[i/2]
		step := p.writeNextVersion
		if i%2 == 1 {
			step = p.readAndCountMissed
		}
		for ctx.Err() == nil {
			p.recordError(ctx, step(ctx, key, s))
		}
	})
}

// writeLog records the writes of one key, so that the key's reader can determine how many versions
// it missed.
type writeLog struct {
	sent         int64 // last version sent; used only by the writer
	acknowledged atomic.Int64
	sessionToken atomic.Value // a string that covers the acknowledged version, or "" without sessions

	mu     sync.Mutex
	failed []int64 // unacknowledged versions, ascending; errorPause limits the growth
}

// countMissed returns the number of acknowledged versions that are greater than seen and at most
// last.
func (w *writeLog) countMissed(seen, last int64) int64 {
	if seen >= last {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	from, _ := slices.BinarySearch(w.failed, seen+1)
	to, _ := slices.BinarySearch(w.failed, last+1)
	return last - seen - int64(to-from)
}

// writeNextVersion writes the next version of key, and records in s whether the write was
// acknowledged.
func (p *prober) writeNextVersion(ctx context.Context, key string, s *writeLog) error {
	s.sent++
	start := time.Now()
	if err := p.writer.Put(ctx, key, encodeVersion(s.sent), nil); err != nil {
		// The version number is not reused, because the failed write may still become visible.
		s.mu.Lock()
		s.failed = append(s.failed, s.sent)
		s.mu.Unlock()
		return err
	}
	s.sessionToken.Store(p.writer.SessionToken(key))
	s.acknowledged.Store(s.sent)
	p.writes++
	appendBounded(&p.puts, toMicros(time.Since(start)))
	return nil
}

// readAndCountMissed reads key once, and records how many of the previously acknowledged versions
// the response misses. Until the first write is acknowledged, it only pauses briefly.
func (p *prober) readAndCountMissed(ctx context.Context, key string, s *writeLog) error {
	acknowledged := s.acknowledged.Load()
	if acknowledged == 0 {
		p.wait(time.Millisecond)
		return nil
	}
	token, _ := s.sessionToken.Load().(string)
	p.reader.SetSessionToken(key, token)
	seen, err := p.readVersion(ctx, key, nil)
	if err == nil {
		p.missed[min(s.countMissed(seen, acknowledged), maxK+1)]++
	}
	return err
}

// generateRemoteReads creates a key of its own, and reads it with r=all through each node in turn
// until ctx is canceled. The nodes then have latency samples of remote reads even if the measured
// reads use R=1.
func (r *run) generateRemoteReads(ctx context.Context) {
	access := r.Access
	access.GetQuery = "r=all"
	wait, release := access.Waiter(ctx, false)
	defer release()
	var all []*load.Client
	for i := range r.Targets {
		all = append(all, access.Client(i))
		defer all[i].Close()
	}
	key, created := r.keyPrefix+"-all", false
	pause := 5 * time.Millisecond
	for n := 0; wait(pause); n++ {
		c := all[n%len(all)]
		if !created {
			created = c.Put(ctx, key, encodeVersion(1), nil) == nil
			continue
		}
		if _, _, err := c.Get(ctx, key); err != nil {
			wait(errorPause)
		}
	}
}
