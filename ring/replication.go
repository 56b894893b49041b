package ring

import (
	"cmp"
	"fmt"
	"slices"
)

// Replication is the cluster's N, which a membership change can replace. The zero value means that it is not set.
//
// The n_val that is stored for a bucket never changes while the bucket has data, because it also identifies the bucket's Merkle
// trees. A Replication decides how many replicas that n_val stands for; see [Replication.Count].
type Replication struct {
	N       int  `json:"n"`
	PerZone bool `json:"per_zone,omitempty"` // every zone has N replicas of every key, whatever the key's n_val is
}

func (r Replication) String() string {
	if r.PerZone {
		return fmt.Sprintf("N=%d per zone", r.N)
	}
	return fmt.Sprintf("N=%d", r.N)
}

// Count returns the number of replicas that a stored n_val stands for, which is the number in each zone if r.PerZone is set.
// defaultNVal is [Document.N]. An n_val of 0 or less selects the cluster's N.
func (r Replication) Count(nVal, defaultNVal int) int {
	switch {
	case r.PerZone, nVal <= 0, nVal == defaultNVal:
		return r.N
	case nVal == PinnedNVal(defaultNVal):
		return defaultNVal
	}
	return nVal
}

// PinnedNVal returns the stored n_val that stands for exactly defaultNVal replicas, where defaultNVal is [Document.N]. A bucket
// cannot store that number itself for this purpose, because that number follows the cluster's N.
func PinnedNVal(defaultNVal int) int { return pinnedBase + defaultNVal }

// pinnedBase is above any number of members, so that no caller means a pinned n_val as a count.
const pinnedBase = 10_000

// CurrentReplication returns the cluster's N before the change in progress.
func (d Document) CurrentReplication() Replication { return cmp.Or(d.Replication, Replication{N: d.N}) }

// FinalReplication returns the cluster's N after the change in progress.
func (d Document) FinalReplication() Replication {
	return cmp.Or(d.NextReplication, d.CurrentReplication())
}

// SetsReplication reports whether d needs a release that can change N and count it per zone.
func (d Document) SetsReplication() bool {
	return d.Replication != Replication{} || d.NextReplication != Replication{}
}

// MustRollBack is [Document.MustRollBackFor] for a cluster in which all buckets follow N.
func (d Document) MustRollBack() bool { return d.MustRollBackFor(nil) }

// MustRollBackFor reports whether all next owners of some key are force-removed, although one of its current owners is not.
// If the change in progress continued, later owners would have no replica from which to copy that key. nVals lists the stored
// n_vals that are in use, and may omit the cluster's N. The result is false for an invalid document, which has no owners.
func (d Document) MustRollBackFor(nVals []int) bool {
	if d.Stage == StageNone || !slices.ContainsFunc(d.Members, func(m Member) bool { return m.Dead && m.isNextOwner() }) {
		return false
	}
	d.Stage = StageCopying // In this stage, Also has the next owners.
	r, err := New(d)
	if err != nil {
		return false
	}
	isLive := func(m int) bool { return !r.doc.Members[m].Dead }
	for _, n := range append([]int{0}, nVals...) {
		for p := range d.Partitions {
			if slices.ContainsFunc(r.ReadOwners(uint16(p), n), isLive) && !slices.ContainsFunc(r.Also().Owners(uint16(p), n), isLive) {
				return true
			}
		}
	}
	return false
}

// Replication returns the cluster's N in the placement that reads use.
func (r *Ring) Replication() Replication { return r.readPlacement.replication }

// NextReplication returns the N that the change in progress introduces, or false if N is not changing.
func (r *Ring) NextReplication() (Replication, bool) {
	return r.doc.NextReplication, r.doc.NextReplication != Replication{}
}

// DefaultNVal returns the stored n_val of the buckets that follow the cluster's N. It never changes.
func (r *Ring) DefaultNVal() int { return r.doc.N }

// Count is [Replication.Count] for the placement that reads use. Unlike [Ring.EffectiveN], it ignores the number of members.
func (r *Ring) Count(nVal int) int { return r.Replication().Count(nVal, r.doc.N) }

// Replication returns the cluster's N in this placement.
func (p *Placement) Replication() Replication { return p.replication }

// chooseOwnersByZone is like chooseOwners, but lets each zone choose its owners as if it were the whole cluster. No change in
// one zone therefore moves a replica in another.
func chooseOwnersByZone(d Document, zones []int, pairs []pair) [][]uint16 {
	owners := make([][]uint16, d.Partitions)
	pairsOfZone := make([][]pair, len(d.Members))
	for _, pr := range pairs {
		if d.Members[pr.member].isOwner() {
			pairsOfZone[zones[pr.member]] = append(pairsOfZone[zones[pr.member]], pr)
		}
	}
	for zone, zonePairs := range pairsOfZone {
		if len(zonePairs) == 0 {
			continue
		}
		alone := d
		alone.Members = slices.Clone(d.Members)
		for i := range alone.Members {
			if zones[i] != zone {
				alone.Members[i].Status = StatusLeft
			}
		}
		for p, chosen := range chooseOwners(alone, zones, zonePairs) {
			owners[p] = append(owners[p], chosen...)
		}
	}
	return owners
}

// validateReplication checks the cluster's N, both now and after a change in progress.
func (d Document) validateReplication(p *problems) {
	if d.NextReplication != (Replication{}) && d.Stage == StageNone && !d.Invites() {
		p.addf("next_replication is set, but no change is in progress")
	}
	before := len(*p)
	if d.validateCurrentReplication(p); len(*p) == before && d.SetsReplication() {
		d.withChangeApplied().validateCurrentReplication(p)
	}
}

func (d Document) validateCurrentReplication(p *problems) {
	if d.Replication != (Replication{}) {
		p.checkRange("the number of replicas", d.Replication.N, 1, maxN)
	}
	if !d.Replication.PerZone {
		return
	}
	zones := map[string]bool{}
	for _, m := range d.Members {
		if !m.isOwner() {
			continue
		}
		if zones[m.Zone] = true; m.Zone == "" {
			p.addf("the member %.80q has no zone, but every member needs one when N counts per zone; set it with --zone", m.Name)
		}
	}
	if d.Replication.N <= maxN && d.Replication.N*len(zones) > maxN {
		p.addf("%v in %d zones exceeds the limit of %d replicas", d.Replication, len(zones), maxN)
	}
}
