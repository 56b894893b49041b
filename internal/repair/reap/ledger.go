package reap

import (
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
)

// ErrOutdated is why a node gives no object away.
var ErrOutdated = errors.New("this node has a stale data directory that may contain deleted values, and serves " +
	"no records until it has compared them with the other replicas")

// numbers has for each partition the number of the last round that reaped there. A number is higher than all before it. It
// is also an instant: no value that was written after it has been reaped yet.
type numbers map[uint16]uint64

func (n numbers) latest() (number uint64) {
	for _, each := range n {
		number = max(number, each)
	}
	return number
}

// entries is the document of a Ledger.
type entries struct {
	Reaped numbers `json:"reaped"`
	// Adopted says that the node has its numbers from others, and may still lack records that these have.
	Adopted bool `json:"adopted,omitempty"`
	// Damage counts the times that the store may have uncovered older records, since the node last sifted. That may have
	// happened to the hints, and in the partitions Damaged.
	Damage  int             `json:"damage,omitempty"`
	Damaged map[uint16]bool `json:"damaged,omitempty"`
	// Rewound is set while the numbers have to be fetched again: see [Ledger.Rewind]. It is the ring
	// version whose members have the right numbers.
	Rewound uint64 `json:"rewound,omitempty"`
	// Unaccounted is the number of a round that the store has promised and that Reaped does not
	// mention. Either the round failed, or the document was lost. Any partition may have been reaped
	// in that round.
	Unaccounted uint64 `json:"unaccounted,omitempty"`
}

// Ledger keeps the reap numbers outside of the store, and knows whether the store is older than they. It is safe for
// concurrent use.
type Ledger struct {
	save     func([]byte) error
	outdated atomic.Bool
	heard    atomic.Uint64 // the highest number that this node or a peer has
	wake     chan struct{} // has a token when there may be something to sift

	saving   sync.Mutex // held from a change until it is on the disk; locked before mu
	mu       sync.Mutex
	entries  entries // immutable: a change replaces the maps
	promised uint64  // the number in the store
}

// NewLedger returns the ledger of a document, which may be missing or damaged: the other members have the numbers, too.
// save makes a document durable.
func NewLedger(document []byte, save func([]byte) error) *Ledger {
	l := &Ledger{save: save, wake: make(chan struct{}, 1)}
	if json.Unmarshal(document, &l.entries) != nil {
		l.entries = entries{}
	}
	l.judgeLocked()
	return l
}

// Outdated returns ErrOutdated while the store may have values that were deleted and reaped. It is one atomic load.
func (l *Ledger) Outdated() error {
	if l.outdated.Load() {
		return ErrOutdated
	}
	return nil
}

// OutdatedIn is Outdated for the own records of one partition. Damage elsewhere does not matter to them.
func (l *Ledger) OutdatedIn(partition uint16) error {
	if l.Outdated() == nil {
		return nil
	}
	if e, promised := l.read(); l.Latest() > promised || e.Damaged[partition] || e.Rewound > 0 {
		return ErrOutdated
	}
	return nil
}

// Latest returns the highest reap number that this node has heard of.
func (l *Ledger) Latest() uint64 { return l.heard.Load() }

// Announced returns the number to send to other members. It is Latest, unless the numbers of this
// node are no longer valid.
func (l *Ledger) Announced() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries.Rewound > 0 {
		return 0
	}
	return l.Latest()
}

// Number returns the reap number of a partition. It rises on all members before a record of the partition is dropped.
func (l *Ledger) Number(partition uint16) uint64 {
	e, _ := l.read()
	if latest := l.Latest(); latest > e.Reaped.latest() {
		return max(latest, e.Unaccounted) // it is not known yet where that round has reaped
	}
	return max(e.Reaped[partition], e.Unaccounted)
}

// Hear takes the number that a member has announced, before any request is sent to that member.
func (l *Ledger) Hear(latest uint64) {
	if latest <= l.Latest() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// In this order: whoever finds the number heard already must find the verdict, too.
	if latest > l.promised {
		l.outdated.Store(true)
	}
	l.heard.Store(max(latest, l.Latest()))
	l.judgeLocked()
}

// Opened takes the number of a store that was just opened. It durably records a round that the
// store knows and the document does not, so that a missing or older document is not taken as proof
// that nothing was reaped.
func (l *Ledger) Opened(number uint64) error {
	l.Promised(number)
	if e, _ := l.read(); number <= max(e.Reaped.latest(), e.Unaccounted) {
		return nil
	}
	return l.change(func(e *entries) { e.Unaccounted = number })
}

// Rewind durably declares the store outdated and all numbers of this node invalid. The caller has
// found that the data directory is an old copy, and has not yet installed the current ring.
//
// An old copy that was the only member of its ring may have reaped on its own. The numbers of those
// rounds can be the highest in the cluster, although the store has missed the cluster's real rounds.
func (l *Ledger) Rewind(currentRing uint64) error {
	return l.change(func(e *entries) { e.Rewound = currentRing })
}

// replace ends a rewind with the numbers of the other members. The number in the store must be 0.
func (l *Ledger) replace(fetched numbers) error {
	return l.change(func(e *entries) {
		*e = entries{Reaped: fetched}
		l.promised = 0
		l.heard.Store(0)
	})
}

// Promised takes the number in the store after that number has risen.
func (l *Ledger) Promised(number uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promised = max(l.promised, number)
	l.judgeLocked()
}

// Reverted notes durably that hints, and the records of some or all partitions, may show older versions. After an error
// that is known until the process ends.
func (l *Ledger) Reverted(partitions []uint16, all bool) error {
	if l.Latest() == 0 {
		return nil // nothing was ever reaped
	}
	return l.change(func(e *entries) {
		e.Damage++
		for _, p := range partitions {
			e.Damaged[p] = true
		}
		if all {
			for p := range e.Reaped {
				e.Damaged[p] = true
			}
		}
	})
}

func (l *Ledger) read() (e entries, promised uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries, l.promised
}

// merge raises the numbers, durably.
func (l *Ledger) merge(n numbers) error {
	return l.change(func(e *entries) {
		for p, number := range n {
			e.Reaped[p] = max(e.Reaped[p], number)
		}
		if n.latest() >= e.Unaccounted {
			e.Unaccounted = 0 // the other members know where that round has reaped
		}
	})
}

// change changes the document and saves it. f runs with mu held. The change holds in memory even
// after an error.
func (l *Ledger) change(f func(*entries)) error {
	l.saving.Lock()
	defer l.saving.Unlock()
	l.mu.Lock()
	next := l.entries
	next.Reaped, next.Damaged = numbers{}, map[uint16]bool{}
	maps.Copy(next.Reaped, l.entries.Reaped)
	maps.Copy(next.Damaged, l.entries.Damaged)
	f(&next)
	l.entries = next
	l.judgeLocked()
	l.mu.Unlock() // requests ask the ledger, and the disk may hang
	data, err := json.Marshal(next)
	if err != nil {
		return err
	}
	return l.save(append(data, '\n'))
}

// judgeLocked decides whether the store is outdated. Every member has promised a number before any notes it. So a store
// with a lower one is from before that round.
func (l *Ledger) judgeLocked() {
	latest := max(l.Latest(), l.entries.Reaped.latest())
	outdated := latest > l.promised || l.entries.Damage > 0 || l.entries.Rewound > 0
	was := l.outdated.Swap(outdated)
	if outdated && (!was || latest > l.entries.Reaped.latest() || l.entries.Rewound > 0) {
		select {
		case l.wake <- struct{}{}:
		default:
		}
	}
	l.heard.Store(latest)
}
