package antientropy

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
)

// maxPartitions is the largest number of partitions that a ring can have.
const maxPartitions = 1 << 16

// Manager maintains the Merkle trees of one node, and keeps the node's replicas in sync with those
// of the other owners. Create it with [New], call Run once, and then call Close. All methods are
// safe for concurrent use.
type Manager struct {
	// A part refers only to parts above it, except that the trees reach recovery through callbacks.
	*environment
	trees      treeSet
	ledger     ledger
	recovery   recovery
	rebalancer rebalancer
	floors     floorRaiser
	scheduler  scheduler
	inbound    inboundSessions

	mergesFailing atomic.Bool // the store refused the last batch, which has been logged
	applied       *placement  // the placement that syncWithRing last applied, or nil; guarded by stateMu
}

// environment is what the parts of a Manager have in common.
type environment struct {
	cfg             Config
	log             *slog.Logger
	stats           counters
	cachedPlacement atomic.Pointer[placement] // the placement of the latest view
	jobSignal       chan struct{}             // wakes Run; holds one token when there may be work to do

	// stateMu guards the state of recovery, rebalancing, floors and scheduling, which read each
	// other. Their marks and the start of a session take their ledger.seq under this lock. The ledger
	// or a partitionState may be locked while stateMu is held, but not the other way round.
	stateMu sync.Mutex
}

// New returns a Manager. It accepts updates and marks immediately, but does no work until Run is
// called.
func New(cfg Config) (*Manager, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	env := &environment{cfg: cfg, log: cfg.Logger, jobSignal: make(chan struct{}, 1)}
	m := &Manager{environment: env}
	m.trees = treeSet{
		environment: env, onCorrupt: m.recovery.setLost, isRecovering: m.IsRecovering,
		scanSignal: make(chan struct{}, 1), scrubScans: make(chan func()),
	}
	m.ledger = ledger{dirty: map[replicaID]dirtyMark{}, verified: map[replicaID]verification{}, falseMismatches: map[falseMismatch]leafSet{}}
	m.recovery = recovery{environment: env, ledger: &m.ledger, recoveringSeq: map[uint16]uint64{}, raised: map[uint16]floorScope{}}
	m.rebalancer = rebalancer{environment: env, trees: &m.trees, ledger: &m.ledger, recovery: &m.recovery}
	m.floors = floorRaiser{environment: env, ledger: &m.ledger, recovery: &m.recovery, rebalancer: &m.rebalancer}
	m.scheduler = scheduler{
		environment: env, trees: &m.trees, ledger: &m.ledger, recovery: &m.recovery, rebalancer: &m.rebalancer, peers: map[string]*peerState{},
	}
	m.inbound = inboundSessions{limit: cfg.MaxExchanges, sessions: map[string]*inboundSession{}}
	return m, nil
}

// errClosed is returned for every request after Close.
var errClosed = errors.New("antientropy: closed")

// Close rejects further requests and waits for those in flight, which takes a few seconds at most.
// Call it before closing the store, so that no request reads from a closed store. Update and Save
// still work afterwards, and Run stops only when its context is done. Close always returns nil, and
// may be called more than once.
func (m *Manager) Close() error {
	m.inbound.close()
	return nil
}

// Update applies a committed change of a local record to the Merkle trees. before and after are the
// digests of the object, or 0 if it is missing. wasCorrupt means that the previous record was
// corrupt, so that before is unknown. If the change shows that the trees are wrong, Update discards
// them and schedules a scan.
//
// The store must call Update for every changed record, in commit order. Update does not block, and
// allocates only for the first key of a branch, and when the history of a partition doubles.
func (m *Manager) Update(partition uint16, name string, before, after uint64, wasCorrupt bool) {
	p := m.trees.localPartition(partition)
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
		concurrent.Wake(m.trees.scanSignal)
	}
}

// Rebuild schedules a scan of all partitions. The current trees stay in use until they are
// replaced. Call it when the n_val of a bucket has changed.
func (m *Manager) Rebuild() {
	states := m.trees.allPartitions()
	for i := range states {
		states[i].requestScan()
	}
	concurrent.Wake(m.trees.scanSignal)
}

// currentPlacement returns the placement for the current view. It returns nil before the ring is
// known, and while this node is not a member.
func (e *environment) currentPlacement() *placement {
	old := e.cachedPlacement.Load()
	v := e.cfg.View()
	// This is the common case. Views are immutable, so the same view has the same placement.
	if old != nil && old.view == v {
		return old
	}
	p := newPlacement(v, old)
	if p != nil {
		// Concurrent callers may store the placements of different views. The next call replaces an
		// outdated one.
		e.cachedPlacement.Store(p)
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
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	switch old := m.applied; {
	case old == nil:
	// The set of replicas depends only on the ring and the n_vals with the most owners.
	case old.view.Ring == p.view.Ring && old.widest == p.widest:
		return p
	// Another goroutine has applied a newer ring while this one waited for the lock.
	case old.view.Ring.Version() > p.view.Ring.Version():
		return old
	}
	m.applied = p
	m.trees.requestFirstScans(p.view.Ring.Partitions())
	m.trees.divideHistory(p)
	m.ledger.prune(p)
	m.scheduler.prunePeersLocked(p)
	m.rebalancer.startCopyLocked(p)
	concurrent.Wake(m.trees.scanSignal)
	return p
}
