package antientropy

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// maxPartitions is the largest number of partitions of a ring.
const maxPartitions = 1 << 16

// Keeper has the trees of one node and makes its replicas equal to those of the other owners. Make
// it with New, Run it once, Close it. All methods are safe for concurrent use.
type Keeper struct {
	cfg   Config
	log   *slog.Logger
	stats counters

	planned atomic.Pointer[plan]              // for the latest view
	parts   atomic.Pointer[[]part]            // by partition; nil before Load or the first view
	unsure  [maxPartitions / 64]atomic.Uint64 // a bit for each unsure partition
	failing atomic.Bool                       // the store refused the last objects from a peer, and the log says so

	// Each of these holds one token when there may be something to do.
	jobSignal  chan struct{} // for Run: something to exchange
	scanSignal chan struct{} // for buildTrees: something to scan

	scrubs chan func() // buildTrees runs these scans when no other one is wanted

	serving sync.WaitGroup
	telling sync.Mutex // held while Config.UnsureChanged runs; locked before mu

	// A part may be locked while mu is held, never the other way round.
	mu struct {
		sync.Mutex
		closed        bool
		ring          *plan                 // the plan that the parts follow; nil before the first one
		peers         map[string]*peer      // schedule, by member
		sessions      map[string]*session   // exchanges that this node serves, by member
		phantoms      map[phantom]leafSet   // leaves that differed although no key did
		dirty         map[replica]dirtyMark // replicas that differ, as one side lacks a write
		verified      map[replica]verified  // the last exchange with each replica
		unsureChanged bool                  // the unsure partitions have changed since UnsureChanged was called

		// seq counts exchanges, marks and changes of the members. It tells whether an exchange began
		// after one of the others, and so proves something about it.
		// Example: an exchange with n2 begins at 7. At 8 a partition is marked dirty at n2. The
		// exchange may have compared that partition before, so its end clears no mark of 8.
		seq            uint64
		unsureSince    map[uint16]uint64 // unsure partitions: seq when they were last marked
		allUnsureSince uint64            // seq when all partitions were last marked unsure
		copied         copied            // what this node has to get while owners change
		alive          map[string]uint64 // the lives of the other members that are alive
		membersChanged uint64            // seq when alive last changed
	}
}

// A replica is one partition at one other member.
type replica struct {
	member    string
	partition uint16
}

// verified says when two replicas were last found or made equal.
type verified struct {
	at       time.Time // zero if never
	begun    uint64    // seq at the begin of the exchange that found it
	received uint64    // seq at the begin of the last exchange that brought here all that the member has
}

// New returns a keeper that does nothing yet but accept updates and marks.
func New(cfg Config) (*Keeper, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// Updates and marks may come before Run, as soon as the store is open.
	k := &Keeper{
		cfg: cfg, log: cfg.Logger,
		jobSignal: make(chan struct{}, 1), scanSignal: make(chan struct{}, 1), scrubs: make(chan func()),
	}
	k.mu.unsureSince = make(map[uint16]uint64)
	k.mu.dirty = make(map[replica]dirtyMark)
	k.mu.verified = make(map[replica]verified)
	k.mu.peers = make(map[string]*peer)
	k.mu.sessions = make(map[string]*session)
	k.mu.phantoms = make(map[phantom]leafSet)
	return k, nil
}

// errClosed is the answer to everything after Close.
var errClosed = errors.New("antientropy: closed")

// Close refuses further messages and waits for those being served; each ends within seconds.
// Updates and Save are not affected, so it may come before the store's Close. It always returns
// nil and may be called again. Run ends with its context, not with Close.
//
// The store is closed after this: nobody must ask it for pages then.
func (k *Keeper) Close() error {
	k.mu.Lock()
	k.mu.closed = true
	k.mu.Unlock()
	k.serving.Wait()
	return nil
}

