package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/scan"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// IndexStats counts the queries of secondary indexes. Each page is one query.
type IndexStats struct {
	Succeeded, Failed int // while the clients were running
	WithGaps          int // successful queries that reported gaps
	Undeclared        int // queries that were refused because the index was not declared
	Required          int // terms that the successful queries were required to return
	Converged         int // complete results that were compared with quorum reads
	Declarations      int // indexes that were declared or dropped while the clients were running
}

func (s *IndexStats) add(p IndexStats) {
	s.Succeeded += p.Succeeded
	s.WithGaps += p.WithGaps
	s.Failed += p.Failed
	s.Undeclared += p.Undeclared
	s.Required += p.Required
	s.Converged += p.Converged
	s.Declarations += p.Declarations
}

func (s IndexStats) String() string {
	return fmt.Sprintf("%d index queries with %d required terms (%d with gaps, %d more failed, %d undeclared, %d after convergence; %d declarations and drops)",
		s.Succeeded, s.Required, s.WithGaps, s.Failed, s.Undeclared, s.Converged, s.Declarations)
}

// maxQueryPages limits how often a client continues a query during the faults.
const maxQueryPages = 4

// indexClient queries secondary indexes through random nodes, and declares and drops indexes. It
// does nothing if the plan has no indexes.
type indexClient struct {
	c       *Cluster
	rng     *rand.Rand
	log     func(format string, args ...any)
	buckets []string
	// changePercent is the share of the steps that declare or drop an index.
	changePercent int
	declared      map[string]bool // by bucket, as far as the client knows
	pages         []*rangeRead    // successful queries that have not been checked against the history yet
	local         int             // successful queries of a single zone during the faults
	stats         IndexStats
}

func newIndexClient(c *Cluster, log func(format string, args ...any), buckets ...string) *indexClient {
	rng := rand.New(rand.NewPCG(c.plan.seed, 60))
	return &indexClient{c: c, rng: rng, log: log, buckets: buckets, changePercent: []int{0, 8, 20}[rng.IntN(3)], declared: map[string]bool{}}
}

// declareAtStart declares the indexes, except for some that the client will declare during the faults.
// It returns false if it has failed the test.
func (s *indexClient) declareAtStart() bool {
	for _, bucket := range s.buckets {
		if s.c.plan.indexes && (s.changePercent == 0 || s.rng.IntN(2) == 0) &&
			!s.c.waitFor("the declaration of an index in "+bucket, func() bool { return s.declare(0, bucket, true) == nil }) {
			return false
		}
	}
	return true
}

// declare declares or drops the index of declaredField through the given machine.
func (s *indexClient) declare(via int, bucket string, declared bool) error {
	declarations := map[string]any{string(declaredField): nil}
	if declared {
		declarations[string(declaredField)] = "/n"
	}
	err := s.c.setProps(via, bucket, map[string]any{"indexes": declarations})
	if err == nil {
		s.declared[bucket] = declared
	}
	return err
}

// run sends requests until the deadline.
func (s *indexClient) run(until time.Time) {
	for s.c.plan.indexes && time.Now().Before(until) {
		time.Sleep(time.Duration(s.rng.IntN(3*s.c.plan.maxThinkMillis)) * time.Millisecond)
		s.step()
	}
}

// step runs one query with its continuations, or changes a declaration. An index is mostly declared.
func (s *indexClient) step() {
	bucket := s.buckets[s.rng.IntN(len(s.buckets))]
	if s.rng.IntN(100) < s.changePercent && (!s.declared[bucket] || s.rng.IntN(3) == 0) {
		via, declared := s.randomMachine(), !s.declared[bucket]
		err := s.declare(via, bucket, declared)
		if s.log("set the index of %s to declared=%v through %s: %v", bucket, declared, s.c.machines[via].name, err); err == nil {
			s.stats.Declarations++
		}
		return
	}
	p := s.randomQuery(bucket, []indexField{headerField, declaredField}[s.rng.IntN(2)])
	for range maxQueryPages {
		p.isPartial = (s.stats.Succeeded+s.stats.Failed)%2 == 1
		if err := s.send(s.randomMachine(), p); errors.Is(err, index.ErrUndeclared) {
			s.stats.Undeclared++
			return
		} else if err != nil {
			s.stats.Failed++
			return
		}
		s.stats.Succeeded++
		if p.zone != "" {
			s.local++
		}
		if len(p.gaps) > 0 {
			s.stats.WithGaps++
		}
		if s.pages = append(s.pages, p); !p.isFull() {
			return
		}
		p = p.next()
	}
}

