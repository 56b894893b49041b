package antientropy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/pinned"
)

// An owner of a linearizable key promises to refuse older Paxos rounds, and sessions cannot copy
// such promises. A floor is a promise for all keys of a store. It replaces the promises that a node
// has lost, or that a next owner has never made:
//
//	after data loss        1. All other owners report their highest promise.
//	                       2. This node raises its own floor above those promises, and then their floors.
//	                       3. Sessions that start afterwards receive the objects of all other owners.
//	                       4. This node votes again.
//
//	in a membership change 1. This node copies its next partitions, and votes from the start.
//	                       2. All other owners report their highest promise.
//	                       3. This node raises its own floor above those promises.
//	                       4. The change may advance.
//
// None of this happens while the ring lists no consistent bucket type, so members that run an older
// release never receive these requests.

// Floors reads and raises the floors of this node and of other members, which are identified by
// UUID. Its methods block.
type Floors interface {
	// HighestPromise returns the highest promise of the members that respond, and changes nothing.
	// unreliable lists those of them whose promise may be too low, because they have lost data and
	// have not raised their floor since.
	HighestPromise(ctx context.Context, members []string) (highest uint64, responded, unreliable []string)
	// RaiseOwnFloor raises this node's floor above atLeast and above the promises of the members.
	RaiseOwnFloor(ctx context.Context, members []string, atLeast uint64) (floor uint64, responded []string, err error)
	// RaiseFloors is like RaiseOwnFloor, and then raises the floors of the members to the same
	// round. It returns the members that have taken part in both steps.
	RaiseFloors(ctx context.Context, members []string, atLeast uint64) (raised []string, err error)
}

// A floorScope identifies the owners with which the floors of a partition have to be raised.
type floorScope struct {
	ringVersion uint64
	widest      [2]int
}

// A floorRaiser raises the floors that recovery and rebalancing wait for. stateMu guards its state.
type floorRaiser struct {
	*environment
	ledger     *ledger
	recovery   *recovery
	rebalancer *rebalancer

	jobState
	lastErr error // the error of the last job, or nil
}

// A floorJob raises the floors for partitions that have lost data. If there are none, it raises
// this node's floor for a membership change.
type floorJob struct {
	lost     []uint16
	members  []string // the members to ask
	startSeq uint64
}

// PendingFloor describes why this node has not yet raised its floor for the membership change with
// the given ring version. It returns "" if the floor has been raised or is not needed. Call it once
// [Manager.PartitionsToCopy] has returned 0.
func (m *Manager) PendingFloor(version uint64) (reason string) {
	p := m.syncWithRing()
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	switch c := &m.rebalancer.copyState; {
	case p != nil && !m.recovery.usesFloors(p):
		return ""
	case p != nil && c.version == version && (len(c.moving) == 0 || c.floorRaised):
		return ""
	case m.floors.lastErr != nil:
		return "it cannot take over linearizable keys yet: " + pinned.Reveal(m.floors.lastErr.Error())
	}
	return "it is taking over the promises for linearizable keys from the current owners"
}

func (p *placement) floorScope() floorScope { return floorScope{p.view.Ring.Version(), p.widest} }

// nextFloorJob returns a job if one is due and none is running. It leaves out the partitions with
// an owner that is down, so that they do not delay the others.
func (f *floorRaiser) nextFloorJob(p *placement, now time.Time) (j floorJob, ok bool) {
	if !f.recovery.usesFloors(p) {
		return j, false
	}
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	if !f.mayStart(now) {
		return j, false
	}
	for _, partition := range p.owned {
		if f.recovery.needsFloorsLocked(p, partition) && everyMember(p.otherOwners(partition), p.isUp) {
			j.lost = append(j.lost, partition)
		}
	}
	partitions := j.lost
	if len(partitions) == 0 {
		// A copy that arrives under a higher floor is not clean, and reading it costs a round. The
		// floor therefore comes after the copying.
		c := &f.rebalancer.copyState
		if c.version != p.view.Ring.Version() || len(c.moving) == 0 || c.floorRaised || f.rebalancer.copyProgressLocked(p).Partitions > 0 {
			return j, false
		}
		partitions = c.moving
	}
	j.members, j.startSeq, f.active = p.otherOwnersOfAll(partitions), f.ledger.tick(), true
	return j, true
}

