package bulk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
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
)

// Importer copies buckets of one bucket type from Riak. Set its exported fields before calling any
// method.
type Importer struct {
	From       *Riak
	Client     *client.Client
	Type       string
	Replace    bool          // overwrite keys that have different values in Cartwheel
	KeepProps  bool          // do not copy any bucket properties
	Workers    int           // number of keys copied concurrently, at least 1
	RetryFor   time.Duration // how long to retry transient errors; 0 disables retries
	Checkpoint *Checkpoint   // may be nil
	// OnKeyError is called for each key that differs, was deleted in Cartwheel, or has failed. The
	// calls are serialized.
	OnKeyError func(key client.Key, why error)

	dataType client.DataType // of the current bucket, or empty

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
	Deleted  int64  `json:"Deleted"`  // are deleted in Riak
	Siblings int64  `json:"Siblings"` // keys in Copied and Same that have siblings

	Listed      int64    `json:"-"` // entries in Riak's key list, including duplicates
	InCartwheel int64    `json:"-"` // keys that Cartwheel counts after the import
	Notes       []string `json:"-"` // messages for the user, mostly about properties
	Refused     error    `json:"-"` // why the bucket cannot be imported at all, or nil
	Retrying    error    `json:"-"` // the transient error that is being retried, or nil
}

// InRiak returns the number of processed keys that have a value in Riak, or may have one because
// they failed.
func (p ImportProgress) InRiak() int64 { return p.Copied + p.Same + p.Differ + p.Gone + p.Failed }

