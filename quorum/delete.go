package quorum

import (
	"context"
	"time"
)

// Delete writes a tombstone. With a context it covers what the client had read, whatever
// there is now. Without one the object is read first: if nothing live is found the answer is
// NotFound and nothing is written; else the tombstone covers what was read, and a value
// written meanwhile stays as its sibling. Errors are those of Get and Put.
func (c *Coordinator) Delete(ctx context.Context, r DeleteRequest) (DeleteResult, error) {
	if ctx.Err() != nil {
		return DeleteResult{}, contextError(ctx)
	}
	c.stats.deletes.Add(1)
	deadline := time.Now().Add(r.Timeout)
	w := PutRequest{Key: r.Key, Context: r.Context, RequestID: r.RequestID, Attempt: r.Attempt, Deleted: true, Options: r.Options}
	if !r.HasContext {
		// Impossible write levels are refused whatever the read would find.
		p := &put{request: w}
		p.c = c
		if err := p.check(); err != nil {
			c.stats.count(err)
			return DeleteResult{}, err
		}
		read, err := c.get(ctx, &GetRequest{Key: r.Key, Room: r.Room, Options: r.Options})
		if err != nil {
			return DeleteResult{Receipt: read.Receipt}, err
		}
		// Also if all values have expired: there is nothing to delete that a reader would see.
		if !read.Object.Lives(time.Now(), false) {
			return DeleteResult{NotFound: true, Object: read.Object, Receipt: read.Receipt}, nil
		}
		w.Context = read.Object.Context()
		w.Timeout = time.Until(deadline)
	}
	written, err := c.put(ctx, &put{request: w, mayForward: true})
	return DeleteResult{Receipt: written.Receipt}, err
}
