package cas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/sender"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/lag"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Store is the part of [storage.Store] that acts as the acceptor.
type Store interface {
	Vote(storage.Vote)
	Peek(storage.Key) (storage.VoteResult, error)
	PeekCached(storage.Key) (result storage.VoteResult, ok bool, err error)
	Acceptor() register.Acceptor
	RaiseFloor(round uint64) error
}

// Peer is another member. Every remote entry of [quorum.View].Replicas must implement it, as [replica.Remote] does.
type Peer interface {
	quorum.PeerHealth
	Send(replica.Message)
}

// Config holds the dependencies of a [Service]. All fields are required, except for the last four.
type Config struct {
	View  func() *quorum.View // returns nil before the ring is known
	Store Store
	Call  cluster.Call
	Grace *cluster.Grace // held while a state is in memory or in a message
	// Now returns the cluster's time for expiry and for the stamps of requests. The default is time.Now.
	Now func() time.Time
	// MayHaveLostPromises reports whether the store has lost data and has not raised its floor since. The default is false.
	MayHaveLostPromises func() bool
	// Voted is called when a promise or a vote of the local store has become durable. It must not block.
	Voted func()
	// Leases checks the writes that other nodes submit.
	Leases replica.Leases
}

// Service serves the linearizable keys of a node. It is safe for concurrent use, and must be closed.
type Service struct {
	cfg       Config
	open      cluster.InFlight // reads and rounds, by ring version
	latencies latencies
	stats     counters
	hedges    lag.Budget // for the early second attempts of submissions
	// seenRound is the highest promise that has made an owner refuse this node. New rounds start above it, so that a high
	// floor on another owner costs one refusal, and not one for each key.
	seenRound atomic.Uint64

	stop       chan struct{} // closed by Close
	goroutines sync.WaitGroup
	mu         struct {
		sync.Mutex
		closed       bool
		queues       map[string]*queue // by key name; only the keys that have a request
		pending      int               // requests in all queues
		pendingBytes int
		diskReads    int
	}
}

type counters struct{ reads, writes, submittedReads, prepares, proposals, refusedRounds, unknown atomic.Uint64 }

// New returns a Service.
func New(cfg Config) *Service {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.MayHaveLostPromises == nil {
		cfg.MayHaveLostPromises = func() bool { return false }
	}
	s := &Service{cfg: cfg, stop: make(chan struct{})}
	s.mu.queues = map[string]*queue{}
	return s
}

// Request is a client's request for one key.
type Request struct {
	Key        ring.Key
	Kind       register.Kind
	Value      register.Value       // for a put
	Conditions []register.Condition // at most register.MaxConditions; only for writes
	ID         vclock.RequestID     // zero if the client never retries
	Attempt    int                  // 1 for the client's first attempt, and so on; 0 if unknown
	Since      int64                // the result of vclock.RequestID.Since for the id that the client has sent
	Timeout    time.Duration
}

// TransferTime returns the time that a request's timeout must add for a value of the given size. The value travels twice:
// between the node that received the request and the proposer, and between the proposer and the other owners.
func TransferTime(bytes int) time.Duration { return 2 * valuesize.TransferTime(int64(bytes)) }

// Response is the result of a request that has reached a majority.
type Response struct {
	register.Result
	Receipt quorum.Receipt
	Rounds  int // the round trips between the owners that the request has taken

	// MayBeApplied is set with [register.Reused] if another attempt may still take effect. The key does
	// not record that outcome, so it accepts the attempt once it has forgotten the id's first use.
	MayBeApplied bool
}

// ErrNotConsistent means that the ring does not list the key's bucket type as an open consistent type.
var ErrNotConsistent = errors.New("cas: the bucket type is not consistent, or is still being created")

// UnavailableError means that a request has no result, usually because no majority of the owners was reachable.
type UnavailableError struct {
	// MayBeApplied says that the write may have taken effect, or may do so later. Only a retry with the same request id
	// can tell. If MayBeApplied is false, this attempt will never take effect.
	MayBeApplied bool
	Causes       []error // at least one
}

func (e *UnavailableError) Error() string {
	return "cas: the key is unavailable: " + e.Causes[0].Error()
}

func (e *UnavailableError) Unwrap() []error { return e.Causes }

