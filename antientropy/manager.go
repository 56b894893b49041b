package antientropy

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
)

// maxPartitions is the largest number of partitions that a ring can have.
const maxPartitions = 1 << 16

// Manager maintains the Merkle trees of one node, and keeps the node's replicas in sync with those
// of the other owners. Create it with [New], call Run once, and then call Close. All methods are
// safe for concurrent use.
type Manager struct {
	cfg   Config
	log   *slog.Logger
	stats counters

	cachedPlacement atomic.Pointer[placement]         // the placement of the latest view
	partitions      atomic.Pointer[[]partitionState]  // indexed by partition; nil before Load or the first view
	recovering      [maxPartitions / 64]atomic.Uint64 // one bit per partition
	lost            [maxPartitions / 64]atomic.Uint64 // the subset of recovering that may have lost data
	mergesFailing   atomic.Bool                       // the store refused the last batch, which has been logged

	// Each signal holds one token when there may be work to do.
	jobSignal  chan struct{} // wakes Run
	scanSignal chan struct{} // wakes buildTrees

	scrubScans chan func() // scans of the scrubber, which buildTrees runs when it is idle

	serving  sync.WaitGroup
	notifyMu sync.Mutex // held while Config.UnsureChanged runs; locked before mu

	// A partitionState may be locked while mu is held, but not the other way round.
	mu struct {
		sync.Mutex
		closed            bool
		applied           *placement                 // the placement that syncWithRing last applied, or nil
		peers             map[string]*peerState      // the scheduler's state, by member
		inbound           map[string]*inboundSession // the sessions that this node serves, by member
		falseMismatches   map[falseMismatch]leafSet  // leaves that differed although all keys matched
		dirty             map[replicaID]dirtyMark    // replicas that need repair
		verified          map[replicaID]verification // what sessions have proved about each replica
		recoveringChanged bool                       // the recovering set has changed since the last Config.UnsureChanged

		// seq is a logical clock that orders the starts of sessions, marks and liveness changes. A
		// session proves something only about events with a lower seq. For example, a session with
		// n2 starts at 7, and a partition on n2 is marked dirty at 8. The session may already have
		// compared that partition, so it does not clear the mark.
		seq              uint64
		recoveringSeq    map[uint16]uint64 // seq when each recovering partition was last marked
		allRecoveringSeq uint64            // seq of the last MarkAllRecovering
		copyState        copyState         // the progress of copying in a membership change
		floors           floorState        // the progress of raising floors
		incarnations     map[string]uint64 // of the other members that are up, by UUID
		livenessSeq      uint64            // seq when incarnations last changed
	}
}

// A replicaID identifies another member's replica of a partition.
type replicaID struct {
	member    string
	partition uint16
}

// A verification records what sessions have proved about another member's replica.
type verification struct {
	at          time.Time // when the replicas were last found or made equal; zero if never
	startedAt   time.Time // when the session that proved this started
	equalSeq    uint64    // startSeq of the session that proved this
	receivedSeq uint64    // startSeq of the last session that received all of the member's objects
}

// New returns a Manager. It accepts updates and marks immediately, but does no work until Run is
// called.
func New(cfg Config) (*Manager, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	m := &Manager{
		cfg: cfg, log: cfg.Logger,
		jobSignal: make(chan struct{}, 1), scanSignal: make(chan struct{}, 1), scrubScans: make(chan func()),
	}
	m.mu.recoveringSeq = make(map[uint16]uint64)
	m.mu.floors.raised = make(map[uint16]floorScope)
	m.mu.dirty = make(map[replicaID]dirtyMark)
	m.mu.verified = make(map[replicaID]verification)
	m.mu.peers = make(map[string]*peerState)
	m.mu.inbound = make(map[string]*inboundSession)
	m.mu.falseMismatches = make(map[falseMismatch]leafSet)
	return m, nil
}

// errClosed is returned for every request after Close.
var errClosed = errors.New("antientropy: closed")

// Close rejects further requests and waits for those in flight, which takes a few seconds at most.
// Call it before closing the store, so that no request reads from a closed store. Update and Save
// still work afterwards, and Run stops only when its context is done. Close always returns nil, and
// may be called more than once.
func (m *Manager) Close() error {
	m.mu.Lock()
	m.mu.closed = true
	m.mu.Unlock()
	m.serving.Wait()
	return nil
}

