package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
)

// Derived data are entries that the batch writer computes from the local records: secondary indexes
// (index.go) and change logs (changelog.go). Both are useful only if no write has bypassed them and no
// entry has been lost. This file tracks that.
//
// Each index and each log has a state entry, which names the store's generation. The store takes a new
// generation, and thereby discards all indexes and logs at once, in these cases:
//
//   - The previous process did not maintain derived data, because it ran an older version.
//   - A table block or a derived entry is corrupt, or files had to be salvaged.
//   - The node has found out that the store is an old copy (ResetDerived).
//
// A single state entry is deleted before the first write that does not maintain its index or log.

const (
	// derivedRunKey names the metadata entry that holds the run id of the last process that maintained derived data.
	derivedRunKey = "derived-run"
	generationKey = "derived-generation"
	// pristineRunKey names the metadata entry that holds the run id of the last process while derived.pristine is true. The
	// run id keeps the entry from outlasting the writes of an older version, which does not delete the entry.
	pristineRunKey = "pristine-run"
	// resetMarkerFile is an empty file that exists from the discovery of a loss until the new generation is durable. A
	// compaction may delete the evidence of corruption in that time, and the database cannot be written while it reports
	// corruption.
	resetMarkerFile = "RESET-DERIVED"
)

// ErrNotWritten means that a change of derived data was not written, because the disk is full, or because the store has
// failed or is closing.
var ErrNotWritten = errors.New("storage: the store cannot write at the moment")

// derived is the state of the store's derived data.
type derived struct {
	// outdated is set while the batch writer has yet to apply a reset or new rules.
	outdated atomic.Bool

	// Only the batch writer uses these fields after Open.
	generation uint64
	indexer    Indexer       // may be nil
	logScopes  ChangeLogRule // may be nil
	// pristine says that the store has never written a local record and has lost nothing, so a new index or log is complete.
	pristine bool

	mu struct {
		sync.Mutex
		indexer   Indexer // the rules that the next batch must follow
		logScopes ChangeLogRule
		// resets counts the requests for a new generation, and appliedResets those that are durable. While the two
		// differ, no index and no log may be used.
		resets, appliedResets uint64
		junk                  [][]byte // keys of corrupt entries and of outdated state entries, to be deleted

		// Only the batch writer changes these maps and their values, so it may read them without the lock.
		indexes map[IndexID]*IndexState
		logs    map[string]*changeLog // by scope
	}
}

// ResetDerived discards all indexes and change logs, because the store may have lost writes. They stop being usable at
// once, and stay unusable after a crash. ResetDerived may be called from any goroutine, also from an observer.
func (s *Store) ResetDerived() {
	s.derived.mu.Lock()
	defer s.derived.mu.Unlock()
	s.resetDerivedLocked()
}

func (s *Store) resetDerivedLocked() {
	d := &s.derived
	isFirst := !d.isResettingLocked()
	d.mu.resets++
	d.outdated.Store(true)
	for _, log := range d.mu.logs {
		log.wakeReadersLocked()
	}
	if !isFirst {
		return
	}
	err := os.WriteFile(filepath.Join(s.cfg.Dir, resetMarkerFile), nil, 0o600)
	if err == nil {
		err = disk.Sync(s.cfg.Dir)
	}
	if err != nil {
		s.log.Error("could not record on disk that the indexes and change logs must be rebuilt; after a crash they could be incomplete", "err", err)
	}
}

func (d *derived) isResettingLocked() bool { return d.mu.resets != d.mu.appliedResets }

// maxJunkKeys limits the corrupt entries that wait for their deletion. Further ones are reported again when they are read.
const maxJunkKeys = 1024

// reportCorruptDerived resets the derived data because one of its entries is corrupt, and schedules the deletion of that
// entry, whose key may be nil if it is unknown.
func (s *Store) reportCorruptDerived(key []byte, cause error) {
	s.stats.corrupt.Add(1)
	s.log.Error("an entry of an index or of a change log is corrupt; the node will rebuild its indexes and start new change logs", "err", cause)
	d := &s.derived
	d.mu.Lock()
	defer d.mu.Unlock() // The batch writer must not delete the entry without the reset.
	if key != nil && len(d.mu.junk) < maxJunkKeys {
		d.mu.junk = append(d.mu.junk, key)
	}
	s.resetDerivedLocked()
}

// SyncDerived waits until the store has applied all earlier calls of SetIndexer, SetChangeLogs and ResetDerived. The next
// write would apply them too. The only error is ErrNotWritten.
func (s *Store) SyncDerived() error {
	if !s.derived.outdated.Load() {
		return nil
	}
	return s.writeDerived(func(*writer) error { return nil })
}

