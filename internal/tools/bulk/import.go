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
	"cartwheel/internal/tools/job"
)

const (
	keysPerStep = 1000      // keys that are copied between two checkpoint lines
	maxBuckets  = 1_000_000 // per import
	// maxExhaustedKeys is the number of keys between two checkpoints that may exhaust their
	// retries. If more do, the import stops, because the cause is a cluster and not the keys.
	maxExhaustedKeys = 8
	// maxEncodingFailures is how often a request may fail in a way that Riak's data can cause, before the import checks
	// whether other requests succeed.
	maxEncodingFailures = 3
)

// Importer copies buckets of one bucket type from Riak. Set its exported fields, and then call Start.
type Importer struct {
	job.Runner // its progress counts the keys of the current bucket
	From       *Riak
	Client     *client.Client
	Type       string
	Replace    bool          // the last pass: overwrite different values
	KeepProps  bool          // do not copy any bucket properties
	Workers    int           // number of keys copied concurrently, at least 1
	RetryFor   time.Duration // how long to retry transient errors; 0 disables retries
	Checkpoint string        // the path of a checkpoint file, or empty; see isQuick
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
	checkpoint     *checkpoint
	fileKeys       *keySpool // the keys of KeyFile
	hasGoneKeys    bool      // a bucket has keys that count as Gone

	mu     sync.Mutex
	result ImportResult
}

// ImportResult is the result of importing one bucket. Each key that Riak lists is
// counted in exactly one of Copied, Same, Differ, Gone, Failed and Deleted.
type ImportResult struct {
	Copied   int64
	Same     int64 // already had the same values in Cartwheel
	Differ   int64 // have different values in Cartwheel, which are kept
	Gone     int64 // were or may have been deleted in Cartwheel, and stay deleted
	Failed   int64
	Deleted  int64 // are deleted in Riak
	Siblings int64 // keys in Copied and Same that have siblings
	Unlisted int64 // keys in InRiak that one of Riak's lists has missed
	Stale    int64 // have a value in Cartwheel, but none in Riak

	Listed      int64    // entries in Riak's longest key list, including duplicates
	Removed     int64    // surplus keys that were deleted in Cartwheel
	ListError   error    // why Riak could not list all keys, or nil
	InCartwheel int64    // keys that Cartwheel counts after the import
	Notes       []string // messages for the user, mostly about properties
	Refused     error    // why the bucket cannot be imported at all, or nil
}

// bucketImport is the state of one call of Run.
type bucketImport struct {
	*Importer
	to         *storer
	limit      valueLimit
	largeSlots chan struct{}

	list          *keySpool
	completeLists int // how many of Riak's lists in the spool are complete

	finishedRank uint64 // an interrupted import has finished the keys with a lower rank

	surplus *keySpool // the keys that DeleteSurplus is to delete; guarded by Importer.mu while keys are processed
}

func (m *Importer) currentResult() ImportResult {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.result
}

func (m *Importer) updateResult(change func(*ImportResult)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.result)
}

func (m *Importer) note(format string, args ...any) {
	m.updateResult(func(p *ImportResult) { p.Notes = append(p.Notes, fmt.Sprintf(format, args...)) })
}

// Run imports one bucket, and then counts its keys in Cartwheel. It creates the bucket type if necessary, and may copy
// Riak's properties to an empty bucket. An error means that the import was aborted. Problems with single keys or with
// the bucket itself are reported in the result.
func (m *Importer) Run(ctx context.Context, name string) (_ ImportResult, err error) {
	m.updateResult(func(p *ImportResult) { *p = ImportResult{} })
	m.Update(func(p *job.Progress) { p.Done, p.Total = 0, 0 })
	b := bucketImport{
		Importer:   m,
		to:         &storer{client: m.Client.RiakAPI(), bucket: client.Bucket{Type: m.Type, Name: name}},
		largeSlots: make(chan struct{}, maxLargeCopies),
	}
	if !m.Replace {
		b.finishedRank = m.checkpoint.finishedRank(name)
	}
	if b.list, err = newKeySpool(); err != nil {
		return m.currentResult(), err
	}
	defer b.list.file.Close()
	if b.surplus, err = newKeySpool(); err != nil {
		return m.currentResult(), err
	}
	defer b.surplus.file.Close()

	err = b.run(ctx)
	if err != nil && m.affectsOneBucket(ctx, err) {
		m.refuseBucket("%w", err)
		err = nil
	}
	m.hasGoneKeys = m.hasGoneKeys || m.currentResult().Gone > 0
	return m.currentResult(), cmp.Or(ctx.Err(), err)
}

