package quorum

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/vclock"
)

// SessionStatus says how a read has satisfied GetRequest.Session.
type SessionStatus uint8

const (
	SessionMet     SessionStatus = iota // the replicas of the read's quorum had the session's writes
	SessionWidened                      // the read needed further replicas
	SessionLapsed                       // no member has the writes any more, so the result is the current object
)

// String returns the status as a receipt shows it.
func (s SessionStatus) String() string { return [...]string{"met", "widened", "lapsed"}[s] }

// ErrSessionUnsatisfied means that a read has met its quorums, but that the replicas with the writes in
// GetRequest.Session may be among those that it could not read.
var ErrSessionUnsatisfied = errors.New("quorum: session unsatisfied: no reachable replica has the writes that this session has seen")

// maxWideningTime limits how long a read waits for further replicas, so that the client has time left
// to try another node.
const maxWideningTime = 5 * time.Second

// searchForSession widens a read whose result got lacks some writes of r.Session.
func (c *Coordinator) searchForSession(ctx context.Context, r GetRequest, got GetResult, deadline time.Duration) (GetResult, error) {
	w := &widening{c: c, request: r, result: got, deadline: deadline, digests: map[int]uint64{}}
	err := w.run(ctx)
	if err != nil && !r.Partial {
		return GetResult{Receipt: w.result.Receipt}, err
	}
	w.result.Unanimous = false
	w.result.Receipt.Stale = w.countStale(got.Receipt)
	return w.result, err
}

// widening is the search for the writes of a session that an ordinary read has not found. It runs on
// the caller's goroutine, and only remaining is shared with the replicas' callbacks.
type widening struct {
	c        *Coordinator
	request  GetRequest
	route    route
	deadline time.Duration
	result   GetResult // has the merge of all objects so far

	replies    chan wideningReply // has room for every reply, so that callbacks never block
	digests    map[int]uint64     // the latest digest of each member that has replied, or 0 without an object
	quotaBytes int64              // bytes reserved from request.Room

	remaining     atomic.Int64 // replica calls in flight, plus one until run returns
	followUpBytes int64        // bytes reserved from MaxFollowUpBytes
}

// wideningRound is the state of concurrent reads of several members.
type wideningRound struct {
	unconfirmed int // members that have not replied successfully
	pending     int // calls in flight
	pendingUp   int // those of the calls that went to members that are up
}

type wideningReply struct {
	ReadReply
	round  *wideningRound
	member int
}

// run admits the widening as a request of its own, searches, and repairs the owners.
func (w *widening) run(ctx context.Context) (err error) {
	for err = errRingChanged; err == errRingChanged; {
		if w.route, err = w.c.routeForRequest(w.request.Key, w.request.N); err == nil {
			err = w.route.applyScope(w.request.readScope(), "")
		}
		if err == nil {
			err = w.c.startRequest(&w.route)
		}
	}
	if err != nil {
		return err
	}
	w.remaining.Store(1)
	defer w.release()
	w.route.view = w.c.cfg.Trace(ctx, w.route.view)
	w.replies = make(chan wideningReply, w.maxReplies())
	err = w.search(ctx)
	w.c.markResponded()
	if w.quotaBytes > 0 {
		defer w.request.Room.Give(w.quotaBytes)
	}
	switch {
	case err != nil || w.result.Object.Missing():
		return err
	case w.request.RepairBefore:
		return w.repairBeforeResponse(ctx)
	}
	w.repairInBackground()
	return nil
}

// maxReplies returns the number of reads in all rounds of search.
func (w *widening) maxReplies() int {
	rt := &w.route
	n := 2*len(rt.writeOwners()) + len(rt.allFallbacks())
	if rt.localZone() != "" {
		n += len(rt.owners) + len(rt.fallbacks)
	}
	return n
}

// release ends one replica call, or run itself. The last of them finishes the request.
func (w *widening) release() {
	if w.remaining.Add(-1) == 0 {
		w.c.followUpBytes.Add(-w.followUpBytes)
		w.c.finishRequest(&w.route)
	}
}

