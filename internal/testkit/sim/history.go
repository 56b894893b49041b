package sim

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// write is one client write as the clients know it.
type write struct {
	id      vclock.RequestID
	key     ring.Key
	seen    map[vclock.RequestID]bool // the writes whose values its client had read
	start   time.Time
	acked   time.Time // zero: failed, or nobody knows
	receipt quorum.Receipt
	promise assurance // of owners that have it when the members have changed; nil: none
	what    string    // for messages
	tries   []try     // of its client, until it was acknowledged
	again   time.Time // when its client last repeated it after that; zero: never
	deleted bool
	life    time.Duration // of its value; 0: for ever

	// A delete without a context replaces whatever the node finds that does it.
	any    bool
	looked int                       // owners that it asks at least
	maybe  map[vclock.RequestID]bool // what it may have replaced, beside seen: see resolveDeletes
}

// try is one sending of a write.
type try struct {
	node string
	at   time.Time
}

// meets reports whether a read that was answered must know the write: it had been acknowledged
// before, and the owners that the two counted have one in common. While owners change, the next ones have only what the
// levels of the write have promised.
func (w *write) meets(r *read) bool {
	if w.acked.IsZero() || !w.acked.Before(r.start) {
		return false
	}
	owners := w.receipt.Primaries
	if w.receipt.Ring != r.receipt.Ring {
		if w.promise == nil {
			return false
		}
		owners = w.promise(r.receipt.N)
	}
	return owners+r.receipt.Primaries > r.receipt.N
}

// read is one answered read.
type read struct {
	key        ring.Key
	found      map[vclock.RequestID]bool
	start, end time.Time
	receipt    quorum.Receipt
	firm       bool // what it found was brought to all that it counted before it answered
	promise    assurance
	what       string
}

// stored is what a firm read has seen to, as if its client had written it.
func (r *read) stored() *write {
	receipt := r.receipt
	receipt.Durable = receipt.Primaries
	return &write{start: r.start, acked: r.end, receipt: receipt, promise: r.promise}
}

// loss is a moment at which a disk lost what it had stored.
type loss struct {
	at    time.Time
	until time.Time // it was over then, if that took a while
	since time.Time // all had converged then; zero: never before
	calm  bool      // all others were there until the node was whole again

	open     bool // a node was given up that may go on for a while: until all have converged it may lose more
	unsynced bool // only what the node had not synced: its writes are acknowledged before that
}

type dotKey struct {
	key ring.Key
	dot vclock.Dot
}

// History collects what the clients of one run did and saw. It is safe for concurrent use.
type History struct {
	lossy  bool // the last write wins: siblings are dropped, and only they
	owners int  // of each anchor
	reaps  bool
	aged   atomic.Bool // the clocks of all members were far ahead at once

	mu        sync.Mutex
	writes    map[vclock.RequestID]*write
	reads     []read
	dots      map[dotKey]vclock.RequestID
	faults    []string // violations found while it ran
	losses    []loss
	converged time.Time
}

func newHistory(p plan) *History {
	return &History{lossy: p.lossy, reaps: p.reaps, owners: min(p.nodes, anchorCopies), writes: map[vclock.RequestID]*write{},
		dots: map[dotKey]vclock.RequestID{}}
}

func ids(o vclock.Object) map[vclock.RequestID]bool {
	m := map[vclock.RequestID]bool{}
	for i := range o.Siblings {
		m[o.Siblings[i].RequestID] = true
	}
	return m
}

// view is what a client has read of a key: the writes, and what it sends with a write that replaces
// them. The zero view is of a key that is missing.
type view struct {
	saw     map[vclock.RequestID]bool
	context vclock.Clock
}

func viewOf(key ring.Key, o vclock.Object) view { return view{ids(seen(key, o)), o.Context()} }

// begin notes a write before it is sent; whoever reads its value later finds it here.
func (h *History) begin(w write) *write {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &w
	h.writes[w.id] = p
	return p
}

// acknowledge notes that the write was acknowledged now.
func (h *History) acknowledge(w *write, r quorum.Receipt) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.acked, w.receipt = time.Now(), r
}

// acknowledged returns how many writes were acknowledged.
func (h *History) acknowledged() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range h.writes {
		if !w.acked.IsZero() {
			n++
		}
	}
	return n
}

// observe notes the dots of an object that anybody saw.
func (h *History) observe(key ring.Key, o vclock.Object) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := o.Conflicts(); n > 0 {
		h.faults = append(h.faults, fmt.Sprintf("key %s: %d siblings share a dot with another", key.Key, n))
	}
	for _, s := range o.Siblings {
		k := dotKey{key, s.Dot}
		if id, ok := h.dots[k]; ok && id != s.RequestID {
			h.faults = append(h.faults, fmt.Sprintf("key %s: dot %v was used for two writes, %x and %x", key.Key, s.Dot, id[:4], s.RequestID[:4]))
		}
		h.dots[k] = s.RequestID
		if h.writes[s.RequestID] == nil {
			h.faults = append(h.faults, fmt.Sprintf("key %s: a value that was never written: %x", key.Key, s.RequestID))
		}
	}
}

func (h *History) read(r read) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, r)
}

// lose notes that a stopped node's disk loses data now. What was never synced may be old.
func (h *History) lose(l loss) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l.at = time.Now()
	if !l.unsynced {
		l.since = h.converged
	}
	h.losses = append(h.losses, l)
}

// converge notes that all owners have everything now.
func (h *History) converge() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.converged = time.Now()
	for i := range h.losses {
		if l := &h.losses[i]; l.open {
			l.open, l.until = false, h.converged
		}
	}
}
