package derived

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"

	"cartwheel/internal/base/wire"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// An index is a sorted set of entries that point to local records. The store does not know what an entry means: an
// [Indexer] computes the entries of each record.
//
// The invariant is that every durable local record has all its entries in every ready index. Surplus entries are allowed,
// so a reader must check each entry against its record. The batch writer therefore adds a record's new entries before the
// record, and deletes its old entries after the record, which is safe even if a crash separates the three steps.
// An index of expiry times lacks the entries that it has passed on to a change log (see expiry.go).

// IndexID identifies an index. An id must always stand for the same rule for computing entries.
type IndexID uint64

// IndexEntry is one entry of an index.
type IndexEntry struct {
	Index IndexID
	Key   string // at most 16 KiB
}

// Indexer defines the indexes of a store. It must be immutable and comparable, as a pointer is. If it also has
// a method ReadsValues(name string) bool that returns false, Entries may receive a stub for that record. If it has
// a method MayLackEntries(name string, o vclock.Object) bool that returns true, the next write adds all its entries.
type Indexer interface {
	Indexes() []IndexID
	// Entries returns the entries of a local record, or nil if it has none. The stream must need little memory, and may
	// repeat an entry. Entries runs for every write, possibly on several goroutines at once.
	Entries(name string, o vclock.Object) Entries
}

// IndexState is the progress of an index's build. The zero value is a build that has not started.
type IndexState struct {
	Ready bool
	// Until the index is ready, the records before this partition and name have their entries.
	Partition uint16
	Name      string

	// build is replaced whenever the build starts again, so that the steps of an earlier build can be recognized.
	build *indexBuild
}

// indexBuild is what the store knows about one build of an index only in memory.
type indexBuild struct {
	lastAddition atomic.Uint64 // the timestamp of the last commit that adds an entry, which may not be visible yet
	lookahead    lookahead
}

const indexStatePrefix = "index:"

var errMalformedState = errors.New("storage: malformed state entry")

func (id IndexID) stateName() string { return string(binary.BigEndian.AppendUint64(nil, uint64(id))) }

func (d *Data) indexStateEntry(id IndexID, st *IndexState) engine.Entry {
	body := wire.AppendBytes(wire.AppendUint(wire.AppendBool(nil, st.Ready), st.Partition), st.Name)
	return d.stateEntry(indexStatePrefix, id.stateName(), body)
}

// loadIndexState decodes a state entry into states, and reports whether the entry is valid.
func loadIndexState(states map[IndexID]*IndexState, name string, body []byte) bool {
	r := wire.Read(body, errMalformedState)
	st := &IndexState{Ready: r.Bool(), Partition: uint16(r.Uint(math.MaxUint16)), Name: r.Text(), build: new(indexBuild)}
	if r.End() != nil || len(name) != IDBytes {
		return false
	}
	states[IndexID(binary.BigEndian.Uint64([]byte(name)))] = st
	return true
}

func (d *Data) SetIndexer(indexer Indexer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.indexer = indexer
	d.outdated.Store(true)
}

// updateIndexStates returns the states of the indexes that start, and nil for each index that ends.
// It adds and deletes their state entries through w. After a reset, all indexes start again.
func (d *Data) updateIndexStates(w *engine.Batch, indexer Indexer, isReset bool) (map[IndexID]*IndexState, error) {
	states := map[IndexID]*IndexState{}
	for id, isWanted := range d.indexesToUpdate(indexer, isReset) {
		var err error
		switch {
		case !isWanted:
			states[id] = nil
			err = w.Add(engine.Entry{Key: codec.MetadataKey(indexStatePrefix + id.stateName())})
		case isReset || d.mu.indexes[id] == nil:
			states[id] = &IndexState{Ready: d.pristine, build: new(indexBuild)}
			err = w.Add(d.indexStateEntry(id, states[id]))
		}
		if err != nil {
			return nil, err
		}
	}
	return states, nil
}

func (d *Data) IndexState(id IndexID) (state IndexState, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if st := d.mu.indexes[id]; st != nil && !d.isResettingLocked() {
		return *st, true
	}
	return IndexState{}, false
}

func (d *Data) AddIndexEntries(id IndexID, from IndexState, keys []string, to IndexState) error {
	if err := d.admitBuild(keys); err != nil {
		return err
	}
	return d.writeDerived(func(w *engine.Batch) error {
		st := d.mu.indexes[id]
		if st == nil || *st != from {
			return nil
		}
		for _, key := range keys {
			if err := d.AddIndexEntry(w, IndexEntry{id, key}); err != nil {
				return err
			}
		}
		to.build = from.build
		if err := w.Add(d.indexStateEntry(id, &to)); err != nil {
			return err
		}
		if err := w.Commit(); err != nil {
			return err
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		*st = to
		return nil
	})
}

func (d *Data) DeleteUnusedIndexes(wait func(entries int) error) error {
	return d.deleteUnused(codec.IndexKeyspace, func(id uint64) bool { return d.mu.indexes[IndexID(id)] != nil }, wait)
}

func (e IndexEntry) databaseKey() []byte {
	key := append(make([]byte, 0, 1+IDBytes+len(e.Key)), codec.IndexKeyspace.Prefix)
	return append(binary.BigEndian.AppendUint64(key, uint64(e.Index)), e.Key...)
}

// DeleteIndexEntry adds the deletion of e to w.
func DeleteIndexEntry(w *engine.Batch, e IndexEntry) error {
	return deleteDerived(w, [][]byte{e.databaseKey()})
}

// AddIndexEntry adds e to w. It must run on the batch writer's goroutine.
func (d *Data) AddIndexEntry(w *engine.Batch, e IndexEntry) error {
	key := e.databaseKey()
	if err := w.Add(engine.Entry{Key: key, Value: codec.Seal(key, codec.NewValue(codec.FormIndexEntry, 0))}); err != nil {
		return err
	}

	if st := d.mu.indexes[e.Index]; st != nil {
		st.build.lastAddition.Store(d.DB.LastCommitTS + 1) // This is the timestamp of the current transaction.
	}
	return nil
}

func (d *Data) ScanIndex(id IndexID, prefix, from string, visit func(key []byte, txn engine.Snapshot) bool) error {
	before, _ := d.IndexState(id)
	if !before.Ready {
		return ErrIndexNotReady
	}
	err := d.scanEntries(id, prefix, from, visit)
	if after, _ := d.IndexState(id); err == nil && after != before {
		return ErrIndexNotReady
	}
	return err
}

// scanEntries is like ScanIndex, but does not require the index to be complete.
func (d *Data) scanEntries(id IndexID, prefix, from string, visit func(key []byte, txn engine.Snapshot) bool) error {
	return d.DB.View(func(txn engine.Snapshot) error {
		keyPrefix := IndexEntry{id, prefix}.databaseKey()
		err := txn.Iterate(keyPrefix, []byte(from), func(key, value []byte) bool {
			if form, _, err := codec.Unseal(key, value); err != nil || form != codec.FormIndexEntry {
				d.reportCorruptDerived(append([]byte(nil), key...), fmt.Errorf("%w: an index entry is invalid", codec.ErrCorrupt))
				return false
			}
			return visit(key[len(keyPrefix):], txn)
		})
		if errors.Is(err, codec.ErrCorrupt) {
			d.reportCorruptDerived(nil, err)
			return nil
		}
		return err
	})
}