// search reads the owners, then the fallback nodes, and then the owners again, until the result
// descends the session.
//
// The session has lapsed only if every fallback node and, after them, every owner has replied without
// the writes. In the opposite order, a hint could be delivered and deleted between the two reads
// (invariant I8). An error proves nothing, and that includes the refusal of a recovering owner.
func (w *widening) search(ctx context.Context) error {
	rt := &w.route
	w.result.Session = SessionWidened
	until := min(w.deadline, w.c.peers.now()+maxWideningTime)
	patience := min(w.c.cfg.HintAfter, (until-w.c.peers.now())/2)

	// A local read turns to other zones only for writes that its own zone cannot supply.
	if rt.localZone() != "" {
		owners := w.startRound(rt.owners, false, until)
		hints := w.startRound(rt.fallbacks, true, until)
		if err := w.await(ctx, w.c.peers.now()+patience/2, owners, hints); err != nil || w.isSatisfied() {
			return err
		}
	}
	// An unresponsive owner must not delay the fallback nodes, which probably have its hint.
	first := w.startRound(rt.writeOwners(), false, until)
	if err := w.await(ctx, w.c.peers.now()+patience, first); err != nil || w.isSatisfied() {
		return err
	}
	hints := w.startRound(rt.allFallbacks(), true, until)
	if err := w.await(ctx, until, first, hints); err != nil || w.isSatisfied() {
		return err
	}
	last := first
	if len(rt.allFallbacks()) > 0 {
		if hints.unconfirmed > 0 && first.unconfirmed > 0 {
			return ErrSessionUnsatisfied
		}
		// Evaluate the hints now, because a reply that arrives during the next round is not before it.
		hints = &wideningRound{unconfirmed: hints.unconfirmed}
		last = w.startRound(rt.writeOwners(), false, until)
		if err := w.await(ctx, until, last); err != nil || w.isSatisfied() {
			return err
		}
	}
	// During a membership change, the writes may be on a member that the route does not include.
	if hints.unconfirmed+last.unconfirmed > 0 || !rt.view.Ring.Settled() || w.c.view().Ring != rt.view.Ring {
		return ErrSessionUnsatisfied
	}
	w.result.Session = SessionLapsed
	return nil
}

func (w *widening) isSatisfied() bool { return w.result.Object.Clock.Descends(w.request.Session) }

// startRound requests the object of each member, or its hints if asFallback is set. Members that are
// down are included, because gossip may be wrong.
func (w *widening) startRound(members []int, asFallback bool, until time.Duration) *wideningRound {
	rt, round := &w.route, &wideningRound{unconfirmed: len(members)}
	q := Read{Target: rt.target, Did: w.request.RequestID, Budget: until - w.c.peers.now()}
	if asFallback {
		q.Target = rt.hintTarget(rt.owners[0]) // The reply has the hints for all owners.
		q.Owners = rt.view.Owners(q.Target)
	}
	for _, member := range members {
		if q.Budget <= 0 || rt.isForceRemoved(member) {
			continue
		}
		if round.pending++; rt.isUp(member) {
			round.pendingUp++
		}
		if asFallback {
			w.c.stats.fallbackReads.Add(1)
		}
		w.remaining.Add(1)
		q.Done = func(r ReadReply) {
			w.replies <- wideningReply{r, round, member}
			w.release()
		}
		rt.view.Replicas[member].Read(q)
	}
	return round
}

// await merges the replies of any round until the session is satisfied, the given rounds have no call
// in flight, or the time is until. It waits for members that are down only for failureGracePeriod.
func (w *widening) await(ctx context.Context, until time.Duration, rounds ...*wideningRound) error {
	graceEnd := min(until, w.c.peers.now()+failureGracePeriod+w.route.farthestOwner())
	timer := time.NewTimer(0)
	defer timer.Stop()
	for !w.isSatisfied() && slices.ContainsFunc(rounds, func(r *wideningRound) bool { return r.pending > 0 }) {
		if !slices.ContainsFunc(rounds, func(r *wideningRound) bool { return r.pendingUp > 0 }) {
			until = graceEnd
		}
		timer.Reset(until - w.c.peers.now())
		select {
		case reply := <-w.replies:
			if err := w.onReply(reply); err != nil {
				return err
			}
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return contextError(ctx)
		case <-w.c.stop:
			return ErrClosed
		}
	}
	return nil
}

