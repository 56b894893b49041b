package hintedhandoff

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// A hint is deleted only when W owners have its write, because the write's other copies may be gone:
//
//  1. n1 and a hint for n2 acknowledge a write.
//  2. n1 loses its disk, and recovers from n2 and n3, which both lack the write.
//  3. n2 gets the hint. The cluster looks healthy, but one more disk failure would lose the write without a report.
//
// During a membership change, W of the next owners must have it, because they may already have copied the partition.
// The other owners usually have the write, so an owner gets the object only after it has said that it lacks the write.

// copyPlan describes the copies that a hint needs in addition to the copy on its owner.
type copyPlan struct {
	missing int
	up      []int // the other owners that are up and have not been asked yet, nearest first
	down    []int
	err     error // the last failure of an owner that was asked
}

// planCopies returns the plan for a hint that is delivered to the member owner. w is [Config.W]. If isNext is set, the plan
// counts only the next owners of a membership change.
func planCopies(v *cluster.View, owner int, item cluster.Item, w func(name string, owners int) int, isNext bool) copyPlan {
	if v.Ring.Gains(owner, item.Partition, item.N) {
		return copyPlan{} // The write has met its quorums among the current owners without this hint.
	}

	isSwitching := v.Ring.Stage() == ring.StageSwitching
	if isNext && isSwitching && !slices.Contains(v.Ring.Also().Owners(item.Partition, item.N), owner) {
		return copyPlan{} // Only the writes of this change have hints for a new owner, and they have a quorum of the next owners.
	}

	owners := findCountedOwners(v, owner, item, isNext)

	var plan copyPlan
	for _, member := range owners {
		switch {
		case member == owner:
			plan.missing--
		case v.Usable(member):
			plan.up = append(plan.up, member)
		default:
			plan.down = append(plan.down, member)
		}
	}
	slices.SortStableFunc(plan.up, func(a, b int) int { return cmp.Compare(v.RoundTripTo(a), v.RoundTripTo(b)) })

	plan.missing += min(w(item.Name, len(owners)), len(owners))
	return plan
}

// findCountedOwners returns the live owners among which planCopies needs W. For a local write, those are in the zone of
// the hint's owner, unless that zone has none.
func findCountedOwners(v *cluster.View, owner int, item cluster.Item, isNext bool) []int {
	members := v.Ring.Members()
	countsOneZone := v.HasLocalWrites(item.Name, item.N)

	// A member that is still copying does not count otherwise, because the change can still be cancelled.
	isCounted := func(m int) bool { return !v.Ring.Gains(m, item.Partition, item.N) }
	if isNext {
		next := v.Ring.ReadOwners(item.Partition, item.N)
		if v.Ring.Stage() == ring.StageCopying {
			next = v.Ring.Also().Owners(item.Partition, item.N)
			countsOneZone = countsOneZone && v.Ring.Also().Replication().PerZone == v.Ring.Replication().PerZone
		}
		isCounted = func(m int) bool { return slices.Contains(next, m) }
	}
	owners := slices.DeleteFunc(slices.Clone(v.Ring.Holders(item.Partition, item.N)), func(m int) bool { return !isCounted(m) })

	zone := coverage.MemberZone(members[owner], isNext)
	if inZone := coverage.ByZone(v.Ring, owners, isNext)[zone]; countsOneZone && len(inZone) > 0 {
		return inZone
	}
	return owners
}

// takeNextOwners returns the owners to ask next, and removes them from the plan.
func (plan *copyPlan) takeNextOwners() []int {
	count := min(plan.missing, len(plan.up))
	next := plan.up[:count]
	plan.up = plan.up[count:]
	return next
}

// completeCopies brings each hint that its owner has acknowledged to W owners, or else marks the hint to be kept.
func (p *pass) completeCopies(ctx context.Context, view *cluster.View, c *delivery) {
	p.completePlacement(ctx, view, c, false)
	if view.Ring.Stage() != ring.StageNone {
		p.completePlacement(ctx, view, c, true)
	}
}

func (p *pass) completePlacement(ctx context.Context, view *cluster.View, c *delivery, isNext bool) {
	plans := make([]copyPlan, len(c.hints))
	for i, item := range c.items {
		isAcknowledged := c.hints[i].Err == nil && c.acksNeeded[i] == 0
		if !isAcknowledged {
			continue
		}

		// Any other hint has gone to all owners.
		if owner, isOwner := currentOwner(view, p.o.uuid, item.Partition, item.N); isOwner {
			plans[i] = planCopies(view, owner, item, p.h.cfg.W, isNext)
		}
	}

	for p.askNextOwners(ctx, view, c, plans) {
	}

	for i, plan := range plans {
		if plan.missing == 0 {
			continue
		}

		c.acksNeeded[i] = -1
		p.countUndeliverable()
		for _, member := range plan.down {
			p.recordWaitingFor(view.UUID(member))
		}
		if plan.err != nil {
			p.recordError(plan.err)
		}
	}
}

// askNextOwners tries as many further owners for each hint as the hint lacks copies. It reports whether any owner was left to try.
func (p *pass) askNextOwners(ctx context.Context, view *cluster.View, c *delivery, plans []copyPlan) bool {
	hintsFor := map[int][]int{}
	for i := range plans {
		for _, member := range plans[i].takeNextOwners() {
			hintsFor[member] = append(hintsFor[member], i)
		}
	}

	for _, member := range slices.Sorted(maps.Keys(hintsFor)) {
		stored, err := p.copyTo(ctx, view, member, pick(c.items, hintsFor[member]))
		for k, i := range hintsFor[member] {
			if stored[k] {
				plans[i].missing--
			} else {
				plans[i].err = fmt.Errorf("could not bring a hint to W owners: %w", err)
			}
		}
	}
	return len(hintsFor) > 0
}

// copyTo sends a member the items that it lacks, and reports which items it has afterwards. The error is nil only if it has all.
func (p *pass) copyTo(ctx context.Context, view *cluster.View, member int, items []cluster.Item) (stored []bool, err error) {
	if member == view.Self {
		return p.send(ctx, view, member, items)
	}

	uuid := view.UUID(member)
	if err := p.failureOf(uuid); err != nil {
		return make([]bool, len(items)), err
	}

	stored, err = p.h.cfg.HasVersions(ctx, uuid, items)
	if err != nil {
		p.skip(uuid, err)
		return make([]bool, len(items)), err
	}

	var lacking []int
	for k, has := range stored {
		if !has {
			lacking = append(lacking, k)
		}
	}
	if len(lacking) == 0 {
		return stored, nil
	}

	acked, err := p.send(ctx, view, member, pick(items, lacking))
	for j, k := range lacking {
		stored[k] = acked[j]
	}
	return stored, err
}

// pick returns the items with the given indices.
func pick(items []cluster.Item, indices []int) []cluster.Item {
	picked := make([]cluster.Item, len(indices))
	for k, i := range indices {
		picked[k] = items[i]
	}
	return picked
}