func (s *indexClient) randomMachine() int {
	active := s.c.activeMachines()
	return active[s.rng.IntN(len(active))]
}

// randomQuery returns a query for all terms, for one shared term or for a random range.
func (s *indexClient) randomQuery(bucket string, field indexField) *rangeRead {
	p := newIndexQuery(bucket, field)
	p.values = s.rng.IntN(2) == 0
	switch s.rng.IntN(6) {
	case 0:
		p.low = s.rng.Int64N(3) - 1
		p.high = p.low
	case 1:
		p.low, p.high = 1-s.rng.Int64N(maxTerm), 1+s.rng.Int64N(maxTerm)
	}
	if s.rng.IntN(3) == 0 {
		p.limit = 1 + s.rng.IntN(8)
	}
	return p
}

var errNodeStopped = errors.New("sim: the node is down, or has stopped during the request")

// send runs a query through the given machine, and stores the result in p. It fails the test if the
// hits are out of order, or for an error that the injected faults cannot explain.
func (s *indexClient) send(via int, p *rangeRead) error {
	m := s.c.machines[via]
	m.disk.freeze.waitForThaw()
	n, incarnation := s.c.runningNode(via)
	if n == nil {
		return errNodeStopped
	}
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	p.via, p.start, p.hits = m.name, time.Now(), nil
	q, before := p.query(), n.View()
	if p.isPartial {
		q.Gaps = coverage.Gaps{}
	}
	zone, err := s.c.chooseScanZone(n, p.bucket, s.rng)
	if p.zone, q.Zone = zone, zone; err != nil {
		return err
	}
	err = n.Indexes().Query(ctx, q, func(hits []index.Hit) error {
		for _, hit := range hits {
			term, err := p.field.parse(hit.Term)
			if err != nil {
				return err
			}
			p.hits = append(p.hits, rangeHit{termKey{term, hit.Key}, hit.Position, requestIDs(hit.Object)})
		}
		return nil
	})
	p.end = time.Now()
	if p.lastRing = s.c.observeRings().Version(); before != nil {
		p.firstRing = before.Ring.Version()
	}
	p.gaps = q.Gaps.Partitions()
	if _, current := s.c.runningNode(via); current != incarnation {
		return errNodeStopped
	}
	_, isIncomplete := errors.AsType[*index.IncompleteError](err)
	if err != nil && !isIncomplete && !isZoneUnavailable(err) &&
		!slices.ContainsFunc([]error{context.DeadlineExceeded, scan.ErrNoRing, scan.ErrClosed, index.ErrUndeclared},
			func(expected error) bool { return errors.Is(err, expected) }) {
		s.c.t.Errorf("%v: %v", p, err)
	}
	if violation := p.checkOrder(); violation != "" {
		s.c.t.Errorf("%v: %s", p, violation)
	}
	return err
}

// checkHistory returns the violations of the queries since its last call; see History.checkRangeReads.
func (s *indexClient) checkHistory(h *History) []string {
	violations, required := h.checkRangeReads(s.pages, s.c.observeRings().Partition)
	s.pages, s.stats.Required = nil, s.stats.Required+required
	return violations
}

// checkConverged verifies that a query of each field succeeds through every node, and equals a filter
// over quorum reads. keys must include all keys of the client's buckets. The clients must have stopped.
func (s *indexClient) checkConverged(keys []ring.Key) {
	if !s.c.plan.indexes {
		return
	}
	objects, ok := s.c.readWithQuorums(keys)
	for _, bucket := range s.buckets {
		for _, field := range []indexField{headerField, declaredField} {
			want := filterTerms(objects, bucket, field, s.c.plan.lastWriteWins)
			for _, via := range s.c.activeMachines() {
				p := newIndexQuery(bucket, field)
				p.values = s.rng.IntN(4) == 0
				p.limit = []int{0, 0, 0, 1 + len(want)/2}[s.rng.IntN(4)]
				ok = ok && s.compareWith(want, via, p)
			}
		}
	}
}