// retryWindow is how long after its first attempt a client is assumed to retry a write. If a key has forgotten requests
// that are more recent than that, it cannot rule out that the first attempt was one of them.
const retryWindow = time.Minute

// isCertainRetry reports whether the client has sent the write before. The first attempt with a timed id always has a number.
func (r *Request) isCertainRetry() bool {
	kind := attempt.Of(r.Attempt)
	return kind == attempt.CertainRetry || kind == attempt.PossibleRetry && r.Since != 0
}

// earliestStamp returns the earliest stamp that another attempt of a retry may have. A timed id can only widen the
// retryWindow, so that a prompt retry is safe even if the client's clock is ahead.
func (r *Request) earliestStamp(now time.Time) int64 {
	earliest := max(1, now.Add(-retryWindow).UnixMilli())
	if r.Since == 0 {
		return earliest
	}
	return min(earliest, r.Since)
}

// Do runs a request. Every error is an *UnavailableError.
func (s *Service) Do(ctx context.Context, r Request) (Response, error) {
	start := time.Now()
	if view := s.cfg.View(); view != nil {
		if err := view.Clock.Confirm(); err != nil {
			return Response{}, &UnavailableError{Causes: []error{err}}
		}
	}

	now := s.cfg.Now()
	deadline := start.Add(r.Timeout)

	// The stamp is the time of arrival, because a retry may have overtaken this attempt in the queue.
	if r.ID != (vclock.RequestID{}) {
		waited := sender.DelayOf(ctx).Waited
		start = start.Add(-waited)
		now = now.Add(-waited)
	}

	request := register.Request{Kind: r.Kind, Value: r.Value, Conditions: r.Conditions, ID: r.ID, Stamp: now.UnixMilli()}
	switch {
	case r.Kind == register.Get:
		s.stats.reads.Add(1)
		response, ok, err := s.get(ctx, r.Key, deadline)
		if ok || err != nil {
			return response, err
		}
		s.stats.submittedReads.Add(1)
		return s.submit(ctx, r.Key, request, deadline)
	case r.ID == vclock.RequestID{}:
		request.ID = vclock.NewRequestID()
	case r.isCertainRetry():
		request.MayBeRepeated, request.Since = true, r.earliestStamp(now)
	default:
		request.MayBeRepeated = attempt.Of(r.Attempt) != attempt.First
	}
	s.stats.writes.Add(1)
	response, err := s.submit(ctx, r.Key, request, deadline)
	// A stamp from a clock that was far ahead would make the key reject first attempts until that time. Such an attempt is
	// sent again with a later stamp, unless it has taken so long that the client may have sent a retry.
	if response.MinStamp > now.Add(retryWindow).UnixMilli() && time.Since(start) < s.restampLimit(r.Key) {
		request.Stamp = response.MinStamp
		response, err = s.submit(ctx, r.Key, request, deadline)
	}

	failure, hasFailed := errors.AsType[*UnavailableError](err)
	mayApplyDespiteError := hasFailed && failure.MayBeApplied
	hasUnknownResult := response.Outcome == register.Forgotten || response.MayBeApplied
	if mayApplyDespiteError || hasUnknownResult {
		s.stats.unknown.Add(1)
	}
	return response, err
}

// route holds the owners of a key according to one view of the cluster.
type route struct {
	view   *quorum.View
	key    storage.Key
	owners []int // of both placements, in preference order; shared and read-only
	quorum register.Quorum
	hold   cluster.Hold // set by begin
}

// routeFor returns the route of a key under the current view.
func (s *Service) routeFor(key ring.Key) (*route, error) {
	v := s.cfg.View()
	if v == nil {
		return nil, quorum.ErrNotReady
	}
	t, listed := v.Ring.ConsistentType(key.Type)
	if !listed || !t.Open {
		return nil, ErrNotConsistent
	}
	name := key.Name()
	p := v.Ring.Partition(name)
	rt := &route{view: v, key: storage.Key{Partition: p, Name: name}, owners: v.Ring.Owners(p, t.N)}
	rt.quorum.Current = v.Ring.ReadOwners(p, t.N)
	if other := v.Ring.Also(); other != nil {
		rt.quorum.Other = other.Owners(p, t.N)
	}
	return rt, nil
}

