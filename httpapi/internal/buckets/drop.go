package buckets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	dropWorkers = 64                     // keys of one drop that are under way: enough to share a sync of the disk
	dropTells   = 500 * time.Millisecond // between two lines of the answer
	dropCost    = 3                      // a key is read and written at its owners, which is worth moving so many copies
	// A key gets dropTries, with dropPause between them. That outlasts the moment in which an owner dies.
	dropTries = 3
	dropPause = time.Second
	// A key that stays listed is checked dropRechecks times, which outlasts several rounds of hinted handoff.
	dropRechecks = 30
	// dropPatience is how long a key waits for busy owners. An owner with a full disk is busy while it reclaims the space
	// of the keys that were deleted so far.
	dropPatience = 5 * time.Minute
)

// Background is for work that gives way to clients.
type Background struct {
	Coordinator objects.Coordinator                    // whose requests do not count as those of clients
	Wait        func(ctx context.Context, n int) error // blocks until n more copies may be moved
}

// dropRoutes are the drops of buckets. A drop counts as a list, and takes the place of one.
func (g *Group) dropRoutes(rt *web.Router) {
	rt.AddTyped(web.Route{Method: http.MethodDelete, Path: "/buckets/{bucket}", Handler: g.dropBucket,
		Op: web.OpList, Permission: web.AdminBucket})
}

// drop deletes the keys of a bucket that were not written after an instant. The instant is all its state: lists leave out
// what is deleted, so any node that is told the instant goes on with the rest.
type drop struct {
	group                *Group
	bucket               ring.Key
	before               time.Time
	options              quorum.Options
	total, dropped, kept atomic.Int64
}

// dropLine is a line of the answer. The last one has Done or Error.
type dropLine struct {
	Before  time.Time `json:"before"`
	Total   int64     `json:"total"`
	Dropped int64     `json:"dropped"`
	Kept    int64     `json:"kept"`
	Done    bool      `json:"done,omitempty"`
	Error   string    `json:"error,omitempty"`
}

// dropBucket answers DELETE of a bucket. The drop ends when its client goes away.
func (g *Group) dropBucket(c *web.Context, r *http.Request) *web.Error {
	d, e := g.drop(c, r)
	if e != nil {
		return e
	}
	select {
	case g.lists <- struct{}{}:
		defer func() { <-g.lists }()
	default:
		return web.TryLater(web.Overloaded, "this node is already running its maximum of "+strconv.Itoa(maxLists)+" lists and bucket drops; "+
			"try again later")
	}
	c.Header()["Content-Type"] = []string{"application/x-ndjson"}
	c.Header()["X-Accel-Buffering"] = []string{"no"}
	c.WriteHeader(http.StatusOK)
	// The client is told the instant before anything is deleted.
	if d.line().send(c) != nil {
		return nil
	}
	log := g.cfg.Logger.With("type", d.bucket.Type, "bucket", d.bucket.Bucket, "before", d.before)
	log.Info("bucket drop started", "client", r.RemoteAddr)
	err := d.follow(r.Context(), c)
	last := d.line()
	if last.Done = err == nil; !last.Done {
		last.Error = listFailure(err).Text
	}
	log.Info("bucket drop ended", "dropped", last.Dropped, "kept", last.Kept, "err", err)
	_ = last.send(c) // an error means that the client is gone
	return nil
}

// drop reads the request.
func (g *Group) drop(c *web.Context, r *http.Request) (*drop, *web.Error) {
	bucket, e := web.PathKey(c)
	if e != nil {
		return nil, e
	}
	if e := g.router.CheckType(bucket); e != nil {
		return nil, e
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	if q.Get("confirm") != bucket.Bucket {
		return nil, web.BadRequest(web.BadParameter, "this request deletes all keys in the bucket; "+
			"to confirm, set the confirm query parameter to the bucket's name")
	}
	// To ignore a prefix, a dry_run or a misspelled before would delete more than was meant.
	for name := range q {
		if name != "confirm" && name != "before" && name != "timeout" {
			return nil, web.BadRequest(web.BadParameter, fmt.Sprintf("unknown query parameter %.40q: a drop applies to the whole bucket, "+
				"and accepts only confirm, before and timeout", name))
		}
	}
	d := &drop{group: g, bucket: bucket, before: vclock.TimeOf(time.Now()).Wall()}
	if q.Has("before") {
		at, err := time.Parse(time.RFC3339, q.Get("before"))
		if d.before = at.UTC(); err != nil || d.before.Year() < 1970 || d.before.Year() > 9999 {
			return nil, web.BadRequest(web.BadParameter, "before query parameter must be a time like 2026-01-31T12:00:00Z")
		}
	}
	if g.cfg.Lister == nil || g.cfg.Background == nil {
		return nil, web.NotReady()
	}
	if err := d.ready(); err != nil {
		return nil, web.TryLater(web.Unavailable, err.Error())
	}
	// With the bucket's own levels a read could miss what the list has found.
	d.options = objects.StrictDeleteOptions(g.cfg.Properties.Set().Bucket(bucket.Type, bucket.Bucket), g.cfg.Timeout)
	return d, nil
}

// ready returns why this node should leave the drop to another one, for example because it stops.
func (d *drop) ready() error {
	if why := d.group.cfg.NotReady(); why != "" {
		return errors.New("this node is not ready: " + why)
	}
	return nil
}

func (d *drop) line() dropLine {
	return dropLine{Before: d.before, Total: d.total.Load(), Dropped: d.dropped.Load(), Kept: d.kept.Load()}
}

func (l dropLine) send(c *web.Context) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return c.SendChunk(append(text, '\n'))
}

