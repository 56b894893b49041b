package buckets

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// dropReportInterval is the time between two progress lines.
	dropReportInterval = 500 * time.Millisecond
	// A key gets dropAttempts attempts, dropRetryDelay apart, which is long enough to survive the
	// failure of an owner.
	dropAttempts   = 3
	dropRetryDelay = time.Second
	// dropBusyTimeout is how long a key waits for busy owners. An owner with a full disk is busy
	// while it reclaims the space of the keys that have been deleted so far.
	dropBusyTimeout = 5 * time.Minute
)

// Background runs the reads and deletes of a drop at a lower priority than client requests.
type Background struct {
	Coordinator  keyops.Coordinator                     // its requests are not counted as client requests
	Linearizable keyops.Linearizable                    // serves consistent types; may be nil
	Wait         func(ctx context.Context, n int) error // blocks until the repair throttle allows n more replicas

	// ChargeOwners blocks until the throttles of the keys' owners allow their deletes. It may be nil.
	ChargeOwners func(ctx context.Context, keys []ring.Key) error

	// FreeExpired frees the expired values that were written up to the time before, under the keys that
	// start with prefix.Key. It calls read for each such linearizable key. It may be nil.
	FreeExpired func(ctx context.Context, prefix ring.Key, before time.Time, read func(ctx context.Context, key string) error) error
}

// addDropRoutes adds the routes that drop a bucket or a prefix. A drop counts as a list, both in the metrics and
// for the limit maxLists.
func (g *Group) addDropRoutes(rt *web.Router) {
	rt.AddTyped(web.Route{Method: http.MethodDelete, Path: "/buckets/{bucket}", Handler: g.dropBucket,
		Op: web.OpList, Permission: web.AdminBucket, V1Params: dropParams, UsesTime: true})
	rt.AddTyped(web.Route{Method: http.MethodDelete, Path: "/buckets/{bucket}/keys", Handler: g.dropPrefix,
		Op: web.OpList, Permission: web.AdminBucket, V1Params: dropParams, UsesTime: true})
}

var dropParams = []string{"confirm", "prefix", "before", "timeout", "partial"}

// drop is a job that deletes the keys of a bucket that have a prefix and were not written after a
// cutoff time. The cutoff is its only state. Lists omit deleted keys, so any node can resume the job
// if it is given the same prefix and cutoff.
type drop struct {
	group                *Group
	bucket               ring.Key
	prefix               string // "" selects all keys
	before               time.Time
	options              quorum.Options
	consistent           bool // the bucket's type is consistent
	total, dropped, kept atomic.Int64
	lacksOwners          atomic.Bool  // a list has read fewer owners than the quorums in options need
	isPartial            bool         // the client accepts lists that may miss writes
	mayMissWrites        atomic.Bool  // such a list has had gaps
	keptFutureKeys       atomic.Bool  // a key was kept whose timestamp lies in the future
	unchargedBytes       atomic.Int64 // the size of the values read since the last wait for the throttle
	pageSize             pageSize     // the size of the next page
	hasCountedKept       bool         // an earlier pass has counted the kept keys
	freeErr              error        // why expired values may remain; set before the drop ends
}

// dropProgress is one line of a drop's response. The last line has Done or Error set.
type dropProgress struct {
	Before  time.Time `json:"before"`
	Prefix  string    `json:"prefix,omitempty"`
	Total   int64     `json:"total"`
	Dropped int64     `json:"dropped"`
	Kept    int64     `json:"kept"`
	Done    bool      `json:"done,omitempty"`
	Partial bool      `json:"partial,omitempty"` // the drop has run to its end, and Error says what it may have left
	Error   string    `json:"error,omitempty"`
	Code    string    `json:"code,omitempty"`
}

