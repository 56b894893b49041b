package objects

import (
	"context"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// writeResult is the result of an acknowledged put or update.
type writeResult struct {
	quorum.PutResult
	// outdated, if not nil, is the reason why Object still lacks writes that the session has seen. The
	// response must not show the object then.
	outdated error
}

// write sends a put or update to the coordinator. Single requests and the lines of a batch share it.
func (g *Group) write(ctx context.Context, o *objectRequest, put quorum.PutRequest) (done writeResult, err error) {
	if o.session == nil {
		done.PutResult, err = g.cfg.Coordinator.Put(ctx, put)
		return done, err
	}
	deadline := time.Now().Add(put.Timeout)
	read := quorum.GetRequest{Key: put.Key, Room: &g.router.ResponseBudget, Options: put.Options}
	if put.Update != nil && put.Update.RequiresRead() && len(o.session.next) > 0 {
		// A removal without a context must find what the session has seen. This read fails early if that is
		// impossible, and drops lapsed dots. The owner that applies the update then reads the other dots.
		if got, err := o.session.Get(ctx, read); err != nil {
			done.Receipt = got.Receipt
			return done, err
		}
		put.Update.Context, put.Timeout = o.session.next, time.Until(deadline)
	}
	if done.PutResult, err = o.session.Put(ctx, put); err == nil && put.ReturnBody {
		read.Timeout = time.Until(deadline)
		done.Object, done.outdated = o.session.catchUp(ctx, done.Object, read)
	}
	return done, err
}

// outdatedError returns the response to a put whose object cannot be shown. Unlike an update, a put cannot
// respond with 204, because after returnbody=true that status means an empty value.
func (w *writeResult) outdatedError() *web.Error {
	e, _ := web.ClassifyError(w.outdated)
	e.Text += writeWasStored + "\n"
	return e
}