// writeDerived calls add on the batch writer's goroutine, under the latest rules, and commits the added entries.
func (s *Store) writeDerived(add func(*writer) error) error {
	ok := s.commitBetweenBatches(func(w *writer) error {
		if err := w.applyDerivedRules(); err != nil {
			return err
		}
		return add(w)
	})
	if !ok {
		return ErrNotWritten
	}
	return nil
}

// applyDerivedRules makes the latest indexer and log rule the active ones, after it has durably started and ended the
// indexes and logs accordingly. It also carries out a reset. w must be empty.
func (w *writer) applyDerivedRules() error {
	d := &w.s.derived
	if !d.outdated.Load() {
		return nil
	}
	d.mu.Lock()
	indexer, logScopes, resets, junk := d.mu.indexer, d.mu.logScopes, d.mu.resets, d.mu.junk
	isReset := d.isResettingLocked()
	d.mu.junk = nil
	d.mu.Unlock()
	for _, key := range junk {
		if err := w.add(entry{key: key}); err != nil {
			return err
		}
	}
	if isReset {
		if err := w.clearPristine(); err != nil {
			return err
		}
		d.generation = randomRunID()
		if err := putMetadata(w, generationKey, d.generation); err != nil {
			return err
		}
	}
	indexes, err := w.updateIndexStates(indexer, isReset)
	if err != nil {
		return err
	}
	logs, err := w.updateLogStates(logScopes, isReset)
	if err != nil {
		return err
	}
	if err := w.commit(); err != nil {
		return err
	}
	if isReset {
		if err := w.s.syncAll(); err != nil {
			return err
		}
	}
	d.indexer, d.logScopes = indexer, logScopes

	d.mu.Lock()
	defer d.mu.Unlock()
	for scope, log := range d.mu.logs {
		if logs[scope] != log {
			log.wakeReadersLocked()
		}
	}
	d.mu.indexes, d.mu.logs, d.mu.appliedResets = indexes, logs, resets
	d.outdated.Store(d.isResettingLocked() || d.mu.indexer != indexer || d.mu.logScopes != logScopes)
	if !isReset || d.isResettingLocked() {
		return nil
	}
	// A crash may undo this removal, which only causes one more reset.
	if err := os.Remove(filepath.Join(w.s.cfg.Dir, resetMarkerFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("record that the indexes and change logs were reset: %w", err)
	}
	return nil
}

// loadDerived loads the states of the indexes and logs during Open, and records through w that this process maintains
// them. It must run after registerRun.
func (s *Store) loadDerived(txn *badger.Txn, w *writer) error {
	d := &s.derived
	d.outdated.Store(true)
	// A corrupt entry counts as a missing one, and both lead to a new generation.
	run, _, _ := readMetadata(txn, derivedRunKey)
	generation, known, _ := readMetadata(txn, generationKey)
	if d.generation = generation; !known || run == 0 || run != s.previousRun {
		d.generation = randomRunID()
		if err := putMetadata(w, generationKey, d.generation); err != nil {
			return err
		}
	}
	pristineRun, _, _ := readMetadata(txn, pristineRunKey) // In a new database, both run ids are 0.
	if d.pristine = pristineRun == s.previousRun && !hasLocalRecords(txn); d.pristine {
		if err := putMetadata(w, pristineRunKey, s.cfg.Run); err != nil {
			return err
		}
	}
	indexes, logs := map[IndexID]*IndexState{}, map[string]*changeLog{}
	junk := s.readStates(txn, indexStatePrefix, func(name string, body []byte) bool { return loadIndexState(indexes, name, body) })
	junk = append(junk, s.readStates(txn, logStatePrefix, func(name string, body []byte) bool { return loadLogState(logs, name, body) })...)
	_, err := os.Stat(filepath.Join(s.cfg.Dir, resetMarkerFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("check whether the indexes and change logs must be reset: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.indexes, d.mu.logs, d.mu.junk = indexes, logs, append(d.mu.junk, junk...); err == nil {
		d.mu.resets++
	}
	return putMetadata(w, derivedRunKey, s.cfg.Run)
}

// clearPristine records that new indexes and logs are no longer complete from their start. It must be called before a
// local record is added to w.
func (w *writer) clearPristine() error {
	if !w.s.derived.pristine {
		return nil
	}
	w.s.derived.pristine = false
	return w.add(entry{key: metadataKeyspace.appendKey(nil, Key{Name: pristineRunKey})})
}

// stateKey returns the database key of a state entry, which is in the metadata keyspace.
func stateKey(prefix, name string) []byte {
	return metadataKeyspace.appendKey(nil, Key{Name: prefix + name})
}

// stateEntry returns the state entry with the given name and body, for the current generation.
func (d *derived) stateEntry(prefix, name string, body []byte) entry {
	key := stateKey(prefix, name)
	value := binary.BigEndian.AppendUint64(newValue(formDerivedState, 8+len(body)), d.generation)
	return entry{key: key, value: seal(key, append(value, body...))}
}

// readStates passes the state entries of the current generation whose names have the prefix to load, which reports
// whether an entry is valid. It returns the keys of all other entries with that prefix.
func (s *Store) readStates(txn *badger.Txn, prefix string, load func(name string, body []byte) bool) (junk [][]byte) {
	keyPrefix := stateKey(prefix, "")
	err := s.iterate(txn, keyPrefix, nil, func(key, value []byte) bool {
		form, body, err := unseal(key, value)
		isCurrent := err == nil && form == formDerivedState && len(body) >= 8 && binary.BigEndian.Uint64(body) == s.derived.generation
		if !isCurrent || !load(string(key[len(keyPrefix):]), body[8:]) {
			junk = append(junk, append([]byte(nil), key...))
		}
		return true
	})
	if err != nil {
		s.reportCorruptDerived(nil, err)
	}
	return junk
}

// iterate calls visit for the entries whose keys start with prefix and are at least prefix+from, until visit returns
// false. The slices are valid only during the call. An error wraps ErrCorrupt or guard.ErrHalted.
func (s *Store) iterate(txn *badger.Txn, prefix, from []byte, visit func(key, value []byte) bool) (err error) {
	visiting := false
	defer func() { // See recoverRead. A panic of visit is a bug, and not corruption.
		if visiting {
			return
		}
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: badger panicked: %v", ErrCorrupt, p)
		}
	}()
	it, err := s.newIterator(txn, prefix)
	if err != nil {
		return err
	}
	defer it.Close()
	more := true
	for it.Seek(append(prefix[:len(prefix):len(prefix)], from...)); more && it.Valid(); {
		item := it.Item()
		if err := item.Value(func(value []byte) error {
			visiting = true
			more = visit(item.Key(), value)
			visiting = false
			return nil
		}); err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		if more {
			it.Next()
		}
	}
	return nil
}

// view calls read with a transaction at the newest commit. It returns read's error, or ErrClosed.
func (s *Store) view(read func(*badger.Txn) error) error {
	at, ok := s.snapshots.acquire()
	if !ok {
		return ErrClosed
	}
	defer s.snapshots.release(at)
	txn := s.db.NewTransactionAt(at, false)
	defer discardTxn(txn)
	return read(txn)
}

// idBytes is the length of the id of an index or log, which follows the keyspace's prefix in each of its keys.
const idBytes = 8

func idPrefix(ks *Keyspace, id uint64) []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, 1+2*idBytes), ks.prefix), id)
}