// compareWith reads all pages of a query through one machine, and reports whether the hits are the
// wanted ones. If they are not, it fails the test.
func (s *indexClient) compareWith(want []rangeHit, via int, p *rangeRead) bool {
	var got []rangeHit
	for more := true; more; {
		// Retry, because an index may have to be declared and built, and stale gossip may mark a member as down.
		if !s.c.retry("a query to succeed after convergence", func() error {
			err := s.send(via, p)
			if errors.Is(err, index.ErrUndeclared) {
				err = errors.Join(err, s.declare(via, p.bucket, true))
			}
			return err
		}) {
			s.c.t.Errorf("%v has failed", p)
			return false
		}
		if got, more = append(got, p.hits...), p.isFull(); more {
			p = p.next()
		}
	}
	s.stats.Converged++
	isEqual := slices.EqualFunc(got, want, func(a, b rangeHit) bool {
		return a.termKey == b.termKey && (!p.values || containsAll(a.writes, b.writes))
	})
	if !isEqual {
		s.c.t.Errorf("after convergence, %v differs from a filter over quorum reads:\n got %v\nwant %v", p, got, want)
	}
	return isEqual
}

func containsAll(set, subset map[vclock.RequestID]bool) bool {
	for id := range subset {
		if !set[id] {
			return false
		}
	}
	return true
}

// filterTerms returns the sorted hits that a query for all terms must have. The writes of each hit are
// the values that a read of its key shows.
func filterTerms(objects map[ring.Key]vclock.Object, bucket string, field indexField, lastWriteWins bool) (hits []rangeHit) {
	for key, o := range objects {
		if key.Bucket != bucket {
			continue
		}
		shown := vclock.Object{Siblings: shownValues(o, lastWriteWins)}
		for _, s := range shown.Siblings {
			for _, term := range field.termsOf(s) {
				hits = append(hits, rangeHit{termKey: termKey{term, key.Key}, writes: requestIDs(shown)})
			}
		}
	}
	slices.SortFunc(hits, func(a, b rangeHit) int { return a.compare(b.termKey) })
	return slices.CompactFunc(hits, func(a, b rangeHit) bool { return a.termKey == b.termKey })
}

// shownValues returns the siblings whose values a read of the object returns now.
func shownValues(o vclock.Object, lastWriteWins bool) []vclock.Sibling {
	o = o.At(time.Now())
	shown := slices.Clone(o.Shown())
	if winner, ok := o.Winner(); ok && lastWriteWins {
		shown = []vclock.Sibling{winner}
	}
	return slices.DeleteFunc(shown, func(s vclock.Sibling) bool { return s.Deleted })
}

// readWithQuorums reads each key from a majority of its owners. All faults must be healed. ok is false
// if it has failed the test.
func (c *Cluster) readWithQuorums(keys []ring.Key) (objects map[ring.Key]vclock.Object, ok bool) {
	objects = map[ring.Key]vclock.Object{}
	for _, key := range keys {
		if !c.waitFor("a quorum read of "+key.Key, func() bool {
			objects[key], ok = c.readFromMajority(c.activeMachines()[0], key, "")
			return ok
		}) {
			return nil, false
		}
	}
	return objects, true
}

// readFromMajority reads a key from a majority of its owners through the given machine, and reports
// whether the read has succeeded. zone is that machine's zone, or "" for the owners in all zones.
func (c *Cluster) readFromMajority(via int, key ring.Key, zone string) (o vclock.Object, ok bool) {
	options := quorum.Options{N: c.plan.nValOf(key), R: quorum.LevelQuorum, PR: quorum.LevelQuorum, NotFoundOK: true, Timeout: time.Second}
	options.Timeout += c.travelTime()
	if zone == "" && c.countsPerZone() {
		options.R = quorum.LevelEachQuorum
	}
	got, ok := c.get(via, key, options)
	return got.Object, ok
}