// runFloorJob runs a job, and sets a backoff if the job fails.
func (f *floorRaiser) runFloorJob(ctx context.Context, p *placement, j floorJob) {
	run := f.raiseFloorForChange
	if len(j.lost) > 0 {
		run = f.raiseFloorsAfterLoss
	}
	err := run(ctx, p, j)
	if err != nil && ctx.Err() == nil {
		f.log.Info("could not renew the promises for linearizable keys yet; will retry", "err", err)
	}
	f.stateMu.Lock()
	defer f.stateMu.Unlock()
	f.lastErr = err
	f.finishJob(err, 0)
}

// raiseFloorsAfterLoss raises the floors for those partitions of the job whose owners all respond.
// It first checks that there are such partitions, because a new floor costs every key a prepare.
func (f *floorRaiser) raiseFloorsAfterLoss(ctx context.Context, p *placement, j floorJob) error {
	_, responded, _ := f.cfg.Floors.HighestPromise(ctx, j.members)
	partitions := p.ownedWithin(j.lost, responded)
	if len(partitions) == 0 {
		return p.checkResponded(j.members, responded)
	}
	raised, err := f.cfg.Floors.RaiseFloors(ctx, p.otherOwnersOfAll(partitions), 0)
	if err != nil {
		return err
	}
	f.recovery.recordFloors(p, p.ownedWithin(partitions, raised), j.startSeq)
	return p.checkResponded(j.members, raised)
}

// raiseFloorForChange raises this node's floor above the promises of all members of the job.
func (f *floorRaiser) raiseFloorForChange(ctx context.Context, p *placement, j floorJob) error {
	highest, responded, unreliable := f.cfg.Floors.HighestPromise(ctx, j.members)
	if err := p.checkResponded(j.members, responded); err != nil {
		return err
	}
	if len(unreliable) > 0 {
		return fmt.Errorf("waiting for %s to recover from data loss", p.namesOf(unreliable))
	}
	if _, _, err := f.cfg.Floors.RaiseOwnFloor(ctx, nil, highest); err != nil {
		return err
	}
	f.rebalancer.recordFloor(p, j.startSeq)
	return nil
}

// otherOwnersOfAll returns the sorted UUIDs of the other members that own any of the partitions.
func (p *placement) otherOwnersOfAll(partitions []uint16) (uuids []string) {
	for _, partition := range partitions {
		uuids = append(uuids, p.otherOwners(partition)...)
	}
	slices.Sort(uuids)
	return slices.Compact(uuids)
}

// ownedWithin returns the partitions whose other owners are all among the members.
func (p *placement) ownedWithin(partitions []uint16, members []string) []uint16 {
	return slices.DeleteFunc(slices.Clone(partitions), func(partition uint16) bool {
		return !everyMember(p.otherOwners(partition), func(uuid string) bool { return slices.Contains(members, uuid) })
	})
}

// checkResponded returns an error that names the asked members which have not responded, if any.
func (p *placement) checkResponded(asked, responded []string) error {
	missing := slices.DeleteFunc(slices.Clone(asked), func(uuid string) bool { return slices.Contains(responded, uuid) })
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("waiting for a response from %s", p.namesOf(missing))
}

func (p *placement) namesOf(uuids []string) string {
	var names []string
	for _, member := range p.view.Ring.Members() {
		if slices.Contains(uuids, member.UUID) {
			names = append(names, member.Name)
		}
	}
	return strings.Join(names, ", ")
}

func everyMember(uuids []string, holds func(uuid string) bool) bool {
	return !slices.ContainsFunc(uuids, func(uuid string) bool { return !holds(uuid) })
}
