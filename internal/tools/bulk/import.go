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
	"cartwheel/internal/base/timeutil"

	"github.com/cenkalti/backoff/v5"
)

const (
	importStep = 1000      // keys between two notes in the checkpoint
	maxBuckets = 1_000_000 // of one import
	// maxStuck is how many keys of a step may use up their retries. With more, the keys are not the cause.
	maxStuck = 8
)

// Importer copies buckets of one type from Riak. Its exported fields are set before the first call.
type Importer struct {
	From       *Riak
	Client     *client.Client
	Type       string
	Replace    bool          // Riak's values take the place of others that a key has here
	KeepProps  bool          // no properties are copied
	Workers    int           // keys under way, at least 1
	RetryFor   time.Duration // how long to repeat what fails for a passing reason; 0: one attempt
	Checkpoint *Checkpoint   // may be nil
	// Problem is told of each key that differs or has failed, by one goroutine at a time.
	Problem func(key client.Key, why error)

	mu   sync.Mutex
	done Imported
}

// Imported is how far the import of a bucket has come. Each key that Riak lists is counted once.
type Imported struct {
	Bucket   string `json:"Bucket"`
	Next     uint64 `json:"Next"` // the keys below this rank are done
	Copied   int64  `json:"Copied"`
	Same     int64  `json:"Same"`   // were here already
	Differ   int64  `json:"Differ"` // have other values here, and keep them
	Gone     int64  `json:"Gone"`   // were deleted here, and stay so
	Failed   int64  `json:"Failed"`
	Deleted  int64  `json:"Deleted"`  // in Riak
	Siblings int64  `json:"Siblings"` // of Copied and Same: keys that have some

	Listed  int64    `json:"-"` // names in Riak's list, with duplicates
	Here    int64    `json:"-"` // keys that the cluster counts in the end
	Notes   []string `json:"-"` // about properties
	Refused error    `json:"-"` // why the bucket cannot be imported at all
	Waiting error    `json:"-"` // what is being repeated
}

// InRiak returns how many of the keys that are done have a value in Riak, or may have.
func (p Imported) InRiak() int64 { return p.Copied + p.Same + p.Differ + p.Gone + p.Failed }

// Verified reports whether each key of Riak is here as it is there, and the cluster counts no fewer.
func (p Imported) Verified() bool {
	return p.Refused == nil && p.Copied+p.Same == p.InRiak() && p.Here >= p.InRiak()
}

// Progress returns how far the present bucket has come.
func (m *Importer) Progress() Imported {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.done
}

func (m *Importer) update(change func(*Imported)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(&m.done)
}

// Buckets returns the names of Riak's buckets, sorted.
func (m *Importer) Buckets(ctx context.Context) ([]string, error) {
	// A wrong address or type is said at once, and not tried for a minute.
	if _, err := m.riakProperties(ctx, client.Bucket{Type: m.Type, Name: "any"}); err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	names := map[string]bool{}
	err := m.retry(ctx, func() error {
		return m.From.list(ctx, client.Bucket{Type: m.Type}, func(name string) error {
			if names[name] = true; len(names) > maxBuckets {
				return fmt.Errorf("there are more than %d buckets; specify which buckets to import", maxBuckets)
			}
			return nil
		})
	})
	return slices.Sorted(maps.Keys(names)), err
}

// Run imports one bucket, and then counts its keys. An error means that the import broke off. What is wrong with single
// keys or with the bucket is in the result.
func (m *Importer) Run(ctx context.Context, name string) (Imported, error) {
	bucket := client.Bucket{Type: m.Type, Name: name}
	m.update(func(p *Imported) { *p = m.Checkpoint.of(name) })
	err := m.prepare(ctx, bucket)
	if p := m.Progress(); err != nil || p.Refused != nil {
		return p, cmp.Or(ctx.Err(), err)
	}
	if err := m.copyBucket(ctx, bucket); err != nil {
		return m.Progress(), err
	}
	p := m.Progress()
	switch {
	case p.InRiak()+p.Deleted > 0:
	case garbled(name):
		p.Refused = errGarbled
	default:
		p.Notes = append(p.Notes, "Riak lists no keys in this bucket; check the bucket name and the bucket type")
	}
	err = m.retry(ctx, func() (err error) {
		p.Here, err = m.Client.Count(ctx, bucket, client.ListOptions{Timeout: listFor})
		return err
	})
	return p, err
}