// follow runs the drop, and tells the client how far it is.
func (d *drop) follow(ctx context.Context, c *web.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		d.run(ctx, stop)
	}()
	tick := time.NewTicker(dropTells)
	defer tick.Stop()
	for {
		select {
		case <-ended:
			return context.Cause(ctx)
		case <-tick.C:
			if err := errors.Join(d.ready(), d.line().send(c)); err != nil {
				stop(err)
			}
		}
	}
}

// run deletes what the list has. It hands errors to stop, which ends ctx.
//
// A list also sees writes that exist only as hints, and a read does not. A second pass therefore
// checks the keys that are still listed after the first.
func (d *drop) run(ctx context.Context, stop func(error)) {
	total, err := d.group.count(ctx, d.query())
	if err != nil {
		stop(err)
	}
	if err != nil || total == 0 {
		return
	}
	d.total.Store(total)
	d.pass(ctx, stop, func(ctx context.Context, key string) error {
		kept, err := d.insist(ctx, key)
		if kept {
			d.kept.Add(1)
		}
		return err
	})
	if ctx.Err() == nil {
		d.pass(ctx, stop, d.recheck)
	}
}

func (d *drop) query() listing.Query {
	return listing.Query{Type: d.bucket.Type, Bucket: d.bucket.Bucket}
}

// pass calls do for every key of the bucket, on several goroutines.
func (d *drop) pass(ctx context.Context, stop func(error), do func(ctx context.Context, key string) error) {
	keys := make(chan string)
	var workers sync.WaitGroup
	for range dropWorkers {
		workers.Go(func() {
			for key := range keys {
				if err := do(ctx, key); err != nil {
					stop(fmt.Errorf("delete the key %q: %s", key, dropCause(err)))
				}
			}
		})
	}
	if err := d.list(ctx, keys); err != nil {
		stop(err)
	}
	close(keys)
	workers.Wait()
}

var errStillListed = errors.New("the key's latest write has not reached a majority of its owners yet; " +
	"repeat the drop when hinted handoff has finished")

// recheck deletes a key until it is no longer listed, unless it was written after the drop began.
func (d *drop) recheck(ctx context.Context, key string) error {
	q := d.query()
	q.Prefix, q.Limit = key, 1
	for range dropRechecks {
		if kept, err := d.insist(ctx, key); kept || err != nil {
			return err
		}
		listed := false
		err := d.group.names(ctx, q, func(names []string) error { listed = names[0] == key; return nil })
		if err != nil || !listed {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(dropPause):
		}
	}
	return errStillListed
}

// dropCause returns, in one line, what a client would be told of an error of the coordinator: the error itself and the
// first reason that a replica gave.
func dropCause(err error) string {
	if missed, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		if len(missed.Causes) == 0 {
			return web.UnsatisfiedLine(missed)
		}
		return web.UnsatisfiedLine(missed) + ": " + web.OneLine(missed.Causes[0])
	}
	e := web.ExplainError(err)
	if e.Status == http.StatusInternalServerError {
		return web.OneLine(err)
	}
	line, _, _ := strings.Cut(e.Text, "\n")
	return line
}

// list sends the keys at the pace of the node.
func (d *drop) list(ctx context.Context, keys chan<- string) error {
	return d.group.names(ctx, d.query(), func(names []string) error {
		for some := range slices.Chunk(names, dropWorkers) {
			if err := d.group.cfg.Background.Wait(ctx, dropCost*len(some)); err != nil {
				return err
			}
			for _, key := range some {
				keys <- key
			}
		}
		return nil
	})
}

// insist deletes a key, with several tries. kept says that the key is newer than the drop, and stays.
func (d *drop) insist(ctx context.Context, name string) (kept bool, err error) {
	key := d.bucket
	key.Key = name
	for began, failures, again := time.Now(), 0, false; ; {
		kept, err := d.delete(ctx, key, again)
		if !errors.Is(err, quorum.ErrNoRoom) { // the other workers may have the room, and give it back
			again = true
			if !ownerIsBusy(err) || time.Since(began) >= dropPatience {
				failures++
			}
		}
		if err == nil || failures == dropTries {
			return kept, err
		}
		select {
		case <-ctx.Done():
			return false, err
		case <-time.After(dropPause):
		}
	}
}

// ownerIsBusy reports whether a request missed its quorum, and an owner has asked to try again later.
func ownerIsBusy(err error) bool {
	missed, ok := errors.AsType[*quorum.UnsatisfiedError](err)
	return ok && slices.ContainsFunc(missed.Causes, func(cause error) bool {
		refused, ok := errors.AsType[*quorum.RefusedError](cause)
		return ok && refused.Reason == quorum.Busy
	})
}

// delete writes a tombstone over what it reads, unless some of that is newer than the drop. again says that an earlier
// try may have left its tombstone on too few owners.
func (d *drop) delete(ctx context.Context, key ring.Key, again bool) (kept bool, err error) {
	c := d.group.cfg.Background.Coordinator
	got, err := c.Get(ctx, quorum.GetRequest{Key: key, Room: &d.group.router.ResponseBudget, Options: d.options})
	if err != nil || got.Object.Missing() || !again && !got.Object.Lives(time.Now(), false) {
		return false, err
	}
	if slices.ContainsFunc(got.Object.Siblings, func(s vclock.Sibling) bool { return !s.Deleted && s.Time.Wall().After(d.before) }) {
		return true, nil
	}
	_, err = c.Delete(ctx, quorum.DeleteRequest{Key: key, Context: got.Object.Context(), HasContext: true, Options: d.options})
	if err == nil {
		d.dropped.Add(1)
	}
	return false, err
}
