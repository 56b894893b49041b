package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

const (
	keysPerCheckpoint = 1000      // keys that are copied between two checkpoint lines
	maxBuckets        = 1_000_000 // per import
	// maxExhaustedKeys is the number of keys between two checkpoints that may exhaust their
	// retries. If more do, the import stops, because the cause is a cluster and not the keys.
	maxExhaustedKeys = 8
	// maxEncodingFailures is how often a request may fail in a way that Riak's data can cause, before the import checks
	// whether other requests succeed.
	maxEncodingFailures = 3
)

// Importer copies buckets of one bucket type from Riak. Set its exported fields before calling any
// method.
type Importer struct {
	From       *Riak
	Client     *client.Client
	Type       string
	Replace    bool          // the last pass: read all primaries, overwrite different values, and verify Riak's lists
	KeepProps  bool          // do not copy any bucket properties
	Workers    int           // number of keys copied concurrently, at least 1
	RetryFor   time.Duration // how long to retry transient errors; 0 disables retries
	Checkpoint *Checkpoint   // may be nil; the last pass neither resumes from it nor advances it
	DryRun     bool          // only compare the properties, and write nothing
	KeyFile    io.Reader     // percent-encoded keys, one per line, that replace Riak's list in one Run; may be nil
	// DeleteSurplus deletes the keys that have no value in Riak. It needs Replace and OnDelete, and excludes KeyFile.
	DeleteSurplus bool
	// OnDelete is called for each deleted key. The calls are serialized.
	OnDelete func(key client.Key)
	// OnKeyError is called for each key that differs, was deleted in Cartwheel, or has failed. The
	// calls are serialized.
	OnKeyError func(key client.Key, why error)

	dataType       client.DataType // of the current bucket, or empty
	bucketsInDoubt bool            // Riak's lists of buckets were incomplete, or disagreed
	missingType    map[string]any  // see MissingType
	overload       overloadRetrier

	mu       sync.Mutex
	progress ImportProgress
}

// ImportProgress is the progress or the result of importing one bucket. Each key that Riak lists is
// counted in exactly one of Copied, Same, Differ, Gone, Failed and Deleted.
type ImportProgress struct {
	Bucket   string `json:"Bucket"`
	Next     uint64 `json:"Next"` // all keys with a lower rank are done; see keySpool
	Copied   int64  `json:"Copied"`
	Same     int64  `json:"Same"`   // already had the same values in Cartwheel
	Differ   int64  `json:"Differ"` // have different values in Cartwheel, which are kept
	Gone     int64  `json:"Gone"`   // were deleted in Cartwheel, and stay deleted
	Failed   int64  `json:"Failed"`
	Deleted  int64  `json:"Deleted"`            // are deleted in Riak
	Siblings int64  `json:"Siblings"`           // keys in Copied and Same that have siblings
	Unlisted int64  `json:"Unlisted,omitempty"` // keys in InRiak that a list of the last pass has missed
	Stale    int64  `json:"Stale,omitempty"`    // have a value in Cartwheel that should have been deleted
	Digest   uint64 `json:"Digest,omitempty"`   // identifies the file of keys to which Next refers

	Listed      int64    `json:"-"` // entries in Riak's longest key list, including duplicates
	Removed     int64    `json:"-"` // surplus keys that were deleted in Cartwheel
	ListError   error    `json:"-"` // why Riak could not list all keys, or nil
	InCartwheel int64    `json:"-"` // keys that Cartwheel counts after the import
	Notes       []string `json:"-"` // messages for the user, mostly about properties
	Refused     error    `json:"-"` // why the bucket cannot be imported at all, or nil
	Retrying    error    `json:"-"` // the transient error that is being retried, or nil
}