// begin returns the route for a read or a round, which must call end when it has stopped counting votes. Until then, the
// ring cannot change twice, and no tombstone that replaces what it reads can be reaped.
func (s *Service) begin(key ring.Key) (*route, error) {
	for {
		rt, err := s.routeFor(key)
		if err != nil {
			return nil, err
		}
		rt.hold = s.cfg.Grace.Hold()
		if s.open.Begin(rt.view.Ring.Version()); s.cfg.View().Ring == rt.view.Ring { // see cluster.InFlight
			return rt, nil
		}
		s.end(rt)
	}
}

func (s *Service) end(rt *route) {
	s.open.End(rt.view.Ring.Version())
	rt.hold.Release()
}

// Drained reports whether all reads and rounds that started under an older ring have finished. version must be the current
// ring version.
func (s *Service) Drained(version uint64) bool { return s.open.Drained(version) }

func (rt *route) peer(member int) Peer { return rt.view.Replicas[member].(Peer) }

func (rt *route) isForceRemoved(member int) bool { return rt.view.Ring.Members()[member].Dead }

// These are the ranks of an owner's health, from best to worst. Gossip and the circuit breaker may both be wrong.
const (
	healthy = iota
	unresponsive
	down
)

func (rt *route) health(member int) int {
	switch {
	case member == rt.view.Self:
		return healthy
	case !rt.view.Alive[member]:
		return down
	case !rt.peer(member).Answering():
		return unresponsive
	}
	return healthy
}

// isSlow reports whether an otherwise healthy owner has recently been much slower than the other owners.
func (rt *route) isSlow(member int) bool {
	return rt.health(member) == healthy && rt.view.Lag.IsSlowProposer(member, rt.owners)
}

// ownersByHealth returns the owners that are not force-removed, with the healthy owners first and the slow ones among them
// last. rank orders the owners that are equal in both respects, and the preference list breaks the remaining ties.
func (rt *route) ownersByHealth(rank func(member int) int) []int {
	owners := slices.DeleteFunc(slices.Clone(rt.owners), rt.isForceRemoved)
	slowness := func(m int) int {
		if rt.isSlow(m) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(owners, func(a, b int) int {
		return cmp.Or(cmp.Compare(rt.health(a), rt.health(b)), cmp.Compare(slowness(a), slowness(b)), cmp.Compare(rank(a), rank(b)))
	})
	return owners
}

// receipt returns the receipt of a request for which the given number of owners have voted.
func (rt *route) receipt(votes int, durable bool) quorum.Receipt {
	r := quorum.Receipt{Replicas: votes, Primaries: votes, N: len(rt.quorum.Current), Ring: rt.view.Ring.Version()}
	if durable {
		r.Durable = votes
	}
	return r
}

// describe adds the name of a member to its error.
func (rt *route) describe(member int, err error) error {
	return fmt.Errorf("member %s: %w", rt.view.Ring.Members()[member].Name, err)
}

// Stop makes all waiting and future requests fail. It does not wait.
func (s *Service) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.closed {
		s.mu.closed = true
		close(s.stop)
	}
}

func (s *Service) isStopped() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// Close is like Stop, and also waits for the service's goroutines. It may be called more than once.
func (s *Service) Close() {
	s.Stop()
	s.goroutines.Wait()
}

// Metrics returns the counters of the service.
func (s *Service) Metrics() []metric.Sample {
	counter := func(name, help string, n *atomic.Uint64) metric.Sample {
		return metric.Counter("linearizable_"+name+"_total", help, float64(n.Load()))
	}
	return []metric.Sample{
		counter("reads", "Reads of linearizable keys that this node received from clients.", &s.stats.reads),
		counter("writes", "Writes of linearizable keys that this node received from clients.", &s.stats.writes),
		counter("submitted_reads", "Reads that were submitted to a proposer, because the owners differed or the value had expired.", &s.stats.submittedReads),
		counter("unknown_outcomes", "Writes of linearizable keys whose outcome this node reported as unknown.", &s.stats.unknown),
		counter("prepares", "Paxos rounds that this node tried to win.", &s.stats.prepares),
		counter("proposals", "Paxos proposals that this node sent. One proposal can serve many requests.", &s.stats.proposals),
		counter("refusals", "Prepares and proposals of this node that an owner refused because of a later round.", &s.stats.refusedRounds),
	}
}