// serveDrop deletes the keys that the query selects, and streams the progress. The
// bucket's properties remain. The drop stops if the client disconnects, and is rejected with 503 if
// maxLists lists and drops stay in flight for slotWait.
func (g *Group) serveDrop(c *web.Context, r *http.Request) *web.Error {
	d, e := g.newDrop(c, r)
	if e = cmp.Or(e, checkDropID(r)); e != nil {
		return e
	}
	if !g.awaitSlot(r.Context()) {
		return web.TryLater(web.Overloaded, "this node is already running its maximum of "+strconv.Itoa(maxLists)+" lists and bucket drops; "+
			"try again later")
	}
	defer func() { <-g.lists }()
	if d.consistent {
		c.Warn(dropLocksWarning)
	}
	c.Header()["Content-Type"] = []string{"application/x-ndjson"}
	c.Header()["X-Accel-Buffering"] = []string{"no"}

	// The entry precedes the deletes, because the node may crash before the drop ends.
	c.SetAuditAction("drop " + cmp.Or(d.bucket.Type, ring.DefaultType) + "/" + d.bucket.Bucket)
	c.AuditNow(r, http.StatusOK)

	c.WriteHeader(http.StatusOK)
	// Send the cutoff before deleting anything, so that the client can resume the drop.
	if d.currentProgress().send(c) != nil {
		return nil
	}
	log := g.cfg.Logger.With("type", d.bucket.Type, "bucket", d.bucket.Bucket, "prefix", d.prefix, "before", d.before)
	log.Info("bucket drop started", "client", r.RemoteAddr)
	err := d.runWithProgress(r.Context(), c)
	err = c.RevocationOr(err)
	last := d.lastLine(err, c.V1)
	// Only the client gets the error, because it can name a key.
	log.Info("bucket drop ended", "dropped", last.Dropped, "kept", last.Kept, "done", last.Done)
	_ = last.send(c) // An error means that the client has disconnected.
	return nil
}

// newDrop validates a drop request and returns the job, without starting it. The parameter
// "confirm" must repeat the bucket's name, "prefix" selects keys, and "before" is the cutoff, which
// defaults to now. It fails with 503 if the node is not ready.
func (g *Group) newDrop(c *web.Context, r *http.Request) (*drop, *web.Error) {
	bucket, e := web.PathKey(c)
	if e != nil {
		return nil, e
	}
	if e := g.router.CheckTypeCreated(bucket); e != nil {
		return nil, e
	}
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, web.BadRequest(web.BadParameter, web.MalformedQuery)
	}
	if q.Get("confirm") != bucket.Bucket {
		return nil, web.BadRequest(web.BadParameter, "this request deletes all keys in the bucket, or those with the given prefix; "+
			"to confirm, set the confirm query parameter to the bucket's name")
	}
	// Ignoring a dry_run or a misspelled "prefix" would delete more than the client intended. Every
	// release has this check, so a node that lacks "prefix" refuses it.
	for name := range q {
		if !slices.Contains(dropParams, name) {
			return nil, web.BadRequest(web.BadParameter, fmt.Sprintf("unknown query parameter %.40q: a drop accepts only %s",
				name, strings.Join(dropParams, ", ")))
		}
	}
	d := &drop{group: g, bucket: bucket, prefix: q.Get("prefix"), before: vclock.TimeOf(g.cfg.Clock.Now()).Wall()}
	if q.Has("prefix") && !hasValidPrefix(q) {
		return nil, web.BadRequest(web.BadParameter, fmt.Sprintf("prefix query parameter must be given once, with 1 to %d bytes; "+
			"omit it only to delete all keys in the bucket", web.MaxNameBytes))
	}
	if q.Has("before") {
		at, err := time.Parse(time.RFC3339, q.Get("before"))
		if d.before = at.UTC(); err != nil || d.before.Year() < 1970 || d.before.Year() > 9999 {
			return nil, web.BadRequest(web.BadParameter, "before query parameter must be a time like 2026-01-31T12:00:00Z")
		}
	}
	var partial coverage.Gaps
	if problem := SetPartial(&partial, web.Optional[string]{Value: q.Get("partial"), Set: q.Has("partial")}); problem != "" {
		return nil, web.BadRequest(web.BadParameter, problem)
	}
	d.isPartial = partial != nil
	if g.cfg.Lister == nil || g.cfg.Background == nil {
		return nil, web.NotReady()
	}
	if err := d.checkReady(); err != nil {
		return nil, ListError(err)
	}
	// With the bucket's own quorums, a read could miss a key that the list has found.
	properties := g.cfg.Properties.Set().Bucket(bucket.Type, bucket.Bucket)
	d.options = objects.StrictDeleteOptions(properties, g.cfg.Timeout)
	if d.consistent = properties.Consistent; d.consistent && g.cfg.Background.Linearizable == nil {
		return nil, web.NewError(http.StatusNotImplemented, web.Unavailable, "this server does not support consistent bucket types")
	}
	return d, nil
}

