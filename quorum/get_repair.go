package quorum

import (
	"errors"
	"slices"

	"cartwheel/vclock"
)

// includesDigest reports whether an object with the given digest has already been merged into
// g.object.
//
// For example, the objects of n1 and n2 have been merged, so the result has a new digest. If n3
// reports the same digest as n1, its object does not need to be fetched.
func (g *getCore) includesDigest(digest uint64) bool {
	return digest == g.digest || digest == g.stub.Digest || slices.ContainsFunc(g.replicas, func(c readReplica) bool {
		return c.state == stateFound && c.full && c.digest == digest
	})
}

// fetchMismatched appends a full read for each replica whose digest is not included in g.object,
// and returns the resulting outcome. If that is quorumMet, g.object includes every replica that
// still has a vote.
//
// While the first full read is pending, fetchMismatched fetches nothing, because that object will
// probably match the digests. The exception is a read that has reached its quorum and lacks only
// the object. Once an object is known to be large, fetchDelay decides instead.
func (g *getCore) fetchMismatched(calls []getCall) ([]getCall, outcome) {
	result := g.currentOutcome()
	// Wait for the pending full read. Otherwise a large object would be transferred twice just to
	// find that the replicas agree.
	awaitsFirstObject := g.object.Missing() && !g.hadStub && !g.hasLargeObject() && g.hasPendingFullRead()
	if result == quorumFailed && !g.partial || result != quorumMet && awaitsFirstObject {
		return calls, result
	}

	before := len(calls)
	isLastChance := result == quorumFailed // The grace period is too short to wait for a stall.
	for i := range g.replicas {
		if c := &g.replicas[i]; g.isUnfetched(c) && (isLastChance || g.fetchDelay(c) == 0) {
			calls = append(calls, g.startRead(i, readFull))
		}
	}
	if len(calls) > before {
		result = g.currentOutcome()
	}
	if result == quorumMet && g.awaitsLargeObject() {
		result = quorumPending
	}
	return calls, result
}

func (g *getCore) hasPendingFullRead() bool {
	return slices.ContainsFunc(g.replicas, func(c readReplica) bool { return c.state == stateReading && c.full })
}

// markFailed marks a replica as failed, and records err as a cause.
func (g *getCore) markFailed(replica *readReplica, err error) {
	replica.state, replica.digest, replica.repairable = stateFailed, 0, isRepairable(err)
	g.causes = append(g.causes, err)
}

// isRepairable reports whether err means that a replica was reachable but could not read its
// object. A read repair can fix such a replica by writing the object again.
func isRepairable(err error) bool {
	e, ok := errors.AsType[*RefusedError](err)
	return ok && (e.Reason == Corrupt || e.Reason == Failed || e.Reason == Recovering)
}

// mergeObject merges a replica's object o, which has the given digest, into g.object.
func (g *getCore) mergeObject(o vclock.Object, digest uint64) {
	switch {
	case g.object.Missing():
		g.object, g.digest = o, digest
	// Equal digests mean equal objects, which need no merge.
	case digest != g.digest:
		g.mismatch = true
		merged, changed := vclock.MergeOrLater(g.object, o)
		// If nothing has changed, o was an older version.
		if changed {
			g.object, g.digest = merged, merged.Digest()
		}
	}
}

// smallObjectBytes is the size up to which an object does not count towards the memory limits.
// MaxInFlight bounds the memory of such objects.
const smallObjectBytes = 64 << 10

// reserveQuota reserves memory from the request's quota for the current size of g.object, and
// returns false if the quota is exhausted. The reservation is needed because the object stays in
// memory while the read waits for slow replicas.
func (g *getCore) reserveQuota() bool {
	if g.quota == nil {
		return true
	}
	size := g.object.ValueBytes()
	// The reservation never shrinks before the response, even if a merge makes the object smaller.
	if size <= max(smallObjectBytes, g.quotaBytes) {
		return true
	}
	// Release the old reservation and reserve the full size at once, because a quota may admit an
	// oversized object only if nothing else is reserved.
	if g.quotaBytes > 0 {
		g.quota.Give(g.quotaBytes)
		g.quotaBytes = 0
	}
	if !g.quota.Take(size) {
		return false
	}
	g.quotaBytes = size
	return true
}

