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
)

const (
	// keysPerProbe are written in turn, so that a version has time to spread before its key is
	// written again.
	keysPerProbe = 8
	// afterError is how long a probe waits after a request without an answer.
	afterError = 20 * time.Millisecond
)

// prober is one of the clients of a part. It has a connection to each of two nodes.
type prober struct {
	*run
	writer, reader *load.Client
	rng            *rand.Rand
	wait           func(time.Duration) bool // false: the part is over
	*tally
}

// together runs count clients and the companion for d, and merges their tallies. Each group of share clients uses one pair of nodes.
func (r *run) together(ctx context.Context, d time.Duration, count, share int, client func(ctx context.Context, i int, p *prober)) *tally {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	var wg sync.WaitGroup
	wg.Go(func() { r.companion(ctx) })
	probers := make([]*prober, count)
	for i := range probers {
		writer, reader := load.Pair(i/share, len(r.Targets))
		wait, free := r.Waiter(ctx, true)
		p := &prober{run: r, writer: r.Client(writer), reader: r.Client(reader), wait: wait, tally: newTally(len(r.delays))}
		p.rng = rand.New(rand.NewPCG(r.Seed, uint64(i)))
		probers[i] = p
		wg.Go(func() {
			client(ctx, i, p)
			p.writer.Close()
			p.reader.Close()
			free()
		})
	}
	wg.Wait()
	sum := newTally(len(r.delays))
	for _, p := range probers {
		sum.merge(p.tally)
	}
	return sum
}

// failed notes an error, if there is one, and waits a little.
func (p *prober) failed(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		p.errors[load.Kind(err)]++
		p.wait(afterError)
	}
}

// times is the first part: many probes, each alone with its keys.
func (r *run) times(ctx context.Context, d time.Duration) *tally {
	return r.together(ctx, d, probes(r.Cycle), 1, func(ctx context.Context, i int, p *prober) {
		var keys [keysPerProbe]probed
		for n := 0; ctx.Err() == nil; n++ {
			k := &keys[n%keysPerProbe]
			k.key = fmt.Sprintf("%s-t%d-%d", r.id, i, n%keysPerProbe)
			p.failed(ctx, p.probe(ctx, k))
		}
	})
}

// probed is a key and what its probe knows of it.
type probed struct {
	key     string
	seq     int64 // of the last write, acknowledged or not
	context []byte
}

// probe writes a key once and reads it once.
func (p *prober) probe(ctx context.Context, k *probed) error {
	// Both connections first: the wait must not hold the dialing.
	if err := errors.Join(p.writer.Connect(ctx), p.reader.Connect(ctx)); err != nil {
		return err
	}
	k.seq++
	begin := time.Now()
	err := p.writer.Put(ctx, k.key, value(k.seq), k.context)
	acknowledged := time.Now()
	if err != nil {
		return err
	}
	p.writes++
	keep(&p.puts, micros(acknowledged.Sub(begin)))
	if delay := p.nextDelay(); delay > 0 && !p.wait(delay-time.Since(acknowledged)) {
		return ctx.Err()
	}
	begin = time.Now()
	seen, err := p.read(ctx, k.key, &k.context)
	if err != nil {
		return err
	}
	passed := begin.Sub(acknowledged)
	p.bins[nearest(p.delays, passed)].add(passed, seen >= k.seq)
	return nil
}

// nextDelay chooses the wait between a write and its read. Half of the reads do not wait, because the table's count of
// stale reads comes from those.
func (p *prober) nextDelay() time.Duration {
	if p.rng.IntN(2) == 0 {
		return 0
	}
	return p.delays[p.rng.IntN(len(p.delays))]
}

// read returns the version that an answer has, 0 for none, and its context, if that is wanted.
func (p *prober) read(ctx context.Context, key string, vclock *[]byte) (int64, error) {
	begin := time.Now()
	body, context, err := p.reader.Get(ctx, key)
	if err != nil && !errors.Is(err, load.ErrNotFound) {
		return 0, err
	}
	keep(&p.gets, micros(time.Since(begin)))
	if vclock != nil {
		*vclock = append((*vclock)[:0], context...)
	}
	return versionOf(body), nil
}

// versions is the second part: pairs of a writer that never pauses and a reader.
func (r *run) versions(ctx context.Context, d time.Duration) *tally {
	var shared [clients / 2]written
	return r.together(ctx, d, clients, 2, func(ctx context.Context, i int, p *prober) {
		key, s := fmt.Sprintf("%s-v%d", r.id, i/2), &shared[i/2]
		step := p.write
		if i%2 == 1 {
			step = p.follow
		}
		for ctx.Err() == nil {
			p.failed(ctx, step(ctx, key, s))
		}
	})
}

// written is what the two clients of a key tell each other.
type written struct {
	sent         int64 // the writer's own
	acknowledged atomic.Int64

	mu     sync.Mutex
	failed []int64 // versions that were not acknowledged, rising; a few per second at most
}

// between returns how many versions above seen, up to last, were acknowledged.
func (w *written) between(seen, last int64) int64 {
	if seen >= last {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	from, _ := slices.BinarySearch(w.failed, seen+1)
	to, _ := slices.BinarySearch(w.failed, last+1)
	return last - seen - int64(to-from)
}

// write writes the next version.
func (p *prober) write(ctx context.Context, key string, s *written) error {
	s.sent++
	begin := time.Now()
	if err := p.writer.Put(ctx, key, value(s.sent), nil); err != nil {
		// Its number is not used again: the write may yet appear.
		s.mu.Lock()
		s.failed = append(s.failed, s.sent)
		s.mu.Unlock()
		return err
	}
	s.acknowledged.Store(s.sent)
	p.writes++
	keep(&p.puts, micros(time.Since(begin)))
	return nil
}

// follow reads once and counts what is missing.
func (p *prober) follow(ctx context.Context, key string, s *written) error {
	acknowledged := s.acknowledged.Load()
	if acknowledged == 0 {
		p.wait(time.Millisecond)
		return nil
	}
	seen, err := p.read(ctx, key, nil)
	if err == nil {
		p.missed[min(s.between(seen, acknowledged), versions+1)]++
	}
	return err
}

// companion reads with r=all until ctx ends, so that nodes have samples of remote reads.
func (r *run) companion(ctx context.Context) {
	access := r.Access
	access.GetQuery = "r=all"
	wait, free := access.Waiter(ctx, false)
	defer free()
	var all []*load.Client
	for i := range r.Targets {
		all = append(all, access.Client(i))
		defer all[i].Close()
	}
	key, made := r.id+"-all", false
	pause := 5 * time.Millisecond
	for n := 0; wait(pause); n++ {
		c := all[n%len(all)]
		if !made {
			made = c.Put(ctx, key, value(1), nil) == nil
			continue
		}
		if _, _, err := c.Get(ctx, key); err != nil {
			wait(afterError)
		}
	}
}