// onReply merges a reply into the result. It fails if the result no longer fits into the quota.
func (w *widening) onReply(r wideningReply) error {
	if r.round.pending--; w.route.isUp(r.member) {
		r.round.pendingUp--
	}
	if r.Err != nil {
		return nil
	}
	r.round.unconfirmed--
	w.digests[r.member] = 0
	if !r.Missing {
		w.digests[r.member] = r.Digest
		w.result.Object, _ = vclock.MergeOrLater(w.result.Object, r.Object)
		w.result.Did = w.result.Did || r.Did
	}
	w.updateReceipt()
	room, size := w.request.Room, w.result.Object.ValueBytes()
	if room == nil || size <= max(smallObjectBytes, w.quotaBytes) {
		return nil
	}
	if w.quotaBytes > 0 { // as in getCore.reserveQuota
		room.Give(w.quotaBytes)
		w.quotaBytes = 0
	}
	if !room.Take(size) {
		return ErrQuotaExceeded
	}
	w.quotaBytes = size
	return nil
}

// updateReceipt raises the counts in the receipt to the owners that have replied, and the fallback
// nodes that had a hint.
func (w *widening) updateReceipt() {
	owners, fallbacks := 0, 0
	zone := w.route.localZone()
	for member, digest := range w.digests {
		if slices.Contains(w.route.owners, member) {
			owners++
		} else if digest != 0 && (zone == "" || w.route.zoneOf(member) == zone) {
			fallbacks++
		}
	}
	r := &w.result.Receipt
	r.Primaries, r.Fallbacks = max(r.Primaries, owners), max(r.Fallbacks, fallbacks)
	r.Replicas = r.Primaries + r.Fallbacks
}

// countStale returns the number of owners that are known to have lacked part of the result. first is the receipt of the
// ordinary read, whose owners need not have replied again.
func (w *widening) countStale(first Receipt) int {
	if w.result.Object.Missing() {
		return 0
	}

	stale := 0
	merged := w.result.Object.Digest()
	for _, owner := range w.route.owners {
		if digest, replied := w.digests[owner]; replied && digest != merged {
			stale++
		}
	}

	if w.isSatisfied() { // Every owner of the ordinary read has lacked a write of the session.
		return max(stale, first.Primaries)
	}
	return max(stale, first.Stale)
}

// repairInBackground sends the result to the owners that are up and not known to have it, so that the
// session's next read needs no widening. The limits of other read repairs apply.
func (w *widening) repairInBackground() {
	c, rt, object := w.c, &w.route, w.result.Object
	if size := object.ValueBytes(); size > smallObjectBytes {
		if !c.reserveFollowUpBytes(0, size) {
			return
		}
		w.followUpBytes = size
	}
	m := Merge{
		Target: rt.target, Object: object, Encoded: c.encodeForMerge(object), Budget: c.followUpTime(object),
		Done: func(reply WriteReply) {
			if reply.Err != nil {
				c.stats.repairsFailed.Add(1)
			}
			c.followUps.Add(-1)
			w.release()
		},
	}
	digest := object.Digest()
	for _, owner := range rt.owners {
		if rt.isUp(owner) && w.digests[owner] != digest && c.startFollowUp() {
			c.stats.readRepairs.Add(1)
			w.remaining.Add(1)
			rt.view.Replicas[owner].Merge(m)
		}
	}
}

// repairBeforeResponse implements RepairBefore. It stores the result on a read quorum of the owners in
// each placement, in the same way as writeBack.
func (w *widening) repairBeforeResponse(ctx context.Context) error {
	var groups [2][]zoneGroup
	groups[0], groups[1] = w.route.zoneGroups()
	for i, placement := range []*otherPlacement{{owners: w.route.owners}, w.route.other} {
		if placement == nil {
			continue
		}
		g := &getOp{result: w.result}
		g.core.route, g.core.options, g.core.deadline = w.route, w.request.Options, w.deadline
		g.core.route.other = placement
		rt := g.core.route
		if err := w.c.startRequest(&rt); err == errRingChanged {
			return ErrSessionUnsatisfied // The client's retry uses the new owners.
		} else if err != nil {
			return err
		}
		if err := w.c.writeToOtherPlacement(ctx, g, &rt, groups[i]); err != nil {
			return err
		}
	}
	return nil
}