// Verified reports whether every key has the same values in both clusters, and Cartwheel counts at
// least as many keys as Riak.
func (p ImportProgress) Verified() bool {
	return p.Refused == nil && p.Copied+p.Same == p.InRiak() && p.InCartwheel >= p.InRiak()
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

// Buckets returns the names of Riak's buckets, sorted.
func (m *Importer) Buckets(ctx context.Context) ([]string, error) {
	// Make one request without retries first, so that a wrong address or type is reported
	// immediately.
	if _, err := m.riakProperties(ctx, client.Bucket{Type: m.Type, Name: "any"}); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	names := map[string]bool{}
	err := m.retryTransient(ctx, func() error {
		return m.From.listNames(ctx, client.Bucket{Type: m.Type}, func(name string) error {
			if names[name] = true; len(names) > maxBuckets {
				return fmt.Errorf("there are more than %d buckets; specify which buckets to import", maxBuckets)
			}
			return nil
		})
	})
	return slices.Sorted(maps.Keys(names)), err
}

// Run imports one bucket, and then counts its keys in Cartwheel. It resumes from the checkpoint, if
// there is one. It creates the bucket type if necessary, and may copy Riak's sibling properties to
// an empty bucket. An error means that the import was aborted. Problems with single keys or with
// the bucket itself are reported in the result.
func (m *Importer) Run(ctx context.Context, name string) (ImportProgress, error) {
	bucket := client.Bucket{Type: m.Type, Name: name}
	m.updateProgress(func(p *ImportProgress) { *p = m.Checkpoint.savedProgress(name) })
	err := m.prepareBucket(ctx, bucket)
	if p := m.Progress(); err != nil || p.Refused != nil {
		return p, cmp.Or(ctx.Err(), err)
	}
	if err := m.copyBucket(ctx, bucket); err != nil {
		return m.Progress(), err
	}
	p := m.Progress()
	switch {
	case p.InRiak()+p.Deleted > 0:
	case isGarbled(name):
		p.Refused = errGarbled
	default:
		p.Notes = append(p.Notes, "Riak lists no keys in this bucket; check the bucket name and the bucket type")
	}
	err = m.retryTransient(ctx, func() (err error) {
		p.InCartwheel, err = m.Client.Count(ctx, bucket, client.ListOptions{Timeout: listTimeout, Scope: client.ScopeCluster})
		return err
	})
	return p, err
}

// copyBucket copies the keys of a bucket, except those that the checkpoint records as done. It
// saves Riak's key list in a temporary file first, and advances the checkpoint after every
// keysPerCheckpoint keys.
func (m *Importer) copyBucket(ctx context.Context, bucket client.Bucket) error {
	from := m.Progress().Next
	if from >= endRank {
		return nil
	}
	var list *keySpool
	if err := m.retryTransient(ctx, func() (err error) { list, err = m.spoolKeys(ctx, bucket); return err }); err != nil {
		return err
	}
	defer list.file.Close()
	to := &storer{client: m.Client, bucket: bucket}
	for from < endRank {
		keys, end, err := list.readRange(from, maxKeyMemory)
		if err != nil {
			return fmt.Errorf("sort the list of keys: %w", err)
		}
		for step := range slices.Chunk(keys, keysPerCheckpoint) {
			if err := m.copyKeys(ctx, to, step); err != nil {
				return err
			}
			if err := m.advanceCheckpoint(step[len(step)-1].rank + 1); err != nil {
				return err
			}
		}
		from = end
	}
	return m.advanceCheckpoint(endRank)
}

// spoolKeys makes one attempt to save Riak's key list in a new keySpool. The caller must close the
// spool's file.
func (m *Importer) spoolKeys(ctx context.Context, bucket client.Bucket) (*keySpool, error) {
	s, err := newKeySpool()
	if err != nil {
		return nil, err
	}
	err = m.From.listNames(ctx, bucket, func(key string) error {
		m.updateProgress(func(p *ImportProgress) { p.Listed = s.keys + 1 })
		return s.add(key)
	})
	if err != nil {
		return nil, errors.Join(err, s.file.Close())
	}
	return s, nil
}

// advanceCheckpoint records in the progress and in the checkpoint file that all keys with a lower
// rank are done. A key's rank is a hash of its name, and determines the order of the import.
func (m *Importer) advanceCheckpoint(rank uint64) error {
	m.updateProgress(func(p *ImportProgress) { p.Next = rank })
	return m.Checkpoint.saveProgress(m.Progress())
}

// copyKeys copies the keys concurrently and counts the outcomes. It returns an error if access is
// denied, or if so many keys exhaust their retries that a cluster seems to be down.
func (m *Importer) copyKeys(ctx context.Context, to *storer, keys []rankedKey) error {
	var exhausted atomic.Int64
	return concurrent.Each(ctx, len(keys), m.Workers, func(ctx context.Context, i int) error {
		c := keyCopy{from: m.From, to: to, key: to.bucket.Key(keys[i].key), replace: m.Replace, dataType: m.dataType}
		err := m.retryTransient(ctx, func() error { return c.copyOnce(ctx) })
		if client.Denied(err) || isTransientImportError(err) && exhausted.Add(1) > maxExhaustedKeys {
			return err
		}
		if ctx.Err() == nil {
			m.countOutcome(&c, err)
		}
		return nil
	})
}

// countOutcome adds the outcome of one key to the progress, and passes any error to OnKeyError.
func (m *Importer) countOutcome(c *keyCopy, err error) {
	m.updateProgress(func(p *ImportProgress) {
		switch {
		case errors.Is(err, errDiffers):
			p.Differ++
		case errors.Is(err, errGone):
			p.Gone++
		case err != nil:
			p.Failed++
		case len(c.values) == 0 && c.typed == nil:
			p.Deleted++
		case c.wrote:
			p.Copied++
		default:
			p.Same++
		}
		if err != nil {
			m.OnKeyError(c.key, err)
		} else if len(c.values) > 1 {
			p.Siblings++
		}
	})
}

// retryTransient calls do, and retries it with exponential backoff for up to RetryFor while it
// fails with a transient error. ImportProgress.Retrying shows that error meanwhile.
func (m *Importer) retryTransient(ctx context.Context, do func() error) error {
	delays := timeutil.NewBackoff(initialBackoff, maxBackoff, backoffJitter)
	defer m.updateProgress(func(p *ImportProgress) { p.Retrying = nil })
	err := do()
	// RetryFor counts from the first failure, because a list may have run for an hour before it
	// failed.
	for until := time.Now().Add(m.RetryFor); isTransientImportError(err) && time.Now().Before(until); err = do() {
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
	_, incomplete := errors.AsType[*client.ListError](err)
	return incomplete && !client.Denied(err) || errors.Is(err, errIncompleteList) || isTransient(err)
}
