package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// An index is a sorted set of entries that point to local records. The store does not know what an entry means: an
// [Indexer] computes the entries of each record.
//
// The invariant is that every durable local record has all its entries in every ready index. Surplus entries are allowed,
// so a reader must check each entry against its record. The batch writer therefore adds a record's new entries before the
// record, and deletes its old entries after the record, which is safe even if a crash separates the three steps.

// IndexID identifies an index. An id must always stand for the same rule for computing entries.
type IndexID uint64

// IndexEntry is one entry of an index.
type IndexEntry struct {
	Index IndexID
	Key   string // at most 16 KiB
}

// Indexer defines the indexes of a store. It must be immutable and comparable, as a pointer is.
type Indexer interface {
	Indexes() []IndexID
	// Entries returns the distinct entries of a local record. It runs for every write, possibly on several goroutines at once.
	Entries(name string, o vclock.Object) []IndexEntry
}

// IndexState is the progress of an index's build. The zero value is a build that has not started.
type IndexState struct {
	Ready bool
	// Until the index is ready, the records before this partition and name have their entries.
	Partition uint16
	Name      string

	// build is replaced whenever the build starts again, so that the steps of an earlier build can be recognized.
	build *IndexID
}

// ErrIndexNotReady means that an index does not exist in this store, or may lack entries.
var ErrIndexNotReady = errors.New("storage: the index is not ready")

const indexStatePrefix = "index:"

var errMalformedState = errors.New("storage: malformed state entry")

func (id IndexID) stateName() string { return string(binary.BigEndian.AppendUint64(nil, uint64(id))) }

func (d *derived) indexStateEntry(id IndexID, st *IndexState) entry {
	body := wire.AppendBytes(wire.AppendUint(wire.AppendBool(nil, st.Ready), st.Partition), st.Name)
	return d.stateEntry(indexStatePrefix, id.stateName(), body)
}

// loadIndexState decodes a state entry into states, and reports whether the entry is valid.
func loadIndexState(states map[IndexID]*IndexState, name string, body []byte) bool {
	r := wire.Read(body, errMalformedState)
	st := &IndexState{Ready: r.Bool(), Partition: uint16(r.Uint(math.MaxUint16)), Name: r.Text(), build: new(IndexID)}
	if r.End() != nil || len(name) != idBytes {
		return false
	}
	states[IndexID(binary.BigEndian.Uint64([]byte(name)))] = st
	return true
}

// SetIndexer sets the indexes that the store maintains, from the next batch on. It does not block. An index that the
// indexer lacks is discarded, so a caller that wants to keep the indexes of the previous process must call SetIndexer
// before the first write. A new index must be built with [Store.AddIndexEntries], unless the store has no records.
func (s *Store) SetIndexer(indexer Indexer) {
	d := &s.derived
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.indexer = indexer
	d.outdated.Store(true)
}

// updateIndexStates returns the states of the indexer's indexes. It adds the state entries of the new indexes to w, and
// deletes those of the indexes that have ended. After a reset, all indexes are new.
func (w *writer) updateIndexStates(indexer Indexer, isReset bool) (map[IndexID]*IndexState, error) {
	d, states := &w.s.derived, map[IndexID]*IndexState{}
	var ids []IndexID
	if indexer != nil {
		ids = indexer.Indexes()
	}
	for _, id := range ids {
		if states[id] = d.mu.indexes[id]; states[id] != nil && !isReset {
			continue
		}
		states[id] = &IndexState{Ready: d.pristine, build: new(IndexID)}
		if err := w.add(d.indexStateEntry(id, states[id])); err != nil {
			return nil, err
		}
	}
	for id := range d.mu.indexes {
		if states[id] == nil {
			if err := w.add(entry{key: stateKey(indexStatePrefix, id.stateName())}); err != nil {
				return nil, err
			}
		}
	}
	return states, nil
}

// IndexState returns the state of an index. ok is false if the store does not maintain the index yet.
func (s *Store) IndexState(id IndexID) (state IndexState, ok bool) {
	d := &s.derived
	d.mu.Lock()
	defer d.mu.Unlock()
	if st := d.mu.indexes[id]; st != nil && !d.isResettingLocked() {
		return *st, true
	}
	return IndexState{}, false
}

