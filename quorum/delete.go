package quorum

import (
	"context"
	"time"

	"cartwheel/internal/data/crdt"
)

// Delete writes a tombstone. If the request has a context, the tombstone replaces the values that
// the client has read.
//
// Without a context, Delete first reads the object. If the object has no live value, Delete writes
// nothing and sets NotFound. Otherwise the tombstone replaces the values that Delete has read, and
// a concurrently written value survives as a sibling. Delete returns the same errors as Get and
// Put.
func (c *Coordinator) Delete(ctx context.Context, r DeleteRequest) (DeleteResult, error) {
	if ctx.Err() != nil {
		return DeleteResult{}, contextError(ctx)
	}
	c.stats.deletes.Add(1)
	if r.DataType != crdt.None {
		return c.deleteTyped(ctx, r)
	}
	deadline := time.Now().Add(r.Timeout)
	w := PutRequest{Key: r.Key, Context: r.Context, RequestID: r.RequestID, Attempt: r.Attempt, Deleted: true, Options: r.Options}
	w.ReturnBody = r.ReturnBody
	var status SessionStatus
	if !r.HasContext {
		read, err := c.readBeforeDelete(ctx, &r, w)
		if err != nil {
			return DeleteResult{Receipt: read.Receipt}, err
		}
		// Expired values count as absent, because no reader can see them.
		if !read.Object.Lives(time.Now(), false) {
			return DeleteResult{NotFound: true, Session: read.Session, Object: read.Object, Receipt: read.Receipt}, nil
		}
		w.Context, status = read.Object.Context(), read.Session
		w.Timeout = time.Until(deadline)
	}
	written, err := c.runPut(ctx, &putOp{request: w, mayForward: true})
	return DeleteResult{Session: status, Written: written.Object, Receipt: written.Receipt}, err
}

// readBeforeDelete reads the object for a delete without a context. It first validates the quorums
// of the write w, so that their error does not depend on what the read finds.
func (c *Coordinator) readBeforeDelete(ctx context.Context, r *DeleteRequest, w PutRequest) (GetResult, error) {
	p := &putOp{request: w}
	p.c = c
	if err := p.resolveRoute(); err != nil {
		c.stats.countResult(err)
		return GetResult{}, err
	}
	return c.runSessionGet(ctx, &GetRequest{Key: r.Key, Room: r.Room, Session: r.Session, Options: r.Options})
}
