// Package coverage decides which replicas of a partition a range read must read. It does no I/O.
//
// A write has one slot for each owner, and is acknowledged when a majority of the slots are filled. A slot is filled by
// its owner, or by a fallback node that stores a hint. Any half of the slots, rounded up, overlaps that majority. An owner
// counts towards this half if it can be read, and if no reported hint for it is left unread.
//
// A local write (local_quorum) fills only a majority of one zone's slots, so [OfZones] applies the same rule to each zone.
// A local scan (see [Scope]) applies the rule to the owners in its own zone only.
//
// [Cover.IsCovered] is not enough, because a bucket may need less than a majority, and because nobody can find the hints on
// unreachable members. Any member can be a fallback node, so two members behind a network partition can acknowledge a write
// to any key. [Reading.MayMissWrites] reports those cases.
//
// Callers must look for hints before they read the owners or their hashes. A fallback node drops a hint only after the
// owner has stored it, so a write that has left the hints is in every later read. In the opposite order, both could miss it.
package coverage

import (
	"maps"
	"slices"
	"strings"
)

// Cover describes the owners of one partition, by their indices in the ring. It is immutable, and shares its slices.
type Cover struct {
	Readable []int    // in the order that Of received
	Required int      // the number of owners that must count
	Problems []string // why owners do not count, for the user
	counted  []int    // the readable owners without unread hints
	zones    []zone   // the zones that must also be covered by themselves
}

// Of returns the cover in which all owners count. The owners are those of Ring.ReadOwners, because the other owners in a
// membership change may lack objects.
func Of(owners []int) Cover {
	return Cover{Readable: owners, Required: half(owners), counted: owners}
}

func half(owners []int) int { return (len(owners) + 1) / 2 }

// Without returns the cover in which an owner cannot be read.
func (c Cover) Without(owner int, problem string) Cover {
	c.Readable = remove(c.Readable, owner)
	return c.WithUnreadHints(owner, problem)
}

// WithUnreadHints returns the cover in which an owner does not count, because a hint may have filled its slot.
func (c Cover) WithUnreadHints(owner int, problem string) Cover {
	c.counted = remove(c.counted, owner)
	c.Problems = append(slices.Clip(c.Problems), problem)
	return c
}

func remove(members []int, member int) []int {
	return slices.DeleteFunc(slices.Clone(members), func(m int) bool { return m == member })
}

// IsCovered reports whether enough owners count.
func (c Cover) IsCovered() bool {
	return len(c.counted) >= c.Required && !slices.ContainsFunc(c.zones, c.lacksZone)
}

// HasZones reports whether Required owners may be too few, because each zone must be covered.
func (c Cover) HasZones() bool { return len(c.zones) > 0 }

// reasons returns the problems, and a sentence for each zone that is not covered.
func (c Cover) reasons() []string {
	reasons := slices.Clone(c.Problems)
	for _, z := range c.zones {
		if c.lacksZone(z) {
			reasons = append(reasons, "a local write may exist only in zone "+z.name)
		}
	}
	return reasons
}

// Reason joins the problems. Partitions with the same problems have the same reason.
func (c Cover) Reason() string { return strings.Join(slices.Sorted(slices.Values(c.reasons())), "; ") }

// Gaps holds the partitions in which a result may lack acknowledged writes.
type Gaps map[uint16]Cover

// Add records a gap, unless the partition already has a worse one.
func (g Gaps) Add(partition uint16, gap Cover) {
	if known, isKnown := g[partition]; !isKnown || known.IsCovered() {
		g[partition] = gap
	}
}

// AreCovered reports whether each partition still had half of its owners. The result then lacks only
// writes that relied on fallback nodes or on a lower quorum.
func (g Gaps) AreCovered() bool {
	for _, gap := range g {
		if !gap.IsCovered() {
			return false
		}
	}
	return true
}

// Partitions returns the partitions in ascending order.
func (g Gaps) Partitions() []uint16 { return slices.Sorted(maps.Keys(g)) }

// Reasons returns as many distinct problems as fit into an error message.
func (g Gaps) Reasons() (reasons []string) {
	const maxReasons = 8
	for _, c := range g {
		reasons = append(reasons, c.reasons()...)
	}
	slices.Sort(reasons)
	reasons = slices.Compact(reasons)
	return reasons[:min(len(reasons), maxReasons)]
}