// AddIndexEntries is one step of a build. It durably adds entries to an index, and then advances the index from the state
// from to the state to. The caller must have read from with [Store.IndexState] before it read the records. If the build
// has started again since then, AddIndexEntries does nothing. The error is ErrNotWritten or ErrPaused.
func (s *Store) AddIndexEntries(id IndexID, from IndexState, keys []string, to IndexState) error {
	if err := s.admitBuild(keys); err != nil {
		return err
	}
	return s.writeDerived(func(w *writer) error {
		d := &s.derived
		st := d.mu.indexes[id]
		if st == nil || *st != from {
			return nil
		}
		for _, key := range keys {
			if err := w.addIndexEntry(IndexEntry{id, key}); err != nil {
				return err
			}
		}
		to.build = from.build
		if err := w.add(d.indexStateEntry(id, &to)); err != nil {
			return err
		}
		if err := w.commit(); err != nil {
			return err
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		*st = to
		return nil
	})
}

// DeleteUnusedIndexes deletes the entries of the indexes that the store no longer maintains. It calls wait with the number
// of entries before each step, and stops at wait's first error. After ErrPaused, a later call continues the work.
func (s *Store) DeleteUnusedIndexes(wait func(entries int) error) error {
	return s.deleteUnused(indexKeyspace, func(id uint64) bool { return s.derived.mu.indexes[IndexID(id)] != nil }, wait)
}

func (e IndexEntry) databaseKey() []byte {
	key := append(make([]byte, 0, 1+idBytes+len(e.Key)), indexKeyspace.prefix)
	return append(binary.BigEndian.AppendUint64(key, uint64(e.Index)), e.Key...)
}

func (w *writer) addIndexEntry(e IndexEntry) error {
	key := e.databaseKey()
	return w.add(entry{key: key, value: seal(key, newValue(formIndexEntry, 0))})
}

// writeIndexedRecord is like writeRecord, and also updates the record's index entries.
func (w *writer) writeIndexedRecord(r *batchRecord) error {
	added, removed := r.encoded.addedIndexEntries, r.encoded.removedIndexEntries
	if len(added)+len(removed) == 0 {
		return w.writeRecord(r)
	}
	// Entries can make a batch much larger than its records, which the watchdog must not mistake for a hung disk.
	w.s.committing.start(w.s.openedAt)
	for _, e := range added {
		if err := w.addIndexEntry(e); err != nil {
			return err
		}
	}
	if err := w.writeRecord(r); err != nil {
		return err
	}
	keys := make([][]byte, len(removed))
	for i, e := range removed {
		keys[i] = e.databaseKey()
	}
	return w.deleteDerived(keys)
}

// diffEntries returns the entries that are only in after, and those that are only in before. It reuses both slices.
func diffEntries(before, after []IndexEntry) (added, removed []IndexEntry) {
	if len(before) == 0 || len(after) == 0 {
		return after, before
	}
	isKept := make(map[IndexEntry]bool, len(before))
	for _, e := range before {
		isKept[e] = false
	}
	added, removed = after[:0], before[:0]
	for _, e := range after {
		if _, existed := isKept[e]; existed {
			isKept[e] = true
		} else {
			added = append(added, e)
		}
	}
	for _, e := range before {
		if !isKept[e] {
			removed = append(removed, e)
		}
	}
	return added, removed
}

// IndexReader reads the records that index entries point to. It is valid only during [Store.ScanIndex].
type IndexReader struct {
	s   *Store
	txn *badger.Txn
}

// Get returns the object of a local record, which is at least as new as the entry. Unlike [Store.Get], it does not add
// the record to the cache. The object must not be modified. An error wraps ErrCorrupt, and has been reported to the
// observers.
func (r IndexReader) Get(k Key) (vclock.Object, error) {
	st := r.s.readCached(k)
	if st.size == 0 {
		st = r.s.readRecord(r.txn, k, waitTurn)
		r.s.reportIfCorrupt(k, st)
	}
	return st.record.Object, st.err
}

// Version returns a number that changes with every write of a local record, without reading the record. The result of Get
// is at least as new as that version. Version returns 0 if the record is missing or corrupt, which Get then reports.
func (r IndexReader) Version(k Key) uint64 {
	item, err := r.s.lookUp(r.txn, recordKey(k))
	if err != nil {
		return 0
	}
	return item.Version()
}

// ScanIndex visits, in ascending order, the entries of an index whose keys start with prefix and are at least prefix+from.
// visit receives the key without the prefix, which is valid only during the call, and returns false to stop. The scan uses
// one snapshot, so it should end within seconds.
//
// The error is ErrClosed, or ErrIndexNotReady unless the index was ready during the whole scan. The caller must then
// discard what it has visited.
func (s *Store) ScanIndex(id IndexID, prefix, from string, visit func(key []byte, records IndexReader) bool) error {
	before, _ := s.IndexState(id)
	if !before.Ready {
		return ErrIndexNotReady
	}
	err := s.view(func(txn *badger.Txn) error {
		keyPrefix := IndexEntry{id, prefix}.databaseKey()
		err := s.iterate(txn, keyPrefix, []byte(from), func(key, value []byte) bool {
			if form, _, err := unseal(key, value); err != nil || form != formIndexEntry {
				s.reportCorruptDerived(append([]byte(nil), key...), fmt.Errorf("%w: the index entry %.80q is invalid", ErrCorrupt, key))
				return false
			}
			return visit(key[len(keyPrefix):], IndexReader{s, txn})
		})
		if errors.Is(err, ErrCorrupt) {
			s.reportCorruptDerived(nil, err)
			return nil
		}
		return err
	})
	if after, _ := s.IndexState(id); err == nil && after != before {
		return ErrIndexNotReady
	}
	return err
}
