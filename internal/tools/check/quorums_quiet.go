package check

import (
	"context"
	"time"

	"cartwheel/internal/base/timeutil"
)

// maxQuietPhase limits the quiet phase, apart from the repeats of its last trial.
const maxQuietPhase = 30 * time.Second

// runQuietPhase runs the trials of one client before the load and the faults begin. A load can hide
// a node's impatience with a distant owner, because every message from that owner is a sign of life.
func (r *Run) runQuietPhase(ctx context.Context) error {
	if r.info.Quorums == nil || !r.info.Quorums.Overlap() {
		return nil
	}

	w := newWorker(r, r.cfg.Clients) // The lower numbers belong to the clients of the load.
	defer w.closeTrials()
	if err := w.connectTrials(); err != nil {
		return err
	}

	until := r.startPhase("running one client", min(r.cfg.For/2, maxQuietPhase))
	w.trials.runQuietTrials(ctx, until)
	return ctx.Err()
}

// runQuietTrials runs trials until the deadline, and repeats those that are stale but exempt.
func (c *trialClient) runQuietTrials(ctx context.Context, until time.Time) {
	for c.waitForNextOp(ctx, until) {
		// The first write leaves the links idle, and gives every owner a value that can be stale.
		p := c.drawPlan()
		p.firstLevel = levelAll
		p.creator = p.writer

		t, isComplete := c.runTrial(ctx, p)
		if isComplete && !t.isFresh() && t.isExempt() {
			c.repeatTrial(ctx, p)
		}
	}
}

// repeatTrial repeats a trial until most repeats agree, or until a request fails. Each repeat first
// shows that the reader and the writer reach all owners.
func (c *trialClient) repeatTrial(ctx context.Context, p trialPlan) {
	var fresh, stale int
	for max(fresh, stale) < decisiveRepeats && timeutil.Sleep(ctx, repeatPause) == nil {
		p.repeat++
		current := c.get(ctx, c.startTrialOp(p, typeRead, levelAll), p.reader)
		if current == nil {
			return
		}

		p.firstContext = current.context
		t, isComplete := c.runTrial(ctx, p)
		switch {
		case !isComplete:
			return
		case t.isFresh():
			fresh++
		default:
			stale++
		}
	}
}
