package quorum

import (
	"context"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// Delete writes a tombstone. If the request has a context, the tombstone replaces the values that
// the client has read. In a bucket with a data type, a delete is an update that removes the whole value.
//
// Without a context, Delete first reads the object from R owners. If the object has no live value, Delete sets
// NotFound, and usually writes nothing. Otherwise the tombstone replaces the values that Delete has read, and
// a concurrent write survives. Delete returns the same errors as Get and Put.
func (c *Coordinator) Delete(ctx context.Context, r DeleteRequest) (result DeleteResult, err error) {
	if ctx.Err() != nil {
		return result, contextError(ctx)
	}
	c.stats.deletes.Add(1)
	w := PutRequest{Key: r.Key, RequestID: r.RequestID, Attempt: r.Attempt, Since: r.Since, ReturnBody: r.ReturnBody, Options: r.Options}
	w.HasRead = r.HasRead || !r.HasContext
	if r.DataType == crdt.None {
		w.Context, w.Deleted = r.Context, true
	} else {
		w.Update = &crdt.Update{Operation: crdt.Delete(r.DataType), Context: r.Context.Unmarked(), HasContext: r.HasContext}
	}
	if !r.HasContext {
		var mustWrite bool
		if result, mustWrite, err = c.findValuesToDelete(ctx, &r, &w); !mustWrite {
			return result, err
		}
	}

	// The PreviousRelease rejects a put with this flag.
	needsCounter := r.HasReadCounter && !c.cfg.HasPreviousRelease()
	w.IsContextShort = w.Update == nil && (r.IsContextShort || needsCounter)

	written, err := c.runWrite(ctx, w, true, false)
	result.Written, result.Receipt = written.Object, written.Receipt
	return result, err
}

// findValuesToDelete reads the object for a delete without a context, and completes the write w. It first validates the
// quorums of w, so that their error does not depend on what the read finds.
func (c *Coordinator) findValuesToDelete(ctx context.Context, r *DeleteRequest, w *PutRequest) (result DeleteResult, mustWrite bool, err error) {
	p := &putOp{shell: shell{c: c}, request: *w}
	if err := p.resolveRoute(); err != nil {
		c.stats.countResult(err)
		return result, false, err
	}

	defer c.cfg.Grace.Hold().Release()
	plan := p.planRead(ForDeletion)
	plan.Room, plan.Session = r.Room, r.Session
	read, err := plan.Run(ctx, c.read, &w.Timeout)
	if result.Session, result.Receipt = read.Session, read.Receipt; err != nil {
		return result, false, err
	}
	now := p.core.route.view.Clock.Now()
	mustWrite = read.Object.Lives(now, false) // Expired values count as absent, because no reader can see them.
	if w.Update == nil {
		w.Context, result.NotFound = read.Object.Context(), !mustWrite
		r.HasReadCounter = crdt.HasState(crdt.Counter, read.Object)
	} else {
		if p.needsReadContext() {
			w.Update = withReadContext(w.Update, read.Object)
		} else if read.Session != SessionLapsed {
			w.Update.Context = r.Session
		}
		value, err := crdt.Read(r.DataType, read.Object, now)
		result.NotFound = err == nil && !value.Exists() && !crdt.HasRequest(read.Object, r.RequestID)
		// A sibling can be live although the join is empty, and keeps the key in lists. A delete with
		// a request id is written in any case, so that its retry cannot remove a newer value.
		mustWrite = mustWrite || !result.NotFound || r.RequestID != vclock.RequestID{}
	}
	if result.NotFound {
		result.Object = read.Object
	}

	// The tombstone may come from an attempt that has missed its W, and a read of fewer replicas would still find the value.
	exceedsMajority := w.W == LevelAll || p.core.quorums.w > len(p.core.route.owners)/2+1
	mustRenewTombstone := exceedsMajority && !read.Object.Missing()

	// An expired state can return with a renewal, and a key with many such states refuses updates until it is deleted.
	hasState := r.HasReadCounter || w.Update != nil && crdt.HasState(r.DataType, read.Object)
	return result, mustWrite || mustRenewTombstone || hasState, nil
}
