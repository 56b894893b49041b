package quorum

import (
	"context"
	"time"
)

// This file shows the steps of a read. A round asks some replicas, merges their replies, and
// repairs the stale owners. In a healthy cluster, a GET is one round, which is Dynamo's get. Each
// further step runs only for its reason, and adds what it finds to the result so far:
//
//	step                    reason                                       file
//	runRound                every read needs its quorums                 get.go, get_core.go
//	addOutvotedOwners       fallback nodes were faster than the owners   wanted_fallbacks.go
//	addWantedOwners         the read wants more owners than it needs     wanted.go
//	searchForSession        the result lacks a write of the session      session.go
//	readWithoutLateCopies   a sibling may already have been replaced     get_late_copy.go
//
// A read also starts again in two rare cases: Get repeats a failed partial read after this node was
// paused, and writeBack repeats a round whose ring has changed.

// Get reads an object. It requests the full object from one owner, and digests from as many other
// owners as the quorums need. It then fetches the objects whose digests differ, and returns the
// merge of all objects. With Sloppy, fallback nodes replace the owners that fail or are down, as
// far as the quorums require.
//
// Get repairs the stale owners that it finds after it has returned, or before it returns if
// RepairBefore is set. A missing or deleted key is not an error; see [vclock.Object.Missing]. Get
// returns when the quorums are met or can no longer be met, when the timeout expires, or when ctx
// is done.
//
// The returned Object is shared with read repairs in flight and must not be modified. After an
// error, the Receipt holds as much as is known.
func (c *Coordinator) Get(ctx context.Context, r GetRequest) (GetResult, error) {
	if ctx.Err() != nil {
		return GetResult{}, contextError(ctx)
	}
	c.stats.gets.Add(1)

	defer c.cfg.Grace.Hold().Release()
	r.dropsLateCopies = !r.Partial
	got, err := c.read(ctx, r)

	// The replicas may have replied while this node was paused.
	missedReplies := err != nil && r.Partial && ctx.Err() == nil
	if missedReplies && c.cfg.HasJustResumed != nil && c.cfg.HasJustResumed() {
		return c.read(ctx, r)
	}
	return got, err
}

// read runs the steps for Get, and for the coordinator's own reads before a write. The caller must
// hold Config.Grace. Otherwise a value could be deleted and reaped between two steps, and the repair
// of the second step would bring the value back.
func (c *Coordinator) read(ctx context.Context, r GetRequest) (GetResult, error) {
	times := r.timesFrom(c.peers.now())
	wantsMoreOwners := c.wantsWiderRead(&r)
	if wantsMoreOwners {
		r.AllowStub = false // A stub cannot be merged with their replies.
	}

	got, err := c.runRound(ctx, &r)
	if got.hasOutvotedOwners && !r.isEventual {
		got, err = c.addOutvotedOwners(ctx, &r, got, err, times)
	}
	if err == nil && wantsMoreOwners {
		got, err = c.addWantedOwners(ctx, r, got, times)
	}
	if err == nil && !got.Object.Clock.Descends(r.Session) {
		got, err = c.searchForSession(ctx, r, got, times.start+r.Timeout)
	}
	if err == nil && got.mayHaveLateCopy && r.dropsLateCopies {
		got = c.readWithoutLateCopies(ctx, r, got, times.deadline)
	}
	return got, err
}

// readTimes holds the times that the steps of a read share.
type readTimes struct {
	start    time.Duration
	deadline time.Duration // when the read's own timeout expires
	latest   time.Duration // the deadline plus the spare time
}

func (r *GetRequest) timesFrom(now time.Duration) readTimes {
	deadline := now + r.Timeout
	return readTimes{start: now, deadline: deadline, latest: deadline + r.spareTime}
}

// roundOptions holds what distinguishes a further round, or a round before a write, from the first
// round of a GET. That first round has the zero value.
type roundOptions struct {
	earlier       *GetResult    // what another round has found, which this round merges and repairs too
	spareTime     time.Duration // the most that distant owners may add to Timeout
	patience      time.Duration // replaces Config.HintAfter in a partial round, which then needs no reply to stop
	asksAllOwners bool          // the round queries all owners at once, instead of as many as the quorums need
	includeRecent bool          // see Read.IncludeRecent
	since         int64         // see Read.Since
	uncounted     bool          // a failure does not count in Stats, because no request fails with it
	votesOnly     bool          // only the votes matter, so a large object is neither kept nor repaired
}
