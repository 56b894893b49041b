package objects

import (
	"context"
	"net/http"
	"time"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// RowVisitor receives the result for a row, which has the status 200, 300, 404 or 409, and no receipt.
type RowVisitor = func(key string, result *render.Result) error

// RenderRows calls visit for the rows of a range read of q, in order. A row is shown as it is if its
// owners agree and meet the bucket's read quorum. Any other key is read again, which also repairs it.
//
// A read that fails stops RenderRows with a *web.Error, or with the error of ctx or of the lister. An
// error from visit also stops it, and is returned.
func (r *Renderer) RenderRows(ctx context.Context, lister scan.Lister, q scan.Query, rows []scan.Row, visit RowVisitor) error {
	var unreadKeys []string
	var unread []int // the indices of their rows
	now := r.template.Config.Clock.Now()
	options := &r.template.Options
	isLinearizable := r.template.Kind != keyops.OrdinaryType
	needsEachRead := isLinearizable || options.RepairBefore || r.readsEachKey

	for i := range rows {
		if needsEachRead || !rows[i].CanReplaceRead(now, options.R, options.PR, options.NodeConfirms) {
			unreadKeys = append(unreadKeys, rows[i].Key)
			unread = append(unread, i)
		}
	}

	frozen, next := r.at(now), 0
	renderBefore := func(end int) error {
		for ; next < end; next++ {
			if err := frozen.visitObject(rows[next].Key, rows[next].Object, visit); err != nil {
				return err
			}
		}
		return nil
	}

	err := r.readEach(ctx, unreadKeys, func(read *LineResult) error {
		if err := renderBefore(unread[0]); err != nil {
			return err
		}
		row := &rows[next]
		next++
		unread = unread[1:]

		if isLinearizable {
			return visit(row.Key, &read.Result)
		}

		if err := row.LoadIfUnconfirmed(ctx, read.OwnersRead, lister, q); err != nil {
			return err
		}

		merged, wasMissed, err := row.AddTo(ctx, read.Object, lister, q)
		switch {
		case err != nil:
			return err
		case wasMissed:
			return frozen.visitObject(row.Key, merged, visit)
		}
		return visit(row.Key, &read.Result)
	})
	if err != nil {
		return err
	}
	return renderBefore(len(rows))
}

// at returns a Renderer whose clock stands still, so that no value expires while it waits for a slow client.
func (r *Renderer) at(now time.Time) *Renderer {
	config := *r.template.Config
	config.Clock = cluster.Clock{Source: stoppedClock(now)}

	frozen := &Renderer{template: r.template}
	frozen.template.Config = &config
	return frozen
}

type stoppedClock time.Time

func (c stoppedClock) Now() time.Time { return time.Time(c) }
func (c stoppedClock) Confirm() error { return nil }

func (r *Renderer) visitObject(key string, object vclock.Object, visit RowVisitor) error {
	result, err := r.Render(key, object, true)
	if err != nil {
		return &web.Error{Status: http.StatusInternalServerError, Text: err.Error() + "\n"}
	}
	return visit(key, &result)
}