// copyBucket copies the keys that no earlier run has noted as done.
func (m *Importer) copyBucket(ctx context.Context, bucket client.Bucket) error {
	from := m.Progress().Next
	if from >= endRank {
		return nil
	}
	var list *spool
	if err := m.retry(ctx, func() (err error) { list, err = m.list(ctx, bucket); return err }); err != nil {
		return err
	}
	defer list.file.Close()
	to := &storer{client: m.Client, bucket: bucket}
	for from < endRank {
		keys, end, err := list.next(from, spoolRoom)
		if err != nil {
			return fmt.Errorf("sort the list of keys: %w", err)
		}
		for step := range slices.Chunk(keys, importStep) {
			if err := m.copyKeys(ctx, to, step); err != nil {
				return err
			}
			if err := m.reach(step[len(step)-1].rank + 1); err != nil {
				return err
			}
		}
		from = end
	}
	return m.reach(endRank)
}

// list makes one attempt at fetching the keys.
func (m *Importer) list(ctx context.Context, bucket client.Bucket) (*spool, error) {
	s, err := newSpool()
	if err != nil {
		return nil, err
	}
	err = m.From.list(ctx, bucket, func(key string) error {
		m.update(func(p *Imported) { p.Listed = s.keys + 1 })
		return s.add(key)
	})
	if err != nil {
		return nil, errors.Join(err, s.file.Close())
	}
	return s, nil
}

// reach notes that all keys below a rank are done.
func (m *Importer) reach(rank uint64) error {
	m.update(func(p *Imported) { p.Next = rank })
	return m.Checkpoint.note(m.Progress())
}

// copyKeys copies and counts keys. It returns an error if one of the clusters seems to be away.
func (m *Importer) copyKeys(ctx context.Context, to *storer, keys []ranked) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var taken, stuck atomic.Int64
	var workers sync.WaitGroup
	for range min(m.Workers, len(keys)) {
		workers.Go(func() {
			for i := taken.Add(1); i <= int64(len(keys)) && ctx.Err() == nil; i = taken.Add(1) {
				c := keyCopy{from: m.From, to: to, key: to.bucket.Key(keys[i-1].key), replace: m.Replace}
				err := m.retry(ctx, func() error { return c.try(ctx) })
				if client.Denied(err) || mayPass(err) && stuck.Add(1) > maxStuck {
					stop(err)
				}
				if ctx.Err() == nil {
					m.count(&c, err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// count counts what came of a key.
func (m *Importer) count(c *keyCopy, err error) {
	m.update(func(p *Imported) {
		switch {
		case errors.Is(err, errDiffers):
			p.Differ++
		case errors.Is(err, errGone):
			p.Gone++
		case err != nil:
			p.Failed++
		case len(c.values) == 0:
			p.Deleted++
		case c.wrote:
			p.Copied++
		default:
			p.Same++
		}
		if err != nil {
			m.Problem(c.key, err)
		} else if len(c.values) > 1 {
			p.Siblings++
		}
	})
}

// retry repeats what fails for a passing reason.
func (m *Importer) retry(ctx context.Context, do func() error) error {
	pauses := backoff.NewExponentialBackOff()
	pauses.InitialInterval, pauses.MaxInterval, pauses.Multiplier = firstPause, longest, pauseGrowth
	defer m.update(func(p *Imported) { p.Waiting = nil })
	err := do()
	// The time counts from the first failure: a list may have run for an hour until then.
	for until := time.Now().Add(m.RetryFor); mayPass(err) && time.Now().Before(until); err = do() {
		m.update(func(p *Imported) { p.Waiting = err })
		if err := timeutil.Sleep(ctx, pauses.NextBackOff()); err != nil {
			return err
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// mayPass is passing for the errors of both clusters, and of their lists.
func mayPass(err error) bool {
	if e, ok := errors.AsType[riakError](err); ok {
		err = e.cause
	}
	_, short := errors.AsType[*client.ListError](err)
	return short && !client.Denied(err) || errors.Is(err, errShortList) || passing(err)
}
