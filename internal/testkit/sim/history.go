package sim

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// write is one write or delete in the history, including all its retries.
type write struct {
	id          vclock.RequestID
	key         ring.Key
	replaces    map[vclock.RequestID]bool // the writes that the client had read, and whose context it sent
	start       time.Time
	acked       time.Time // zero if the write failed or its outcome is unknown
	receipt     quorum.Receipt
	guarantee   ownerGuarantee // applies to reads on another ring version; nil means no guarantee
	asked       *zoneQuorum    // the quorum of the acknowledged attempt in a zone or replication history, and otherwise nil
	description string         // for failure messages
	attempts    []attempt      // the attempts up to the acknowledgement
	resentAt    time.Time      // the last resend after the acknowledgement, or zero
	deleted     bool
	ttl         time.Duration // 0 if the value never expires
	terms       []int64       // the value's terms in the secondary indexes
	isMajority  bool          // the write waits for a majority of its replicas, which may be fallback nodes
	dropStart   time.Time     // when a drop of the key began, or zero

	// deletesAll is set for a delete without a context, which replaces all values that its
	// coordinator reads. The following two fields apply only to such deletes.
	deletesAll    bool
	minOwnersRead int                       // the minimum number of owners that the coordinator reads
	mayReplace    map[vclock.RequestID]bool // writes that it may also have replaced; see resolveDeletes
}

// attempt records to which node a write was sent, and when.
type attempt struct {
	node string
	at   time.Time
}

// mustBeVisibleTo reports whether w was acknowledged before r started, and the owners in their two
// quorums must overlap. If the ring changed in between, the write's receipt says nothing about the
// new owners, so only the guarantee of the requested quorum counts.
func (w *write) mustBeVisibleTo(r *read) bool {
	if w.acked.IsZero() || !w.acked.Before(r.start) {
		return false
	}
	if w.asked != nil && w.asked.rings != nil {
		return w.asked.rings.mustSee(w, r)
	}
	if w.asked != nil {
		return w.asked.overlaps(r.asked)
	}
	owners := w.receipt.Primaries
	if w.receipt.Ring != r.receipt.Ring {
		if w.guarantee == nil {
			return false
		}
		owners = w.guarantee(r.receipt.N)
	}
	return owners+r.receipt.Primaries > r.receipt.N
}

// read is one successful response that returned an object.
type read struct {
	key         ring.Key
	found       map[vclock.RequestID]bool
	start, end  time.Time
	receipt     quorum.Receipt
	repaired    bool // the read repaired all replicas in its quorum before it responded
	guarantee   ownerGuarantee
	asked       *zoneQuorum // nil outside zone and replication histories
	description string
}

// asWrite returns the write that is equivalent to a repairing read, because such a read has stored
// its result on all replicas in its quorum.
func (r *read) asWrite() *write {
	receipt := r.receipt
	receipt.Durable = receipt.Primaries
	return &write{key: r.key, start: r.start, acked: r.end, receipt: receipt, guarantee: r.guarantee, asked: r.asked}
}

// loss records that a node lost stored data.
type loss struct {
	at          time.Time
	until       time.Time // the end of the loss, if it was ongoing
	convergedAt time.Time // the last convergence before the loss, or zero
	othersUp    bool      // all other nodes were up until this node had recovered
	noticed     bool      // the node is dead or can detect the loss, which is not so for an old snapshot

	// ongoing is set for a force-removed node or a clone that is still running. The writes that it
	// accepts may be lost until the cluster converges.
	ongoing  bool
	unsynced bool // only unsynced writes were lost, which durability=os acknowledges
}

// lastLoss returns the end of the latest data loss, or the zero time.
func (h *History) lastLoss() (last time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.losses {
		last = slices.MaxFunc([]time.Time{last, l.at, l.until}, time.Time.Compare)
	}
	return last
}

type dotKey struct {
	key ring.Key
	dot vclock.Dot
}