// bucketImport is the state of one call of Run.
type bucketImport struct {
	*Importer
	to         *storer
	limit      valueLimit
	largeSlots chan struct{}

	list          *keySpool
	completeLists int // how many of Riak's lists in the spool are complete

	// Importer.mu guards these fields while keys are processed.
	surplus      *keySpool // the keys that DeleteSurplus is to delete
	hasOtherKeys bool      // Cartwheel keeps keys of which Riak has no trace
}

// Progress returns the progress of the current bucket.
func (m *Importer) Progress() ImportProgress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.progress
}

func (m *Importer) updateProgress(change func(*ImportProgress)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.progress)
}

func (m *Importer) note(format string, args ...any) {
	m.updateProgress(func(p *ImportProgress) { p.Notes = append(p.Notes, fmt.Sprintf(format, args...)) })
}

// Run imports one bucket, and then counts its keys in Cartwheel. It resumes from the checkpoint, if
// there is one. It creates the bucket type if necessary, and may copy Riak's sibling properties to
// an empty bucket. An error means that the import was aborted. Problems with single keys or with
// the bucket itself are reported in the result.
func (m *Importer) Run(ctx context.Context, name string) (_ ImportProgress, err error) {
	m.updateProgress(func(p *ImportProgress) { *p = m.activeCheckpoint().savedProgress(name) })
	b := bucketImport{
		Importer:   m,
		to:         &storer{client: m.Client.RiakAPI(), bucket: client.Bucket{Type: m.Type, Name: name}},
		largeSlots: make(chan struct{}, maxLargeCopies),
	}
	if b.list, err = newKeySpool(); err != nil {
		return m.Progress(), err
	}
	defer b.list.file.Close()
	if b.surplus, err = newKeySpool(); err != nil {
		return m.Progress(), err
	}
	defer b.surplus.file.Close()

	err = b.run(ctx)
	if err != nil && m.affectsOneBucket(ctx, err) {
		m.refuseBucket("%w", err)
		err = nil
	}
	return m.Progress(), cmp.Or(ctx.Err(), err)
}

func (b *bucketImport) run(ctx context.Context) error {
	if err := b.overload.run(ctx, b.RetryFor, func() error { return b.prepareBucket(ctx) }); err != nil || b.Progress().Refused != nil || b.DryRun {
		return err
	}
	if err := b.copyListedKeys(ctx); err != nil {
		return err
	}
	if p := b.Progress(); p.InRiak()+p.Deleted == 0 && p.ListError == nil {
		b.note("Riak lists no keys in this bucket; check the bucket name and the bucket type")
	}

	if b.Replace && b.KeyFile == nil {
		if err := b.checkUnlistedKeys(ctx); err != nil {
			return err
		}
	}
	if err := b.deleteSurplus(ctx); err != nil {
		return err
	}

	return b.retryTransient(ctx, func() error {
		count, err := b.Client.Count(ctx, b.to.bucket, client.ListOptions{Timeout: listTimeout, Scope: client.ScopeCluster})
		b.updateProgress(func(p *ImportProgress) { p.InCartwheel = count })
		return err
	})
}

// affectsOneBucket reports whether the import can continue with other buckets after an error.
func (m *Importer) affectsOneBucket(ctx context.Context, err error) bool {
	if e, fromRiak := errors.AsType[riakError](err); fromRiak {
		return !m.isRiakDown(ctx, m.anyBucket(), e)
	}
	return errors.Is(err, client.ErrBadRequest) || errors.Is(err, client.ErrTooLarge)
}

