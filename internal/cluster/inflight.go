package cluster

import "sync/atomic"

// InFlight counts operations in flight by the ring version under which they started. Two counters
// are enough, because no member installs a new ring until all members have finished the operations
// that started under the ring before the current one.
//
// To start an operation, read the current ring, call Begin, and read the ring again. If the ring
// has changed, call End and retry. Without the second read, a goroutine that pauses just before
// Begin could start an operation under an old ring after Drained has returned true.
type InFlight struct{ counts [2]atomic.Int64 }

// counterFor returns the counter of the operations under a ring version. Even and odd versions have
// one counter each.
func (u *InFlight) counterFor(version uint64) *atomic.Int64 { return &u.counts[version%2] }

// Begin counts an operation that starts under the given ring version.
func (u *InFlight) Begin(version uint64) { u.counterFor(version).Add(1) }

// End removes an operation that Begin has counted under the same ring version.
func (u *InFlight) End(version uint64) { u.counterFor(version).Add(-1) }

// Count returns the number of operations in flight under all ring versions.
func (u *InFlight) Count() int { return int(u.counts[0].Load() + u.counts[1].Load()) }

// IsIdle reports whether no operation is in flight. A call that follows the last End always returns
// true.
func (u *InFlight) IsIdle() bool { return u.counts[0].Load() == 0 && u.counts[1].Load() == 0 }

// Drained reports whether all operations that started under an older ring have finished. version
// must be the current ring version.
func (u *InFlight) Drained(version uint64) bool { return u.counterFor(version-1).Load() == 0 }