// History records the requests and responses of all clients, and the injected data losses, for
// Check. It is safe for concurrent use.
type History struct {
	finalOnly      bool // the reads of typed keys need not see earlier writes, as in a recovery history
	lastWriteWins  bool // the clients' bucket keeps only the newest sibling
	staticOwners   int  // the number of owners of each static key
	reaps          bool
	hadLateClock   atomic.Bool // a clock that was no minority was once behind, so that values have outlived their TTLs
	longTTLExpired atomic.Bool // a clock that was no minority was once far enough ahead to expire longTTL

	mu          sync.Mutex
	writes      map[vclock.RequestID]*write
	reads       []read
	dots        map[dotKey]vclock.RequestID
	violations  []string // found while the clients were running
	losses      []loss
	convergedAt time.Time

	typedKeys        []*typedKey
	currentTypedKeys map[string]*typedKey // the keys that the typed clients are using, by workload
	typedViolations  []string             // found while the clients were running
	staleStores      []time.Time          // when nodes started on old copies of their stores
}

func newHistory(p plan) *History {
	return &History{lastWriteWins: p.lastWriteWins, reaps: p.reaps, staticOwners: min(p.nodes, staticNVal), writes: map[vclock.RequestID]*write{},
		dots: map[dotKey]vclock.RequestID{}, currentTypedKeys: map[string]*typedKey{}}
}

// requestIDs returns the set of the request ids of an object's siblings. A freed value counts as reaped.
func requestIDs(o vclock.Object) map[vclock.RequestID]bool {
	m := map[vclock.RequestID]bool{}
	for i := range o.Siblings {
		if s := &o.Siblings[i]; !isFreed(s) {
			m[s.RequestID] = true
		}
	}
	return m
}

// readResult is the result of a client's last read of a key: the writes that it returned, and the
// context that replaces them. The zero value stands for a missing key.
type readResult struct {
	writes  map[vclock.RequestID]bool
	context vclock.Clock
}

// newReadResult returns the causal context of an object that was read, and the ids under which the
// history knows its siblings.
func newReadResult(key ring.Key, o vclock.Object) readResult {
	return readResult{requestIDs(withHistoryIDs(key, o)), o.Context()}
}

// recordWrite adds a write to the history. It must be called before the write is sent, because
// another client may read the value before the write is acknowledged.
func (h *History) recordWrite(w write) *write {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &w
	h.writes[w.id] = p
	return p
}

// recordAck records that the write has just been acknowledged with the given receipt.
func (h *History) recordAck(w *write, r quorum.Receipt) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.acked, w.receipt = time.Now(), r
}

// countAcknowledged returns the number of acknowledged writes.
func (h *History) countAcknowledged() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.writes {
		if !w.acked.IsZero() {
			n++
		}
	}
	return n
}

// checkDots remembers the dots of an object that a node has returned. It records a violation if a
// dot belongs to two different writes, or if the object has a value that no client wrote.
func (h *History) checkDots(key ring.Key, o vclock.Object) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := o.Conflicts(); n > 0 {
		h.violations = append(h.violations, fmt.Sprintf("key %s: %d siblings share a dot with another", key.Key, n))
	}
	for _, s := range o.Siblings {
		k := dotKey{key, s.Dot}
		if id, ok := h.dots[k]; ok && id != s.RequestID {
			h.violations = append(h.violations,
				fmt.Sprintf("key %s: dot %v was used for two writes, %x and %x", key.Key, s.Dot, id[:4], s.RequestID[:4]))
		}
		h.dots[k] = s.RequestID
		if isFreed(&s) {
			h.checkFreedLocked(key, &s)
		} else if h.writes[s.RequestID] == nil {
			h.violations = append(h.violations, fmt.Sprintf("key %s: value %x was never written", key.Key, s.RequestID))
		}
	}
}

func (h *History) recordRead(r read) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, r)
}

// recordLoss records that a node loses data now. It also stores the time of the last convergence,
// because writes from before that time are safe on other owners. It omits that time for a loss of
// unsynced data, because older writes may still be unsynced.
func (h *History) recordLoss(l loss) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l.at = time.Now()
	if !l.unsynced {
		l.convergedAt = h.convergedAt
	}
	h.losses = append(h.losses, l)
}

// recordConvergence records that all owners now have all writes, which also ends any ongoing loss.
func (h *History) recordConvergence() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.convergedAt = time.Now()
	for i := range h.losses {
		if l := &h.losses[i]; l.ongoing {
			l.ongoing, l.until = false, h.convergedAt
		}
	}
}