// checkReady returns an error if the drop should be resumed on another node, for example because
// this node is shutting down.
func (d *drop) checkReady() error {
	if reason := d.group.cfg.NotReady(); reason != "" {
		return web.NotReadyBecause(reason)
	}
	return nil
}

func (d *drop) currentProgress() dropProgress {
	return dropProgress{Before: d.before, Prefix: d.prefix, Total: d.total.Load(), Dropped: d.dropped.Load(), Kept: d.kept.Load()}
}

// lastLine returns the line that ends the response to a drop that has ended with err.
func (d *drop) lastLine(err error, isV1 bool) dropProgress {
	last := d.currentProgress()
	if shortfall := d.shortfall(); err == nil && shortfall != "" {
		last.Partial = true
		err = errors.New(shortfall)
	}

	if err == nil {
		last.Done = true
		return last
	}

	e := ListError(err)
	last.Error = e.Message(isV1)
	last.Code = e.LateCode(isV1)
	return last
}

// send sends the progress to the client as one line of JSON, and flushes it.
func (l dropProgress) send(c *web.Context) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	return c.SendChunk(append(text, '\n'))
}

// runWithProgress runs the drop and sends a progress line every dropReportInterval. It stops the
// drop if the client disconnects or the node is no longer ready.
func (d *drop) runWithProgress(ctx context.Context, c *web.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := d.run(ctx); err != nil {
			stop(err)
		}
		d.freeExpired(ctx)
	}()
	tick := time.NewTicker(dropReportInterval)
	defer tick.Stop()
	for {
		select {
		case <-done:
			return context.Cause(ctx)
		case <-tick.C:
			if err := errors.Join(d.checkReady(), d.currentProgress().send(c)); err != nil {
				stop(err)
			}
		}
	}
}

// run deletes the keys of the drop, except those written after the cutoff, and updates the drop's counters.
func (d *drop) run(ctx context.Context) error {
	var total int64
	err := d.readRange(func(q scan.Query) (err error) {
		total, err = d.group.cfg.Lister.Count(ctx, q)
		return err
	})
	if err = cmp.Or(err, d.checkOwners()); err != nil || total == 0 {
		return err
	}

	d.total.Store(total)
	err = d.deleteAll(ctx)
	return cmp.Or(err, d.checkOwners())
}

// freeExpired frees the space of the expired values, which the list omits and the drop does not count.
// A failure makes the drop partial, but does not stop it, because no reader can see those values.
func (d *drop) freeExpired(ctx context.Context) {
	background := d.group.cfg.Background
	if background.FreeExpired == nil || ctx.Err() != nil {
		return
	}

	prefix := d.bucket
	prefix.Key = d.prefix
	err := background.FreeExpired(ctx, prefix, d.before, d.expireVersion)
	if ctx.Err() == nil {
		d.freeErr = err
	}
}

// readRange calls read with the query for the keys that are being dropped, and remembers whether it has had gaps.
func (d *drop) readRange(read func(scan.Query) error) error {
	q := scan.Query{Type: d.bucket.Type, Bucket: d.bucket.Bucket, Prefix: d.prefix, Observer: d}
	if d.isPartial {
		q.Gaps = coverage.Gaps{}
	}

	err := read(q)
	if len(q.Gaps) > 0 {
		d.mayMissWrites.Store(true)
	}
	return err
}

// OnMissingOwners records that a partition has too few owners for the bucket's deletes. The list may then lack a key, or
// omit one whose tombstone a failed attempt has left on too few owners.
func (d *drop) OnMissingOwners(readable int) {
	exceedsReadable := func(l quorum.Level) bool { return l == quorum.LevelAll || int(l) > readable }
	if exceedsReadable(d.options.R) || exceedsReadable(d.options.W) {
		d.lacksOwners.Store(true)
	}
}

var errTooFewOwners = errors.New("fewer owners are reachable than the bucket's r, w or rw needs; repeat the drop when they are back")

// checkOwners returns an error if any list so far has read too few owners.
func (d *drop) checkOwners() error {
	if d.lacksOwners.Load() {
		return errTooFewOwners
	}
	return nil
}