// Update applies a committed change of a local record to the Merkle trees. before and after are the
// digests of the object, or 0 if it is missing. wasCorrupt means that the previous record was
// corrupt, so that before is unknown. If the change shows that the trees are wrong, Update discards
// them and schedules a scan.
//
// The store must call Update for every changed record, in commit order. Update does not block, and
// allocates only for the first key of a branch.
func (m *Manager) Update(partition uint16, name string, before, after uint64, wasCorrupt bool) {
	p := m.localPartition(partition)
	if p == nil {
		// There is no ring yet. All partitions are scanned when it arrives.
		return
	}
	if p.applyCommit(commit{name, m.cfg.N(name), before, after, wasCorrupt}) {
		// The trees are invalid, so the partition must be scanned again.
		if wasCorrupt {
			m.stats.lost.Add(1)
		} else {
			m.stats.drift.Add(1)
		}
		concurrent.Wake(m.scanSignal)
	}
}

// Rebuild schedules a scan of all partitions. The current trees stay in use until they are
// replaced. Call it when the n_val of a bucket has changed.
func (m *Manager) Rebuild() {
	if states := m.partitions.Load(); states != nil {
		for i := range *states {
			(*states)[i].requestScan()
		}
	}
	concurrent.Wake(m.scanSignal)
}

// localPartition returns the state of a partition, or nil if there is no such partition or no ring
// yet.
func (m *Manager) localPartition(partition uint16) *partitionState {
	states := m.partitions.Load()
	if states == nil || int(partition) >= len(*states) {
		return nil
	}
	return &(*states)[partition]
}

// currentPlacement returns the placement for the current view. It returns nil before the ring is
// known, and while this node is not a member.
func (m *Manager) currentPlacement() *placement {
	old := m.cachedPlacement.Load()
	v := m.cfg.View()
	// This is the common case. Views are immutable, so the same view has the same placement.
	if old != nil && old.view == v {
		return old
	}
	p := newPlacement(v, old)
	if p != nil {
		// Concurrent callers may store the placements of different views. The next call replaces an
		// outdated one.
		m.cachedPlacement.Store(p)
	}
	return p
}

// ownedPartitions returns the partitions that this node owns. p may be nil.
func (p *placement) ownedPartitions() []uint16 {
	if p == nil {
		return nil
	}
	return p.owned
}

// syncWithRing adapts the Manager's state to the current ring if that has changed, and returns the
// current placement, which may be nil. For a new ring, it requests scans of the partitions without
// trees, forgets replicas that are no longer shared, and starts copying the partitions that this
// node gains.
//
// A partition keeps its trees even when this node no longer owns it, because the trees count its
// misplaced records.
func (m *Manager) syncWithRing() *placement {
	p := m.currentPlacement()
	if p == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch old := m.mu.applied; {
	case old == nil:
	// The set of replicas depends only on the ring and the n_vals with the most owners.
	case old.view.Ring == p.view.Ring && old.widest == p.widest:
		return p
	// Another goroutine has applied a newer ring while this one waited for the lock.
	case old.view.Ring.Version() > p.view.Ring.Version():
		return old
	}
	m.mu.applied = p
	// Load may have created the partitions before the ring was known.
	states := m.partitions.Load()
	if count := p.view.Ring.Partitions(); states == nil || len(*states) != count {
		// A ring never changes its number of partitions, so any loaded trees belong to another
		// cluster.
		fresh := make([]partitionState, count)
		states = &fresh
		m.partitions.Store(states)
	}
	for i := range *states {
		(*states)[i].requestFirstScan()
	}
	m.pruneLocked(p)
	m.startCopyLocked(p)
	concurrent.Wake(m.scanSignal)
	return p
}

// pruneLocked deletes the state of replicas and members that are not part of the placement.
func (m *Manager) pruneLocked(p *placement) {
	// Obsolete dirty marks are deleted by marksToForward instead.
	shared := make(map[replicaID]bool)
	for member, pairs := range p.shared {
		for _, id := range pairs {
			shared[replicaID{member, id.partition}] = true
		}
	}
	for key := range m.mu.verified {
		if !shared[key] {
			delete(m.mu.verified, key)
		}
	}
	for mismatch := range m.mu.falseMismatches {
		if !shared[mismatch.replicaID] {
			delete(m.mu.falseMismatches, mismatch)
		}
	}
	for member, state := range m.mu.peers {
		// runJob still updates the state of an active peer.
		if _, ok := p.view.Ring.Index(member); !ok && !state.active {
			delete(m.mu.peers, member)
		}
	}
}
