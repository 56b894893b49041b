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

// prober is one of the concurrent clients of a phase. Each of its probes may use another pair of
// nodes. If it stayed with one pair, the fastest pairs would supply nearly all samples.
type prober struct {
	*run
	pool  *load.Pool
	pacer load.Pacer
	rng   *rand.Rand
	wait  func(time.Duration) bool // returns false once the phase is over
	*tally
}

// runProbers runs the function client in count concurrent probers, and returns their merged tallies.
// The phase is over when ctx is done. generateRemoteReads runs in the background meanwhile.
func (r *run) runProbers(ctx context.Context, count int, client func(i int, p *prober)) *tally {
	pool := r.NewPool()
	defer pool.Close()
	pacer := load.NewPacer(r.Rate)

	var wg sync.WaitGroup
	wg.Go(func() { r.generateRemoteReads(ctx, pacer) })
	probers := make([]*prober, count)
	for i := range probers {
		wait, release := r.Waiter(ctx, true)
		p := &prober{run: r, pool: pool, pacer: pacer, wait: wait, tally: newTally(len(r.delays))}
		p.withinZone = newTally(len(r.delays))
		p.rng = rand.New(rand.NewPCG(r.Seed, uint64(i)))
		probers[i] = p
		wg.Go(func() {
			defer release()
			client(i, p)
		})
	}
	wg.Wait()

	sum := newTally(len(r.delays))
	sum.withinZone = newTally(len(r.delays))
	for _, p := range probers {
		sum.merge(p.tally)
		sum.withinZone.merge(p.withinZone)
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
	ctx, cancel := context.WithTimeout(ctx, maxExtension*d)
	defer cancel()
	// The requests in flight outlast the phase, because aborting them would lose mostly the slow ones.
	phase, stop := context.WithCancel(ctx)
	defer stop()
	end := time.Now().Add(d)
	stopIfDone := func() {
		if n := r.immediateReads.Load(); (n == 0 || n >= result.MinSamples) && !time.Now().Before(end) {
			stop()
		}
	}
	defer time.AfterFunc(d, stopIfDone).Stop()
	return r.runProbers(phase, proberCount(r.Cycle), func(i int, p *prober) {
		var keys [keysPerProber]probedKey
		for n := 0; p.pacer.Admit(phase, 2); n++ {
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
	delay := p.nextDelay()
	from, to, sameZone := p.nextPair(delay)
	writer, releaseWriter := p.pool.Borrow(from)
	defer releaseWriter()
	reader, releaseReader := p.pool.Borrow(to)
	defer releaseReader()

	// Open both connections first, so that dialing does not add to the delay between the write and
	// the read.
	if err := errors.Join(writer.Connect(ctx), reader.Connect(ctx)); err != nil {
		return err
	}
	k.seq++
	start := time.Now()
	err := writer.Put(ctx, k.key, encodeVersion(k.seq), k.context)
	acknowledged := time.Now()
	if err != nil {
		return err
	}
	p.writes++
	reader.SetSessionToken(k.key, writer.SessionToken(k.key))
	appendBounded(&p.puts, toMicros(acknowledged.Sub(start)))
	if delay > 0 && !p.wait(delay-time.Since(acknowledged)) {
		return ctx.Err()
	}
	start = time.Now()
	seen, err := p.readVersion(ctx, reader, k.key, &k.context)
	if err != nil {
		return err
	}
	elapsed := start.Sub(acknowledged)
	bin := nearestDelay(p.delays, elapsed)
	p.bins[bin].add(elapsed, seen >= k.seq)
	if sameZone {
		p.withinZone.bins[bin].add(elapsed, seen >= k.seq)
	}
	if bin == 0 {
		p.immediateReads.Add(1)
	}
	return nil
}

// nextPair returns the pair of nodes whose turn it is. The reads without a delay take turns separately,
// so that the report's count of stale reads covers all pairs equally.
func (p *prober) nextPair(delay time.Duration) (writer, reader int, sameZone bool) {
	turns := &p.delayedTurns
	if delay == 0 {
		turns = &p.immediateTurns
	}
	return p.ProbePair(int(turns.Add(1) - 1))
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
func (p *prober) readVersion(ctx context.Context, reader *load.Client, key string, vclock *[]byte) (int64, error) {
	start := time.Now()
	body, context, err := reader.Get(ctx, key)
	if err != nil && !errors.Is(err, load.ErrNotFound) {
		return 0, err
	}
	appendBounded(&p.gets, toMicros(time.Since(start)))
	if vclock != nil {
		*vclock = append((*vclock)[:0], context...)
	}
	return decodeVersion(body), nil
}

// measureVersions runs the second phase (k-staleness) for the duration d. Half of the probers write one
// key each continuously, and the others read all of those keys in turn.
func (r *run) measureVersions(ctx context.Context, d time.Duration) *tally {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()

	var logs [baseProbers / 2]writeLog
	for i := range logs {
		s := &logs[i]
		s.key = fmt.Sprintf("%s-v%d", r.keyPrefix, i)
		s.writer, s.reader, s.sameZone = r.ProbePair(i)
	}

	return r.runProbers(ctx, baseProbers, func(i int, p *prober) {
		for turn := i; p.pacer.Admit(ctx, 1); turn++ {
			if i < len(logs) {
				p.recordError(ctx, p.writeNextVersion(ctx, &logs[i]))
			} else {
				p.recordError(ctx, p.readAndCountMissed(ctx, &logs[turn%len(logs)]))
			}
		}
	})
}

// writeLog records the writes of one key, so that the key's reader can determine how many versions
// it missed.
type writeLog struct {
	key            string
	writer, reader int // the targets through which the key is written and read
	sameZone       bool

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

// writeNextVersion writes the next version of the key of s, and records in s whether the write was
// acknowledged.
func (p *prober) writeNextVersion(ctx context.Context, s *writeLog) error {
	writer, release := p.pool.Borrow(s.writer)
	defer release()

	s.sent++
	start := time.Now()
	if err := writer.Put(ctx, s.key, encodeVersion(s.sent), nil); err != nil {
		// The version number is not reused, because the failed write may still become visible.
		s.mu.Lock()
		s.failed = append(s.failed, s.sent)
		s.mu.Unlock()
		return err
	}
	s.sessionToken.Store(writer.SessionToken(s.key))
	s.acknowledged.Store(s.sent)
	p.writes++
	appendBounded(&p.puts, toMicros(time.Since(start)))
	return nil
}

// readAndCountMissed reads the key of s once, and records how many of the previously acknowledged versions
// the response misses. Until the first write is acknowledged, it only pauses briefly.
func (p *prober) readAndCountMissed(ctx context.Context, s *writeLog) error {
	acknowledged := s.acknowledged.Load()
	if acknowledged == 0 {
		p.wait(time.Millisecond)
		return nil
	}

	reader, release := p.pool.Borrow(s.reader)
	defer release()
	token, _ := s.sessionToken.Load().(string)
	reader.SetSessionToken(s.key, token)
	seen, err := p.readVersion(ctx, reader, s.key, nil)
	if err != nil {
		return err
	}

	missed := min(s.countMissed(seen, acknowledged), maxK+1)
	p.missed[missed]++
	if s.sameZone {
		p.withinZone.missed[missed]++
	}
	return nil
}

// generateRemoteReads creates a key of its own, and reads it with r=all through each node in turn
// until ctx is canceled. The nodes then have latency samples of remote reads even if the measured
// reads use R=1.
func (r *run) generateRemoteReads(ctx context.Context, pacer load.Pacer) {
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
	for n := 0; wait(pause) && pacer.Admit(ctx, 1); n++ {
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
