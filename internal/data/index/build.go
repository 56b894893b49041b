package index

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/repair/throttle"
	"cartwheel/storage"
)

// One step of a build reads one snapshot and writes one transaction. It ends at the first of these limits.
// A record whose entries exceed the limits by themselves takes several transactions.
const (
	stepRecords    = 512
	stepBytes      = 4 << 20
	stepEntries    = 4096
	stepEntryBytes = 1 << 20
)

// stepCost converts the work of a step into the throttle's unit, which is one transferred object. Even an empty step costs
// one unit. All members build at once, so a build must be slower than a repair, which involves only two.
func stepCost(recordsRead, bytesRead, entriesChanged int) int {
	const readsPerUnit = 4
	return 1 + throttle.Cost(recordsRead, bytesRead)/readsPerUnit + entriesChanged
}

// errCatalogChanged interrupts the deletion of dropped indexes, so that a new index does not have to wait for it.
var errCatalogChanged = errors.New("index: the declarations have changed")

// Worker returns the job that indexes the existing records, and deletes the entries of dropped indexes.
func (s *Service) Worker() worker.Worker {
	return worker.Worker{Name: "indexes", Run: worker.NoError(s.runBuilder), Metrics: s.metrics}
}

// recheckInterval is how often the builder checks all indexes, because a reset of the store sends no
// signal. In between, it checks only the indexes whose declarations have changed.
const recheckInterval = time.Second

func (s *Service) runBuilder(ctx context.Context) {
	ticker := time.NewTicker(recheckInterval)
	defer ticker.Stop()
	var cleaned *catalog
	built := emptyCatalog // The declared indexes of this catalog need no step.
	for {
		select {
		case <-ticker.C:
			built = emptyCatalog
		default:
		}

		_, c := s.current() // The store has received this catalog.
		more, err := s.buildStep(ctx, c, c.since(built))
		isIdle := err == nil && !more
		if isIdle && len(*s.paused.Load()) == 0 {
			built = c
		}

		if isIdle && (cleaned == nil || cleaned.drops != c.drops) {
			err = s.cfg.Store.DeleteUnusedIndexes(func(entries int) error {
				if s.catalog.Load() != c {
					return errCatalogChanged
				}
				return s.cfg.Throttle(ctx, stepCost(0, 0, entries))
			})
			if err == nil {
				cleaned = c
			}
		}
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, errCatalogChanged):
			continue
		case errors.Is(err, storage.ErrNotWritten): // The store waits for disk space, or has logged that it has failed.
		case err != nil:
			s.cfg.Logger.Warn("could not build a secondary index; will retry", "err", err)
		case more:
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			built = emptyCatalog
		case <-s.wakeBuilder:
		}
	}
}

// buildStep advances each of the given indexes of c that is not ready by one step, so that a large
// build does not delay a small one. It reports whether any index has advanced.
func (s *Service) buildStep(ctx context.Context, c *catalog, indexes []*definition) (more bool, err error) {
	if err := s.cfg.Store.SyncDerived(); err != nil {
		return false, err
	}
	var paused []ID
	for _, d := range indexes {
		from, ok := s.cfg.Store.IndexState(d.id)
		if !ok || from.Ready {
			continue
		}
		start := buildStep{catalog: c, index: d, partitions: s.cfg.View().Ring.Partitions(), next: from}
		step := start
		err := s.cfg.Store.Range("", step.read)
		if err == nil && step.hasSkipped {
			// A queued write may have read a valid copy of the corrupt record from the cache. It then adds no entries
			// for the terms that it keeps, so the step must see that write.
			step = start
			if err = s.cfg.Store.AwaitWrites(); err == nil {
				err = s.cfg.Store.Range("", step.read)
			}
		}
		if err != nil {
			return true, fmt.Errorf("read the records for the index %q: %w", d.Field, err)
		}
		switch err := s.writeStep(ctx, &step, from); {
		case errors.Is(err, storage.ErrPaused):
			if paused = append(paused, d.id); !s.isPaused(d.id) {
				s.cfg.Logger.Warn("paused the build of a secondary index for lack of disk space; enlarge the disk, or see docs/operate/disks.md#full-disks",
					"type", d.scope.Type, "bucket", d.scope.Bucket, "index", d.Field)
			}
			continue
		case err != nil:
			return true, err
		}
		more = true
		s.stats.recordsIndexed.Add(uint64(step.records))
		if step.next.Ready && d != headersIndex && !d.isExpiryIndex() {
			s.cfg.Logger.Info("built a secondary index", "type", d.scope.Type, "bucket", d.scope.Bucket, "index", d.Field)
		}
		if err := s.cfg.Throttle(ctx, stepCost(step.records, int(step.bytes), len(step.entries.keys))); err != nil {
			return true, err
		}
	}
	s.paused.Store(&paused)
	return more, nil
}