// copyListedKeys copies the keys that Riak lists, except those that the checkpoint records as done. It advances the
// checkpoint after every keysPerCheckpoint keys.
func (b *bucketImport) copyListedKeys(ctx context.Context) error {
	if b.Progress().Next >= endRank && b.KeyFile == nil {
		b.noteResumption()
		return nil
	}
	if err := b.spoolKeys(ctx); err != nil {
		return err
	}

	// Only a file must be unchanged. An import could never resume if it depended on Riak's lists,
	// which writers keep changing.
	if b.KeyFile != nil {
		digest, err := b.list.digest()
		if err != nil {
			return err
		}
		b.updateProgress(func(p *ImportProgress) {
			if !mayResume(*p, digest) {
				*p = ImportProgress{Bucket: p.Bucket, Digest: digest, Listed: p.Listed, ListError: p.ListError, Notes: p.Notes}
			}
		})
	}

	b.noteResumption()
	err := b.list.eachStep(b.Progress().Next, func(keys []rankedKey) error {
		if err := b.copyKeys(ctx, keys); err != nil {
			return err
		}
		return b.advanceCheckpoint(keys[len(keys)-1].rank + 1)
	})
	if err != nil {
		return err
	}
	return b.advanceCheckpoint(endRank)
}

// activeCheckpoint returns nil in the last pass, because any value may have changed since an
// earlier run compared it.
func (m *Importer) activeCheckpoint() *Checkpoint {
	if m.Replace {
		return nil
	}
	return m.Checkpoint
}

// noteResumption warns if part of the bucket's result comes from an earlier run.
func (b *bucketImport) noteResumption() {
	if b.Progress().Next > 0 {
		b.note("resumed from the checkpoint, without comparing the finished part again; " +
			"if keys have failed or changed, import again with --replace")
	}
}

// advanceCheckpoint records in the progress and in the checkpoint file that all keys with a lower
// rank are done. A key's rank is a hash of its name, and determines the order of the import.
func (m *Importer) advanceCheckpoint(rank uint64) error {
	if m.Progress().ListError != nil { // The rest of the list has keys of all ranks.
		return nil
	}
	m.updateProgress(func(p *ImportProgress) { p.Next = rank })
	return m.activeCheckpoint().saveProgress(m.Progress())
}

func (b *bucketImport) copyKeys(ctx context.Context, keys []rankedKey) error {
	return b.processKeys(ctx, keys, func(ctx context.Context, c *keyCopy) error { return c.copyOnce(ctx) }, b.countOutcome)
}

// processKeys retries attempt for the keys concurrently, and passes each outcome to count while it holds b.mu. It returns an
// error if access is denied, or if so many keys exhaust their retries that a cluster seems to be down.
func (b *bucketImport) processKeys(ctx context.Context, keys []rankedKey,
	attempt func(context.Context, *keyCopy) error, count func(*keyCopy, error) error,
) error {
	var exhausted atomic.Int64
	return concurrent.Each(ctx, len(keys), b.Workers, func(ctx context.Context, i int) error {
		c := &keyCopy{
			from: b.From, to: b.to, key: b.to.bucket.Key(keys[i].key), lists: keys[i].lists,
			replace: b.Replace, dataType: b.dataType, limit: b.limit,
		}
		err := b.retryWithinMemory(ctx, func(ctx context.Context) error { return attempt(ctx, c) })
		if client.Denied(err) || b.suggestsOutage(ctx, err) && exhausted.Add(1) > maxExhaustedKeys {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}

		b.mu.Lock()
		defer b.mu.Unlock()
		return count(c, err)
	})
}

// suggestsOutage reports whether the last error of a key is likely to affect other keys too.
func (b *bucketImport) suggestsOutage(ctx context.Context, err error) bool {
	if e, fromRiak := errors.AsType[riakError](err); fromRiak {
		return isTransientImportError(err) && b.isRiakDown(ctx, b.to.bucket, e)
	}
	return isTransient(err)
}

// isRiakDown reports whether an outage has caused an error, and not the data that was requested.
func (m *Importer) isRiakDown(ctx context.Context, bucket client.Bucket, e riakError) bool {
	if lacksPrimaries(e) || !m.From.servesReads(ctx, bucket) {
		return true
	}

	// One frozen node makes the reads of the last pass time out, although quorums still respond.
	return m.Replace && isTransient(e.cause) && m.From.findOutage(ctx, bucket) != nil
}