// Update tells the keeper that a commit changed the digest of an own record; 0 is a missing object.
// lost says that the record was corrupt before, so that before is unknown. The store calls Update
// for each changed record, in the order of the commits. It neither blocks nor allocates (except for
// the first key of a branch).
func (k *Keeper) Update(partition uint16, name string, before, after uint64, lost bool) {
	p := k.part(partition)
	if p == nil {
		// There is no ring yet. Once there is one, all partitions are scanned.
		return
	}
	if p.update(commit{name, k.cfg.N(name), before, after, lost}) {
		// The trees are of no use any more, or miss one record. The partition is scanned again.
		if lost {
			k.stats.lost.Add(1)
		} else {
			k.stats.drift.Add(1)
		}
		wake(k.scanSignal)
	}
}

// Rebuild scans all partitions again, one after the other, while the old trees still answer. It is
// called when the n_val of a bucket has changed.
func (k *Keeper) Rebuild() {
	if parts := k.parts.Load(); parts != nil {
		for i := range *parts {
			(*parts)[i].requestScan()
		}
	}
	wake(k.scanSignal)
}

// wake puts a token into c, unless there is one.
//
// One token is enough: whoever takes it looks at all there is to do, and not at one thing.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// part returns a partition of this node, nil if there is none of that number or no ring yet.
func (k *Keeper) part(partition uint16) *part {
	parts := k.parts.Load()
	if parts == nil || int(partition) >= len(*parts) {
		return nil
	}
	return &(*parts)[partition]
}

// currentPlan returns the plan for the present view. It is nil before the ring is known, and while
// this node is no member of it.
func (k *Keeper) currentPlan() *plan {
	old := k.planned.Load()
	v := k.cfg.View()
	// A view is immutable, so the same view has the same plan. This is the way of nearly every
	// call.
	if old != nil && old.view == v {
		return old
	}
	p := newPlan(v, old)
	if p != nil {
		// Two callers may store plans of different views. The next call corrects an older one.
		k.planned.Store(p)
	}
	return p
}

// ownedOrNone returns the partitions of the plan, none if it is nil.
func (p *plan) ownedOrNone() []uint16 {
	if p == nil {
		return nil
	}
	return p.owned
}

// followRing adapts the parts to the present ring. It returns the present plan, which may be nil.
//
// The parts stay as long as the process: a partition that this node no longer owns still has a tree,
// which counts its strays.
func (k *Keeper) followRing() *plan {
	p := k.currentPlan()
	if p == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch old := k.mu.ring; {
	case old == nil:
	// Which replicas there are depends only on the ring and on the highest n_val.
	case old.view.Ring == p.view.Ring && old.top == p.top:
		return p
	// Another goroutine has followed a later ring while this one waited for the lock.
	case old.view.Ring.Version() > p.view.Ring.Version():
		return old
	}
	k.mu.ring = p
	// The parts may have come from Load, before the ring was known.
	parts := k.parts.Load()
	if q := p.view.Ring.Partitions(); parts == nil || len(*parts) != q {
		// A ring never changes its number of partitions, so the loaded trees are of another cluster.
		made := make([]part, q)
		parts = &made
		k.parts.Store(parts)
	}
	for i := range *parts {
		// Trees that were loaded, or are being built, stay.
		(*parts)[i].requestFirstScan()
	}
	k.forgetLocked(p)
	k.beginCopyLocked(p)
	wake(k.scanSignal)
	return p
}

// forgetLocked drops what is known of replicas and members that the ring no longer has.
func (k *Keeper) forgetLocked(p *plan) {
	// Marks of dirty partitions are not looked at here. marksFor drops those that no longer fit.
	known := make(map[replica]bool)
	for member, pairs := range p.shared {
		for _, q := range pairs {
			known[replica{member, q.partition}] = true
		}
	}
	for at := range k.mu.verified {
		if !known[at] {
			delete(k.mu.verified, at)
		}
	}
	// Replicas of a pair that no longer exists would stay in these maps for ever.
	for ph := range k.mu.phantoms {
		if !known[ph.replica] {
			delete(k.mu.phantoms, ph)
		}
	}
	for member, s := range k.mu.peers {
		// runJob still writes to an active peer.
		if _, ok := p.view.Ring.Index(member); !ok && !s.active {
			delete(k.mu.peers, member)
		}
	}
}