// writeStep adds the entries of a step, and advances its index from the state from.
func (s *Service) writeStep(ctx context.Context, step *buildStep, from storage.IndexState) error {
	id := step.index.id
	if step.lastRecord != nil {
		for e := range step.lastRecord {
			if e.Index != id {
				continue
			}

			if step.entries.isFull() {
				if err := s.cfg.Store.AddIndexEntries(id, from, step.entries.keys, from); err != nil {
					return err
				}
				if err := s.cfg.Throttle(ctx, stepCost(0, 0, len(step.entries.keys))); err != nil {
					return err
				}
				step.entries = entryKeys{}
			}
			step.entries.add(e.Key)
		}
	}
	return s.cfg.Store.AddIndexEntries(id, from, step.entries.keys, step.next)
}

// isPaused reports whether the last step of an index's build found too little disk space.
func (s *Service) isPaused(id ID) bool {
	paused := s.paused.Load()
	return paused != nil && slices.Contains(*paused, id)
}

// buildStep collects the entries of the next records.
//
// The store has maintained the index since before the step's snapshot. A write after the snapshot adds the entries that
// it introduces, and the step adds those that the write keeps. If the write removes an entry, the step may add it again,
// which leaves a surplus entry.
type buildStep struct {
	catalog    *catalog
	index      *definition
	partitions int
	next       storage.IndexState

	entries    entryKeys
	lastRecord storage.IndexEntries // those of the step's last record, if they did not fit into entries
	records    int
	bytes      int64
	hasSkipped bool // a record was corrupt
}

// entryKeys holds the entries of one transaction.
type entryKeys struct {
	keys  []string
	bytes int
}

func (e *entryKeys) add(key string) {
	e.keys = append(e.keys, key)
	e.bytes += len(key)
}

func (e *entryKeys) isFull() bool { return len(e.keys) >= stepEntries || e.bytes >= stepEntryBytes }

func (b *buildStep) isFull() bool {
	return b.records >= stepRecords || b.bytes >= stepBytes || b.entries.isFull() || b.lastRecord != nil
}

func (b *buildStep) read(names *storage.Cursor) error {
	if b.index != headersIndex {
		names.SetPrefix(b.index.scope.NamePrefix())
	}
	for {
		for ok := names.Seek(b.next.Partition, b.next.Name); ok; ok = names.Next() {
			name := string(names.Name())
			if b.isFull() {
				b.next.Name = name
				return nil
			}
			b.addRecord(name, names)
		}
		if err := names.Err(); err != nil {
			return err
		}
		if int(b.next.Partition) == b.partitions-1 {
			b.next = storage.IndexState{Ready: true}
			return nil
		}
		b.next.Partition, b.next.Name = b.next.Partition+1, ""
	}
}

func (b *buildStep) addRecord(name string, names *storage.Cursor) {
	b.records, b.bytes = b.records+1, b.bytes+names.Bytes()
	o, err := names.Object()
	if err != nil {
		b.hasSkipped = true
		return // The store has reported the corrupt record, and the merge that repairs it will add its entries.
	}
	entries := b.catalog.Entries(name, o)
	if entries == nil {
		return
	}

	before := b.entries
	for e := range entries {
		if e.Index != b.index.id {
			continue
		}
		if b.entries.isFull() {
			b.entries, b.lastRecord = before, entries
			return
		}
		b.entries.add(e.Key)
	}
}

func (s *Service) metrics() []metric.Sample {
	c, building := s.catalog.Load(), 0
	all := c.all()
	declared := len(all) - 1 - c.expiryByScope.Len()
	for _, d := range all {
		if state, _ := s.cfg.Store.IndexState(d.id); !state.Ready {
			building++
		}
	}
	return []metric.Sample{
		metric.Gauge("indexes_declared", "Secondary indexes that buckets and bucket types declare.", float64(declared)),
		metric.Gauge("indexes_building", "Secondary indexes that this node has yet to build, including those of the index headers and of expiry times.", float64(building)),
		metric.Counter("index_build_records_total", "Existing records that this node has read in order to build indexes.", float64(s.stats.recordsIndexed.Load())),
		metric.Counter("index_queries_total", "Index queries that this node has coordinated.", float64(s.stats.queries.Load())),
		metric.Counter("index_queries_failed_total", "Index queries that failed because they could not be complete.", float64(s.stats.failed.Load())),
		metric.Counter("index_disputed_hits_total", "Hits on which the owners disagreed, so that the query merged their objects.", float64(s.stats.disputed.Load())),
	}
}