// deleteStepKeys limits the derived entries that one commit deletes.
const deleteStepKeys = 1024

// deleteUnused deletes the entries of ks whose id is not in use. isInUseLocked is called with the lock of the derived
// data. wait is called before each commit with the number of entries, and its error stops the deletion.
func (s *Store) deleteUnused(ks *Keyspace, isInUseLocked func(id uint64) bool, wait func(entries int) error) error {
	isInUse := func(id uint64) bool {
		s.derived.mu.Lock()
		defer s.derived.mu.Unlock()
		return isInUseLocked(id)
	}
	for from, more := []byte(nil), true; more; {
		var keys [][]byte
		var id uint64
		more = false
		err := s.view(func(txn *badger.Txn) error {
			return s.iterate(txn, ks.localPrefix(), from, func(key, _ []byte) bool {
				var padded [idBytes]byte // A shorter key is corrupt, and stays unless it sorts into an unused id.
				copy(padded[:], key[1:])
				next := binary.BigEndian.Uint64(padded[:])
				switch {
				case len(keys) == deleteStepKeys || len(keys) > 0 && next != id:
					from, more = append([]byte(nil), key[1:]...), true
				case len(keys) == 0 && isInUse(next):
					from, more = binary.BigEndian.AppendUint64(nil, next+1), next+1 != 0
				default:
					id, keys = next, append(keys, append([]byte(nil), key...))
					return true
				}
				return false
			})
		})
		if err == nil && len(keys) > 0 {
			if err = wait(len(keys)); err == nil {
				err = s.admitDeletion(keys)
			}
			if err == nil {
				err = s.writeDerived(func(w *writer) error {
					if isInUse(id) { // The index has been declared again.
						return nil
					}
					if err := w.deleteDerived(keys); err != nil {
						return err
					}
					return w.addDeletedBytes(entriesBytes(keys))
				})
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteDerived adds the deletion of derived entries, and counts their space for the reclaimer.
func (w *writer) deleteDerived(keys [][]byte) error {
	for _, key := range keys {
		if err := w.add(entry{key: key}); err != nil {
			return err
		}
	}
	return w.addObsoleteBytes(2 * entriesBytes(keys)) // the entries and their delete markers
}