// retainForRepair reserves memory from MaxFollowUpBytes for keeping g.object after the response,
// which late replies and repairs require. It drops the object if the limit is reached.
func (g *getCore) retainForRepair() {
	switch size := g.object.ValueBytes(); {
	case size <= max(smallObjectBytes, g.followUpBytes):
	case g.followUps.reserveFollowUpBytes(g.followUpBytes, size):
		g.followUpBytes = size
	default:
		g.dropObject()
	}
}

// dropObject releases g.object, which disables read repair for this read.
func (g *getCore) dropObject() {
	g.object, g.digest, g.objectDropped = vclock.Object{}, 0, true
}

// needsRepair reports whether an owner is known to lack part of g.object and has not been sent the
// object yet. Fallback nodes are never repaired, because their owners receive the missing data
// anyway.
//
// For example, g.object is the merge of "milk" and "eggs":
//
//	n1 has "milk"                      needs repair
//	n2 has both values                 is up to date
//	n3 has nothing                     needs repair
//	n4, a fallback for n3, has "milk"  is not repaired
func (g *getCore) needsRepair(c *readReplica) bool {
	if g.object.Missing() || c.repairDigest == g.digest || c.isFallback {
		return false
	}
	// Unreachable replicas are left to hinted handoff and anti-entropy.
	return c.state == stateFound && c.digest != g.digest || c.state == stateNotFound || c.state == stateFailed && c.repairable
}

// countStale returns the number of owners whose replies have lacked part of g.object, including the owners that
// RepairBefore has repaired since.
func (g *getCore) countStale() int {
	stale := 0
	for i := range g.replicas {
		c := &g.replicas[i]
		// A replica whose object has not been fetched may be newer than g.object.
		compared := c.state == stateNotFound || c.state == stateFound && g.includesDigest(c.digest)
		repairSent := c.repairDigest != 0
		if repairSent || compared && g.needsRepair(c) {
			stale++
		}
	}
	return stale
}

// startRepair returns the call that sends g.object to replica i, and records that the object was
// sent.
func (g *getCore) startRepair(i int) getCall {
	g.replicas[i].repairDigest = g.digest
	c := g.newCall(i, readRepair)
	c.digest = g.digest
	return c
}

// startBlockingRepairs implements RepairBefore for a read that has reached its quorum. It appends
// repairs for the stale replicas and returns the new outcome, in which those replicas have no vote
// until they acknowledge. The read therefore responds only when a quorum has stored the result, so
// no later read with the same quorums can miss it.
func (g *getCore) startBlockingRepairs(calls []getCall) ([]getCall, outcome) {
	if g.object.Missing() {
		return calls, quorumMet
	}
	for i := range g.replicas {
		if c := &g.replicas[i]; c.state != stateFailed && g.needsRepair(c) {
			calls = append(calls, g.startRepair(i))
			c.state, g.mismatch = stateRepairing, true
			c.sentAt = g.now
		}
	}
	return calls, g.currentOutcome()
}

// startFollowUps appends the calls that run after the response. These are the repairs of stale
// replicas, and full reads of replicas whose late digests are not included in g.object.
// startFollowUps appends nothing if the object was dropped, and gives up on a replica if
// MaxFollowUps is reached.
func (g *getCore) startFollowUps(calls []getCall) []getCall {
	if g.objectDropped {
		return calls
	}
	for i := range g.replicas {
		c := &g.replicas[i]
		// A replica whose digest arrived late may have a value that no other replica has.
		unread := g.isUnfetched(c)
		if unread && g.fetchDelay(c) > 0 {
			continue // The next reply either brings the object or leads here again.
		}
		if !unread && !g.needsRepair(c) {
			continue
		}
		if !g.followUps.startFollowUp() {
			c.state = stateIdle // make no further calls to this replica
			continue
		}
		var next getCall
		if unread {
			next = g.startRead(i, readFull)
		} else {
			next = g.startRepair(i)
		}
		next.followUp = true
		calls = append(calls, next)
	}
	return calls
}