// countOutcome adds the outcome of copying one key to the progress, and passes any error to OnKeyError.
func (b *bucketImport) countOutcome(c *keyCopy, err error) error {
	if err == nil && c.values == nil {
		if b.KeyFile == nil || c.tombstone {
			return b.countAbsentKey(c)
		}
		err = errors.New("the key is in the file, but not in Riak; check its percent-encoding, or remove it from the file")
	}

	p := &b.progress
	switch {
	case errors.Is(err, errDiffers):
		p.Differ++
	case errors.Is(err, errGone):
		p.Gone++
	case err != nil:
		p.Failed++
	case c.wrote:
		p.Copied++
	default:
		p.Same++
	}
	if b.Replace && c.lists.isMissedByAList(b.completeLists) {
		p.Unlisted++
	}

	if err != nil {
		b.OnKeyError(c.key, err)
	} else if len(c.values) > 1 && c.dataType == "" {
		p.Siblings++
	}
	return nil
}

// countAbsentKey counts a key that has no value in Riak. The lists may disagree about such a key, because Riak reaps tombstones.
func (b *bucketImport) countAbsentKey(c *keyCopy) error {
	wasDeleted := wasDeletedInRiak(c.lists, c.tombstone)
	if wasDeleted {
		b.progress.Deleted++
	}

	switch {
	case !c.isSurplus:
	case b.DeleteSurplus:
		b.progress.Stale++
		return b.surplus.add(c.key.Key)
	case wasDeleted:
		b.progress.Stale++
		b.OnKeyError(c.key, errStale)
	default:
		b.hasOtherKeys = true
	}
	return nil
}

// retryTransient calls do, and retries it with exponential backoff for up to RetryFor while it
// fails with a transient error. ImportProgress.Retrying shows that error meanwhile. It gives up early
// if Riak keeps failing to encode the response, but serves other reads.
func (m *Importer) retryTransient(ctx context.Context, do func() error) error {
	delays := timeutil.NewBackoff(initialBackoff, maxBackoff, backoffJitter)
	defer m.updateProgress(func(p *ImportProgress) { p.Retrying = nil })
	encodingFailures := 0
	attempt := func() error {
		return m.overload.run(ctx, m.RetryFor, func() error {
			err := do()
			if errors.Is(err, client.ErrOverloaded) {
				m.updateProgress(func(p *ImportProgress) { p.Retrying = err })
			}
			return err
		})
	}
	err := attempt()
	// RetryFor counts from the first failure, because a list may have run for an hour before it
	// failed.
	for until := time.Now().Add(m.RetryFor); isTransientImportError(err) && time.Now().Before(until); err = attempt() {
		if errors.Is(err, client.ErrOverloaded) {
			break // The attempt has already waited for RetryFor.
		}
		if mayBeEncodingFailure(err) {
			encodingFailures++
			if encodingFailures >= maxEncodingFailures && m.From.servesReads(ctx, m.anyBucket()) {
				break
			}
		}
		m.updateProgress(func(p *ImportProgress) { p.Retrying = err })
		if err := timeutil.Sleep(ctx, delays.NextBackOff()); err != nil {
			return err
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// isTransientImportError extends isTransient to errors from Riak and to incomplete lists.
func isTransientImportError(err error) bool {
	if e, ok := errors.AsType[riakError](err); ok {
		err = e.cause
	}
	if errors.Is(err, errUnreadable) || errors.Is(err, errChanged) || errors.Is(err, errLimitPending) {
		return true
	}
	_, incomplete := errors.AsType[*client.ListError](err)
	return incomplete && !client.Denied(err) || errors.Is(err, errIncompleteList) || isTransient(err)
}

func mayBeEncodingFailure(err error) bool {
	e, ok := errors.AsType[riakError](err)
	return ok && (errors.Is(e.cause, errUnreadable) || errors.Is(e.cause, errListCut))
}
