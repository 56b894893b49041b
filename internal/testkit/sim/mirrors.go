package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
)

// FeedStats counts the work of the mirrors, which follow change feeds.
type FeedStats struct {
	Mirrors, Connections, Events int
	Gone                         int // responses with status 410
	Failed                       int // other errors
	Compared                     int // times that a mirror was compared with its bucket
	Ahead                        int // keys for which a mirror had a write that the cluster has since lost
}

func (s *FeedStats) add(p FeedStats) {
	s.Mirrors += p.Mirrors
	s.Connections += p.Connections
	s.Events += p.Events
	s.Gone += p.Gone
	s.Failed += p.Failed
	s.Compared += p.Compared
	s.Ahead += p.Ahead
}

func (s FeedStats) String() string {
	return fmt.Sprintf("%d mirrors with %d events in %d connections (%d times 410, %d other errors; compared %d times, %d keys had lost writes)",
		s.Mirrors, s.Events, s.Connections, s.Gone, s.Failed, s.Compared, s.Ahead)
}

const (
	// longRetention is so long that no clock skew makes a node trim its log.
	longRetention  = "30d"
	shortRetention = "3s"
)

// mirrors is the workload on the change feed. If the plan has no feed, it has no mirrors and checks
// nothing.
type mirrors struct {
	c         *Cluster
	h         *History // has the losses of data
	log       func(format string, args ...any)
	all       []*mirror
	retention string
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu sync.Mutex
	// hurry is closed while the mirrors are being compared, which ends their long pauses.
	hurry      chan struct{}
	lastLossAt time.Time // of the losses that h does not have
	stats      FeedStats
}

// newMirrors returns two mirrors of a bucket with plain values, of which one is a cache. A third mirror
// follows a bucket with a data type or with linearizable keys.
func newMirrors(c *Cluster, h *History, log func(format string, args ...any), bucket string) *mirrors {
	rng := rand.New(rand.NewPCG(c.plan.seed, 61))
	s := &mirrors{c: c, h: h, log: log, retention: longRetention, cancel: func() {}, hurry: make(chan struct{})}
	if !c.plan.feed {
		return s
	}
	if rng.IntN(4) == 0 {
		s.retention = shortRetention
	}
	third := &mirror{typ: bucketTypeOf([]crdt.Type{crdt.Counter, crdt.Set, crdt.Map}[rng.IntN(3)]), bucket: typedBucket}
	if rng.IntN(2) == 0 {
		third = &mirror{typ: registerType, bucket: registerKey("").Bucket}
	}
	s.all = []*mirror{
		{typ: ring.DefaultType, bucket: bucket},
		{typ: ring.DefaultType, bucket: bucket, prefix: []string{"", "k", "k1"}[rng.IntN(3)], isCache: true},
		third,
	}
	for i, m := range s.all {
		m.set, m.name, m.rng = s, fmt.Sprint("m", i), rand.New(rand.NewPCG(rng.Uint64(), 62))
		if c.plan.isReplicationHistory() && m.rng.IntN(2) == 0 {
			m.scope = coverage.Cluster
		}
		if m.startAgain(); rng.IntN(2) == 0 {
			m.since = sinceNow
		} else {
			m.delay = time.Duration(rng.IntN(20_000)) * time.Millisecond
		}
	}
	s.stats.Mirrors = len(s.all)
	return s
}

// begin turns on the feeds, and starts the mirrors. It must be called before the first write to their
// buckets. It returns false if it has failed the test.
func (s *mirrors) begin() bool {
	for _, m := range s.all {
		path := "/types/" + m.typ + "/props"
		if m.typ == ring.DefaultType {
			path = "/buckets/" + m.bucket + "/props"
		}
		if !s.c.enableFeed(path, s.retention) {
			return false
		}
		if m.since == sinceNow && !s.c.waitFor(m.String()+" to get a cursor", func() bool {
			ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
			defer cancel()
			m.follow(ctx, 0, true)
			return m.since != sinceNow
		}) {
			s.c.t.Errorf("%v last got %s", m, m.state)
			return false
		}
	}
	s.start()
	return true
}

// enableFeed sets the property changes at the path of a bucket's or type's properties, and waits until
// every node has it. It returns false if it has failed the test.
func (c *Cluster) enableFeed(path, retention string) bool {
	property := fmt.Sprintf(`"changes":%q`, retention)
	return c.spreadProps(path, `{"props":{`+property+`}}`, property)
}

func (s *mirrors) start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	for _, m := range s.all {
		s.running.Go(func() { m.run(ctx) })
	}
}

// stop ends the mirrors, and returns their statistics. It may be called repeatedly.
func (s *mirrors) stop() FeedStats {
	s.cancel()
	s.running.Wait()
	return s.stats
}

// pause sleeps for d, or only briefly while the mirrors are being compared. It returns false if ctx is done.
func (s *mirrors) pause(ctx context.Context, d time.Duration) bool {
	s.mu.Lock()
	hurry := s.hurry
	s.mu.Unlock()
	select {
	case <-ctx.Done():
	case <-time.After(d):
	case <-hurry:
		time.Sleep(200 * time.Millisecond)
	}
	return ctx.Err() == nil
}

func (s *mirrors) count(update func(*FeedStats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	update(&s.stats)
}

// recordLoss records that a member loses data or metadata at about this time, in a recovery history.
func (s *mirrors) recordLoss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastLossAt = time.Now()
}

// hasLossSince reports whether a member has lost data at or after t.
func (s *mirrors) hasLossSince(t time.Time) bool {
	s.mu.Lock()
	last := s.lastLossAt
	s.mu.Unlock()
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	return !last.IsZero() && !last.Before(t) ||
		slices.ContainsFunc(s.h.losses, func(l loss) bool { return l.ongoing || !l.at.Before(t) || !l.until.Before(t) && !l.until.IsZero() })
}

// mayHaveLostLog reports whether a 410 has a cause: logs are trimmed, a member may have lost data, or a
// member is leaving or has been removed. With fewer owners, a cursor may no longer do without a member that was unreachable
// when the cursor was created.
func (s *mirrors) mayHaveLostLog() bool {
	if s.retention == shortRetention || s.hasLossSince(time.Time{}) || s.c.hasStoppedUnsynced.Load() {
		return true
	}
	isGoing := func(m ring.Member) bool {
		return m.Dead || m.Status == ring.StatusLeaving || m.Status == ring.StatusLeft
	}
	for i := range s.c.machines {
		if r := s.c.ringOf(i); r != nil && (len(r.Document().Removed) > 0 || slices.ContainsFunc(r.Members(), isGoing)) {
			return true
		}
	}
	return false
}
