package objects

import (
	"context"
	"fmt"
	"strings"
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
	warnings []string // sentences for the client
}

// write sends a put or update to the coordinator. Single requests and the lines of a batch share it.
func (g *Group) write(ctx context.Context, o *objectRequest, put quorum.PutRequest) (done writeResult, err error) {
	var deadline time.Time
	if o.session != nil {
		deadline = time.Now().Add(put.Timeout)
	}
	read := quorum.GetRequest{Key: put.Key, Room: &g.router.ResponseBudget, Options: put.Options}
	if o.session != nil && len(o.session.next) > 0 && put.Update != nil && put.Update.RequiresRead() {
		// A removal without a context must find what the session has seen. This read fails early if that is
		// impossible, and drops lapsed dots. The owner that applies the update then reads the other dots.
		if got, err := o.session.Get(ctx, read); err != nil {
			done.Receipt = got.Receipt
			return done, err
		}
		put.Update.Context, put.Timeout = o.session.next, time.Until(deadline)
	}
	showsObject := put.ReturnBody
	put.ReturnBody = showsObject || mayBeReplay(&put)
	if done.PutResult, err = g.coordinatorFor(o).Put(ctx, put); err != nil {
		return done, err
	}
	if mayBeReplay(&put) && isOutdatedReplay(&put, done.Object, time.Now()) {
		done.warnings = append(done.warnings, replayWarning)
	}
	if put.Update != nil {
		if precision, isCoarse := put.Update.CoarseMerge(); isCoarse {
			done.warnings = append(done.warnings, fmt.Sprintf("The merged sketch has the precision %d, which is below the bucket's "+
				"hll_precision, so the estimates of this key are less accurate until the key is deleted.", precision))
		}
	}
	if o.session != nil && showsObject {
		read.Timeout = time.Until(deadline)
		done.Object, done.outdated = o.session.catchUp(ctx, done.Object, read)
	}
	return done, nil
}

// warn adds the warnings to the response of a single request.
func (w *writeResult) warn(c *web.Context) {
	for _, sentence := range w.warnings {
		c.Warn(sentence)
	}
}

// warningText returns the warnings for the result of a batch line.
func (w *writeResult) warningText() string { return strings.Join(w.warnings, " ") }

// outdatedError returns the response to a put whose object cannot be shown. Unlike an update, a put cannot
// respond with 204, because after returnbody=true that status means an empty value.
func (w *writeResult) outdatedError() *web.Error {
	e, _ := web.ClassifyError(w.outdated)
	e.Text += writeWasStored + "\n"
	return e
}