// dropCause formats an error of the coordinator as one line for the client. For a missed quorum, it
// includes the first replica's error.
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

func (d *drop) keyOf(name string) ring.Key {
	return ring.Key{Type: d.bucket.Type, Bucket: d.bucket.Bucket, Key: name}
}

// deleteWithRetries deletes the key of a row unless it was written after the cutoff, and gives up after
// dropAttempts failures. An exhausted memory budget does not count as a failure, nor does a busy owner
// within dropBusyTimeout. If member is not nil, the first attempt trusts the row, and belongs to that member.
func (d *drop) deleteWithRetries(ctx context.Context, row *scan.Row, member *quorum.Member) error {
	for start, failures, isRetry := time.Now(), 0, false; ; member = nil {
		var kept bool
		var err error
		switch {
		case member != nil:
			kept, err = d.deleteIfOld(member, d.keyOf(row.Key), row.Object)
			member.Leave()
		case d.consistent:
			kept, err = d.deleteVersionIfOld(ctx, d.keyOf(row.Key))
		default:
			kept, err = d.readAndDelete(ctx, row, isRetry)
		}

		if kept && !d.hasCountedKept {
			d.kept.Add(1)
		}
		if errors.Is(err, errMissedWrite) {
			return err
		}

		// An exhausted memory budget is no failure, because the other workers will release their
		// memory.
		if !errors.Is(err, quorum.ErrQuotaExceeded) {
			isRetry = true
			if !ownerIsBusy(err) || time.Since(start) >= dropBusyTimeout {
				failures++
			}
		}
		if err == nil || failures == dropAttempts {
			return err
		}
		if timeutil.Sleep(ctx, dropRetryDelay) != nil {
			return err
		}
	}
}

// ownerIsBusy reports whether err is a missed quorum for which at least one owner has reported that
// it is busy.
func ownerIsBusy(err error) bool {
	missed, ok := errors.AsType[*quorum.UnsatisfiedError](err)
	return ok && slices.ContainsFunc(missed.Causes, func(cause error) bool {
		refused, ok := errors.AsType[*quorum.RefusedError](cause)
		return ok && refused.Reason == quorum.Busy
	})
}

// readAndDelete reads the key of a row, and deletes both what it has read and the row's versions like
// deleteIfOld. If isRetry is true, it also rewrites an existing tombstone, which the earlier attempt
// may have left on too few owners.
func (d *drop) readAndDelete(ctx context.Context, row *scan.Row, isRetry bool) (kept bool, err error) {
	key := d.keyOf(row.Key)
	got, err := d.group.cfg.Background.Coordinator.Get(ctx, quorum.GetRequest{Key: key, Room: &d.group.router.ResponseBudget, Options: d.options})
	if err != nil {
		return false, err
	}

	known, _ := vclock.MergeOrLater(got.Object, row.Object)
	hasDataType := d.options.DataType != crdt.None || crdt.HasState(crdt.Counter, known)

	switch {
	case known.Missing(), !isRetry && !known.Lives(d.group.cfg.Clock.Now(), false):
		return false, nil
	case hasDataType && row.HasWriteBeyond(got.Object) && !d.keepsAny(known):
		return false, errMissedWrite
	}
	return d.deleteIfOld(ctx, key, known)
}

// keepsAny reports whether any value of an object was written after the cutoff.
func (d *drop) keepsAny(o vclock.Object) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted && d.keeps(s.Time) })
}

// deleteIfOld replaces the values of a key's object by a tombstone, and counts the key as dropped. If a
// value was written after the cutoff, it deletes nothing and returns true.
func (d *drop) deleteIfOld(ctx context.Context, key ring.Key, o vclock.Object) (kept bool, err error) {
	d.unchargedBytes.Add(int64(o.Size()))
	if d.keepsAny(o) {
		return true, nil
	}
	_, err = d.group.cfg.Background.Coordinator.Delete(ctx, quorum.DeleteRequest{
		Key: key, Context: o.Context(), HasContext: true, HasReadCounter: crdt.HasState(crdt.Counter, o), Options: d.options,
	})
	if refused, ok := err.(*quorum.RefusedError); ok && refused.Reason == quorum.OldContext {
		return true, nil // The counter or sketch has been updated since the read.
	}
	if err == nil {
		d.dropped.Add(1)
	}
	return false, err
}
