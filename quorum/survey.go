package quorum

import (
	"context"
	"slices"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// A survey reads a key from all members, because an acknowledged update may exist only in hints. The store asks for a survey
// before it discards the expired content of a data type, and if a context names operations that a read has not found.
//
// The hints are read before the owners. A hint that is delivered meanwhile is then found in one of the two places.

// stragglerWait is how long a survey waits for the hints of a member that it can spare. Giving up on that member leaves
// none to spare among the owners.
const stragglerWait = 50 * time.Millisecond

// spareMembers returns how many members may fail to reply although the survey finds every acknowledged update. Other updates
// of the key probably have the same quorum w as this one, but a w above 2 is rare enough to be an exception.
func spareMembers(w int) int { return min(max(w, 1), 2) - 1 }

// surveyReach returns the result of a survey to which some members have not replied.
func surveyReach(missing, spare int) crdt.Reach {
	switch {
	case missing == 0:
		return crdt.AllOperations
	case missing <= spare:
		return crdt.AllAcknowledged
	}
	return crdt.SomeOperations
}

// survey merges the copies and hints of all members that respond into p.base, and records how far it has reached.
func (p *putOp) survey(ctx context.Context) error {
	route, err := p.c.routeForRequest(p.request.Key, p.request.N) // The put's own route may cover only one zone.
	if err != nil {
		return err
	}

	others, owners, missing := route.membersToSurvey()
	spare := spareMembers(p.core.quorums.w)
	if missing > spare {
		p.surveyed.Reach = crdt.SomeOperations
		return p.readBase(ctx, p.planRead(forUpdate))
	}

	// Only a removal with a context gains from the last reply.
	mayMiss := spare
	if u := p.request.Update; u.HasContext || u.HasReadContext {
		mayMiss = 0
	}

	hints := Read{Target: route.hintTarget(route.owners[0]), Owners: route.view.Owners(route.target)}
	missing += p.readMembers(ctx, &route, others, hints, mayMiss-missing, stragglerWait+route.view.LongestRoundTrip(others))
	missing += p.readMembers(ctx, &route, owners, Read{Target: route.target}, mayMiss-missing, 0)

	p.surveyed.Reach = surveyReach(missing, spare)
	if ctx.Err() != nil {
		return contextError(ctx)
	}
	return nil
}

// membersToSurvey returns the members that can be asked for hints, the owners that can be asked for their copies, and the number
// of members that are down or unresponsive. A force-removed member has no data that could return.
func (r *route) membersToSurvey() (others, owners []int, missing int) {
	for member := range r.view.Replicas {
		switch {
		case r.isForceRemoved(member):
		case !r.isUp(member) || r.isFailing(member):
			missing++
		case slices.Contains(r.owners, member):
			owners = append(owners, member)
		default:
			others = append(others, member)
		}
	}
	return others, owners, missing
}

// readMembers sends the read to the members, merges their objects into p.base, and returns how many objects are missing.
// Once at most mayMiss are missing, it waits only for the given patience. It deducts its time from the timeout of the put.
func (p *putOp) readMembers(ctx context.Context, route *route, members []int, read Read, mayMiss int, patience time.Duration) (missing int) {
	start := p.c.peers.now()
	defer func() { p.request.Timeout -= p.c.peers.now() - start }()

	replies := make(chan ReadReply, len(members))
	read.Done = func(reply ReadReply) { replies <- reply }
	read.Budget = min(p.request.Timeout/4, optionalReadTime+route.view.LongestRoundTrip(members))
	for _, member := range members {
		route.view.Replicas[member].Read(read)
	}

	var merged vclock.Object
	if p.base != nil {
		merged = *p.base
	}
	p.base = &merged

	timeout := time.NewTimer(read.Budget)
	defer timeout.Stop()

	missing = len(members)
	for range members {
		if missing <= mayMiss {
			timeout.Reset(min(patience, start+read.Budget-p.c.peers.now()))
		}

		select {
		case reply := <-replies:
			if reply.Err == nil {
				merged, _ = vclock.Merge(merged, reply.Object)
				missing--
			}
		case <-timeout.C:
			return missing
		case <-ctx.Done():
			return missing
		}
	}
	return missing
}
