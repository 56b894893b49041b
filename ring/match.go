package ring

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// slackPercent is how far a member may exceed its fair share of the partitions. A smaller value
// gives a better balance, but moves more partitions when a member joins.
const slackPercent = 5

// memberTokens returns count tokens for a member, sorted. Token i is the hash of the UUID followed
// by i as eight bytes. The fixed width keeps different pairs of UUID and index from having the same
// bytes.
func memberTokens(uuid string, count int) []uint64 {
	buf := make([]byte, len(uuid)+8)
	copy(buf, uuid)
	ts := make([]uint64, count)
	for i := range ts {
		binary.BigEndian.PutUint64(buf[len(uuid):], uint64(i))
		ts[i] = xxhash.Sum64(buf)
	}
	slices.Sort(ts)
	return ts
}

// hashShift returns the right shift that maps a 64-bit hash to one of q partitions. q must be a
// power of two.
func hashShift(q int) int { return 64 - bits.TrailingZeros(uint(q)) }

// A pair is a partition and a candidate owner.
type pair struct {
	distance          uint64 // clockwise, from the end of the partition to the member's nearest token
	partition, member uint16
}

// pairsByDistance returns all (partition, member) pairs of d, nearest first. d must be valid and
// canonical, so that ties between members are broken by UUID.
func pairsByDistance(d Document) []pair {
	pairs := make([]pair, 0, d.Partitions*len(d.Members))
	shift := hashShift(d.Partitions)
	for m, member := range d.Members {
		ts := memberTokens(member.tokenUUID(), d.Tokens*member.Weight)
		next := 0
		for p := range d.Partitions {
			// The end of the last partition wraps to 0. With a single partition the shift is 64,
			// which also gives 0.
			end := uint64(p+1) << shift
			if end == 0 {
				next = 0
			}
			for next < len(ts) && ts[next] < end {
				next++
			}
			// Unsigned subtraction gives the clockwise distance even across the wrap-around.
			pairs = append(pairs, pair{ts[next%len(ts)] - end, uint16(p), uint16(m)})
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int {
		if a.distance != b.distance { // This is the fast path, and sorting dominates the cost of New.
			return cmp.Compare(a.distance, b.distance)
		}
		return cmp.Or(cmp.Compare(a.member, b.member), cmp.Compare(a.partition, b.partition))
	})
	return pairs
}

// A match is the state of the greedy matching that assigns owners to partitions. The package
// comment describes the algorithm.
type match struct {
	members       []Member
	zones         []int // zone number of each member
	capacity      []int // how many more partitions each member may own; negative after an overflow
	owners        [][]uint16
	openSlots     []int // owners that each partition still needs
	reservedSlots []int // open slots that are reserved for zones without a replica; never above openSlots
}

// chooseOwners returns min(N, members that may own partitions) distinct owners for each partition
// of d, in no particular order. pairs must be the result of pairsByDistance, and zones the result
// of zoneNumbers.
func chooseOwners(d Document, zones []int, pairs []pair) [][]uint16 {
	m := newMatch(d, zones)
	for _, mayOverflow := range []bool{false, true} {
		for _, pr := range pairs {
			if m.canAssign(pr, mayOverflow) {
				m.assign(pr)
			}
		}
	}
	return m.owners
}

// newMatch returns a match without owners, in which each member's capacity is its weighted share of
// the replicas plus slackPercent.
func newMatch(d Document, zones []int) *match {
	m := &match{
		members:       d.Members,
		zones:         zones,
		capacity:      make([]int, len(d.Members)),
		owners:        make([][]uint16, d.Partitions),
		openSlots:     make([]int, d.Partitions),
		reservedSlots: make([]int, d.Partitions),
	}
	owning, weights, owningZones := 0, 0, make(map[int]bool)
	for i, member := range d.Members {
		if member.isOwner() {
			owning++
			weights += member.Weight
			owningZones[zones[i]] = true
		}
	}
	n := min(d.CurrentReplication().N, owning)
	for i, member := range d.Members {
		if member.isOwner() {
			m.capacity[i] = d.Partitions * n * member.Weight * (100 + slackPercent) / (weights * 100)
		}
	}
	all := make([]uint16, d.Partitions*n)
	for p := range m.owners {
		m.owners[p] = all[p*n : p*n : (p+1)*n]
		m.openSlots[p] = n
		m.reservedSlots[p] = min(n, len(owningZones))
	}
	return m
}

// canAssign reports whether the pair's member may become an owner of the pair's partition now.
// mayOverflow allows a member to exceed its capacity.
//
// Two passes over the pairs are enough, because only a rejection for capacity can be reversed. A
// rejection for the zone is final, since openSlots minus reservedSlots never grows: an assignment
// to a new zone lowers both, and any other assignment lowers only openSlots.
func (m *match) canAssign(pr pair, mayOverflow bool) bool {
	p, c := pr.partition, pr.member
	if m.openSlots[p] == 0 || !m.members[c].isOwner() || m.capacity[c] <= 0 && !mayOverflow {
		return false
	}
	if slices.Contains(m.owners[p], c) {
		return false
	}
	return m.openSlots[p] > m.reservedSlots[p] || !m.hasOwnerInZone(p, m.zones[c])
}

// assign makes the pair's member an owner of the pair's partition.
func (m *match) assign(pr pair) {
	p, c := pr.partition, pr.member
	if m.reservedSlots[p] > 0 && !m.hasOwnerInZone(p, m.zones[c]) {
		m.reservedSlots[p]--
	}
	m.owners[p] = append(m.owners[p], c)
	m.openSlots[p]--
	m.capacity[c]--
}

// hasOwnerInZone reports whether partition p has an owner in the zone. A partition has few owners,
// so a scan is faster than a table of partitions and zones.
func (m *match) hasOwnerInZone(p uint16, zone int) bool {
	return slices.ContainsFunc(m.owners[p], func(o uint16) bool { return m.zones[o] == zone })
}

// zoneNumbers returns the zone number of each member, counting from 0. A member without a zone gets
// a number of its own.
func zoneNumbers(members []Member) []int {
	numbers, next := make(map[string]int), 0
	zones := make([]int, len(members))
	for i, m := range members {
		z, known := numbers[m.Zone]
		if m.Zone == "" || !known {
			z = next
			next++
			numbers[m.Zone] = z
		}
		zones[i] = z
	}
	return zones
}