func (b *bucketImport) run(ctx context.Context) error {
	if err := b.Retry(ctx, b.RetryFor, func() error { return b.prepareBucket(ctx) }); err != nil || b.currentResult().Refused != nil || b.DryRun {
		return err
	}
	if err := b.copyListedKeys(ctx); err != nil {
		return err
	}
	if p := b.currentResult(); p.InRiak()+p.Deleted == 0 && p.ListError == nil {
		b.note("Riak lists no keys in this bucket; check the bucket name and the bucket type")
	}

	if b.KeyFile == nil {
		if err := b.checkUnlistedKeys(ctx); err != nil {
			return err
		}
	}
	if err := b.deleteSurplus(ctx); err != nil {
		return err
	}

	return b.listInCartwheel(ctx, func(opts client.ListOptions) error {
		count, err := b.Client.Count(ctx, b.to.bucket, opts)
		b.updateResult(func(p *ImportResult) { p.InCartwheel = count })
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

// copyListedKeys compares and copies the keys that Riak lists. It advances the checkpoint after every keysPerStep keys.
func (b *bucketImport) copyListedKeys(ctx context.Context) error {
	if err := b.spoolKeys(ctx); err != nil {
		return err
	}

	return b.list.eachStep(func(keys []rankedKey) error {
		if err := b.copyKeys(ctx, keys); err != nil {
			return err
		}
		if b.currentResult().ListError != nil { // The rest of the list has keys of all ranks.
			return nil
		}
		return b.checkpoint.advance(b.to.bucket.Name, keys[len(keys)-1].rank+1)
	})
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
			replace: b.Replace, isQuick: b.isQuick(), wasFinished: keys[i].rank < b.finishedRank, dataType: b.dataType, limit: b.limit,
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
	return job.IsTransient(err)
}

// isRiakDown reports whether an outage has caused an error, and not the data that was requested.
func (m *Importer) isRiakDown(ctx context.Context, bucket client.Bucket, e riakError) bool {
	if lacksPrimaries(e) || !m.From.servesReads(ctx, bucket) {
		return true
	}

	// One frozen node makes the reads of all primaries time out, although quorums still respond.
	return !m.isQuick() && job.IsTransient(e.cause) && m.From.findOutage(ctx, bucket) != nil
}

// countOutcome adds the outcome of copying one key to the result, and passes any error to OnKeyError.
func (b *bucketImport) countOutcome(c *keyCopy, err error) error {
	b.Update(func(p *job.Progress) { p.Done++ })

	if err == nil && c.values == nil {
		if b.KeyFile == nil || c.tombstone {
			return b.countAbsentKey(c)
		}
		err = errors.New("the key is in the file, but not in Riak; check its percent-encoding, or remove it from the file")
	}

	p := &b.result
	switch {
	case errors.Is(err, errDiffers):
		p.Differ++
	case errors.Is(err, errGone), errors.Is(err, errMayBeGone):
		p.Gone++
	case err != nil:
		p.Failed++
	case c.wrote:
		p.Copied++
	default:
		p.Same++
	}
	if c.lists.isMissedByAList(b.completeLists) {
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
		b.result.Deleted++
	}

	switch {
	case !c.isSurplus:
	case b.DeleteSurplus:
		b.result.Stale++
		return b.surplus.add(c.key.Key)
	case wasDeleted:
		b.result.Stale++
		b.OnKeyError(c.key, errStale)
	default:
		b.result.Stale++
		b.OnKeyError(c.key, errOnlyInCartwheel)
	}
	return nil
}

// retryTransient retries do while it fails with a transient error of either cluster. It gives up early if Riak keeps
// failing to encode the response, but serves other reads.
func (m *Importer) retryTransient(ctx context.Context, do func() error) error {
	encodingFailures := 0
	err := m.Retry(ctx, m.RetryFor, func() error {
		err := do()
		if mayBeEncodingFailure(err) {
			encodingFailures++
			if encodingFailures >= maxEncodingFailures && m.From.servesReads(ctx, m.anyBucket()) {
				return job.Permanent(err)
			}
		}
		if isTransientImportError(err) {
			return job.Transient(err)
		}
		return err
	})
	return cmp.Or(ctx.Err(), err)
}

// isTransientImportError extends job.IsTransient to errors from Riak.
func isTransientImportError(err error) bool {
	if e, ok := errors.AsType[riakError](err); ok {
		err = e.cause
	}
	if errors.Is(err, errUnreadable) || errors.Is(err, errChanged) || errors.Is(err, errLimitPending) {
		return true
	}
	return errors.Is(err, errIncompleteList) || job.IsTransient(err)
}

func mayBeEncodingFailure(err error) bool {
	e, ok := errors.AsType[riakError](err)
	return ok && (errors.Is(e.cause, errUnreadable) || errors.Is(e.cause, errListCut))
}
