package derived

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/ring"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/lsm"
)

// A change log lists which local records of a scope have changed, in the order of their commits. Each entry has a sequence
// number, which is the time in microseconds, or the previous number plus 1 if that is greater.
//
// A batch writes its log entries, then the states of their logs, and then its records. Readers see the entries only when
// the whole batch is durable. A crash can therefore leave an entry without a change, but never a change without an entry.

// ChangeLogRule defines the change logs of a store. It must be immutable and comparable, as a pointer is.
type ChangeLogRule interface {
	// Scopes returns the names of the logs.
	Scopes() []string
	// ScopeOf returns the scope in whose log the changes of a record belong, or "". It runs on the batch writer's
	// goroutine for every write.
	ScopeOf(name string) string
}

// ChangeLog describes a change log. The log has every entry with a sequence number above Horizon and up to End.
type ChangeLog struct {
	// ID is random. A scope gets a new log with a new ID whenever a change may not have been logged.
	ID uint64
	// Horizon is 0 only if the log has every change that the store has ever made in the scope.
	Horizon uint64
	End     uint64 // the sequence number of the last entry, or Horizon if there is none
	Bytes   int64  // the size of the entries
}

// LoggedChange is an entry of a change log.
type LoggedChange struct {
	Sequence uint64
	Name     string
	Version  uint64 // see storage.LoggedVersion and LoggedExpiry; also 0 if a linearizable key has another value with the same version
}

const logStatePrefix = "log:"

// changeLog is the state of a log in memory. The lock of the derived data guards it.
type changeLog struct {
	ChangeLog
	scope   string
	oldest  uint64 // no entry has a lower sequence number, so an idle log needs no scan until then
	trims   trimHistory
	changed chan struct{} // closed at the next change; nil while no reader waits

	watches map[string]map[*BucketWatch]bool // by bucket
}

// logUpdate is the next state of a log, with the names in the entries that the state adds.
type logUpdate struct {
	ChangeLog
	names []string
}

func (l *changeLog) wakeReadersLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func (d *Data) logStateEntry(scope string, l ChangeLog) engine.Entry {
	body := binary.BigEndian.AppendUint64(make([]byte, 0, 40), l.ID)
	return d.stateEntry(logStatePrefix, scope, wire.AppendUint(wire.AppendUint(wire.AppendUint(body, l.Horizon), l.End), uint64(l.Bytes)))
}

// loadLogState decodes a state entry into logs, and reports whether the entry is valid.
func loadLogState(logs map[string]*changeLog, scope string, body []byte) bool {
	r := wire.Read(body, errMalformedState)
	l := ChangeLog{ID: r.Uint64(), Horizon: r.Uint(math.MaxInt64), End: r.Uint(math.MaxInt64), Bytes: int64(r.Uint(math.MaxInt64))}
	if r.End() != nil {
		return false
	}
	logs[scope] = &changeLog{ChangeLog: l, scope: scope}
	return true
}

func (d *Data) SetChangeLogs(rule ChangeLogRule) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.logScopes = rule
	d.outdated.Store(true)
}

// updateLogStates is like updateIndexStates, for the change logs.
func (d *Data) updateLogStates(w *engine.Batch, rule ChangeLogRule, isReset bool) (map[string]*changeLog, error) {
	logs := map[string]*changeLog{}
	for scope, isWanted := range d.logsToUpdate(rule, isReset) {
		var err error
		switch {
		case !isWanted:
			logs[scope] = nil
			err = w.Add(engine.Entry{Key: codec.MetadataKey(logStatePrefix + scope)})
		case isReset || d.mu.logs[scope] == nil:
			logs[scope] = d.newLog(scope)
			err = w.Add(d.logStateEntry(scope, logs[scope].ChangeLog))
		}
		if err != nil {
			return nil, err
		}
	}
	return logs, nil
}

func (d *Data) newLog(scope string) *changeLog {
	l := ChangeLog{ID: codec.RandomRunID()}
	if !d.pristine {
		l.Horizon = nextSequence(0, d.Now())
		l.End = l.Horizon
	}
	return &changeLog{ChangeLog: l, scope: scope}
}

func (d *Data) ReplaceChangeLog(scope string) error {
	return d.writeDerived(func(w *engine.Batch) error {
		old := d.mu.logs[scope]
		if old == nil {
			return nil
		}

		log := d.newLog(scope)
		if err := w.Add(d.logStateEntry(scope, log.ChangeLog)); err != nil {
			return err
		}
		if err := w.Commit(); err != nil {
			return err
		}

		d.mu.Lock()
		defer d.mu.Unlock()
		old.wakeAllLocked()
		d.mu.logs[scope] = log
		return nil
	})
}

func nextSequence(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(0, now.UnixMicro())))
}

func logEntryKey(id, sequence uint64) []byte {
	return binary.BigEndian.AppendUint64(idPrefix(codec.ChangeLogKeyspace, id), sequence)
}

func logEntryBytes(key, value []byte) int64 {
	return int64(len(key) + len(value) + lsm.EntryOverheadBytes)
}

// LogChanges adds the log entries for those of n changes that have a name and a version. It returns the new states of the logs, which
// PublishLogs must receive once the batch is durable.
func (d *Data) LogChanges(w *engine.Batch, n int, nameOf func(int) string, versionOf func(int) (uint64, bool)) (states map[*changeLog]logUpdate, err error) {
	if d.logScopes == nil {
		return nil, nil
	}
	now := d.Now()
	for i := range n {
		name := nameOf(i)
		if name == "" {
			continue
		}
		log := d.mu.logs[d.logScopes.ScopeOf(name)]
		if log == nil {
			continue
		}
		version, ok := versionOf(i)
		if !ok {
			continue
		}
		state, isChanged := states[log]
		if !isChanged {
			state.ChangeLog = log.ChangeLog
		}
		state.End = nextSequence(state.End, now)
		key := logEntryKey(state.ID, state.End)
		value := binary.BigEndian.AppendUint64(codec.NewValue(codec.FormLogEntry, 8+len(name)), version)
		value = codec.Seal(key, append(value, name...))
		if err := w.Add(engine.Entry{Key: key, Value: value}); err != nil {
			return nil, err
		}
		if states == nil {
			states = map[*changeLog]logUpdate{}
		}
		state.Bytes += logEntryBytes(key, value)
		state.names = append(state.names, name)
		states[log] = state
	}
	for log, state := range states {
		if err := w.Add(d.logStateEntry(log.scope, state.ChangeLog)); err != nil {
			return nil, err
		}
	}
	return states, nil
}

// PublishLogs shows the new states of logs to their readers.
func (d *Data) PublishLogs(states map[*changeLog]logUpdate) {
	if len(states) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for log, state := range states {
		log.trims.noteEnd(log.End, state.End)
		log.endWatchesOfLocked(state.names)
		log.ChangeLog = state.ChangeLog
		log.wakeReadersLocked()
	}
}

func (d *Data) ChangeLog(scope string) (state ChangeLog, changed <-chan struct{}, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	log := d.mu.logs[scope]
	if log == nil || d.isResettingLocked() {
		return ChangeLog{}, nil, false
	}
	if log.changed == nil {
		log.changed = make(chan struct{})
	}
	return log.ChangeLog, log.changed, true
}

func (d *Data) ReadChanges(scope string, log ChangeLog, from uint64, visit func(LoggedChange) bool) error {
	from = max(from, log.Horizon+1)
	err := d.scanLog(log, from, func(c LoggedChange, _ int64) bool { return visit(c) })
	if now, _, ok := d.ChangeLog(scope); err == nil && (!ok || now.ID != log.ID || now.Horizon >= from) {
		return ErrNoChangeLog
	}
	return err
}

// scanLog visits the entries of a log from the given sequence number up to its end, with their sizes. It resets the
// derived data if an entry is corrupt. Such corruption is not returned as an error.
func (d *Data) scanLog(log ChangeLog, from uint64, visit func(c LoggedChange, bytes int64) bool) error {
	if from > log.End {
		return nil
	}
	return d.DB.View(func(txn engine.Snapshot) error {
		err := txn.Iterate(idPrefix(codec.ChangeLogKeyspace, log.ID), binary.BigEndian.AppendUint64(nil, from), func(key, value []byte) bool {
			form, body, err := codec.Unseal(key, value)
			if err != nil || form != codec.FormLogEntry || len(key) != 1+IDBytes+8 || len(body) < 8 {
				d.reportCorruptDerived(nil, fmt.Errorf("%w: the change log entry %x is invalid", codec.ErrCorrupt, key))
				return false
			}
			c := LoggedChange{Sequence: binary.BigEndian.Uint64(key[1+IDBytes:]), Version: binary.BigEndian.Uint64(body), Name: string(body[8:])}
			return c.Sequence <= log.End && visit(c, logEntryBytes(key, value)) && c.Sequence < log.End
		})
		if errors.Is(err, codec.ErrCorrupt) {
			d.reportCorruptDerived(nil, err)
			return nil
		}
		return err
	})
}

// logToTrim returns a scope's log, with its state and its field oldest. log is nil unless the log is usable and has entries.
func (d *Data) logToTrim(scope string) (log *changeLog, state ChangeLog, oldest uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()

	log = d.mu.logs[scope]
	if log == nil || d.isResettingLocked() || log.End == log.Horizon {
		return nil, ChangeLog{}, 0
	}
	return log, log.ChangeLog, log.oldest
}

func (d *Data) TrimChangeLog(scope string, before time.Time, maxBytes int64) (more bool, err error) {
	mustKeep := func(sequence uint64, logBytes int64) bool {
		return int64(sequence) >= before.UnixMicro() && logBytes <= maxBytes
	}
	scanned, state, oldest := d.logToTrim(scope)
	if scanned == nil || mustKeep(oldest, state.Bytes) {
		return false, nil
	}

	var keys [][]byte
	var horizon uint64
	var freed int64
	lastOfBucket := map[uint64]uint64{}
	err = d.scanLog(state, state.Horizon+1, func(c LoggedChange, bytes int64) bool {
		if len(keys) == 0 {
			d.mu.Lock()
			scanned.oldest = c.Sequence
			d.mu.Unlock()
		}
		if mustKeep(c.Sequence, state.Bytes-freed) {
			return false
		}
		lastOfBucket[hashBucketOf(c.Name)] = c.Sequence
		keys, horizon, freed = append(keys, logEntryKey(state.ID, c.Sequence)), c.Sequence, freed+bytes
		return len(keys) < deleteStepKeys
	})
	if err != nil || len(keys) == 0 {
		return false, err
	}
	if err := d.admitDeletion(keys); err != nil {
		return false, err
	}
	return len(keys) == deleteStepKeys, d.writeDerived(func(w *engine.Batch) error {
		log := d.mu.logs[scope]
		if log == nil || log.ID != state.ID || log.Horizon != state.Horizon {
			return nil
		}
		d.mu.Lock()
		log.trims.noteTrim(lastOfBucket, horizon)
		d.mu.Unlock()
		// The horizon must move before the entries disappear, both for readers and on disk.
		trimmed := log.ChangeLog
		if trimmed.Horizon, trimmed.Bytes = horizon, max(0, trimmed.Bytes-freed); horizon == trimmed.End {
			trimmed.Bytes = 0
		}
		d.PublishLogs(map[*changeLog]logUpdate{log: {ChangeLog: trimmed}})
		if err := w.Add(d.logStateEntry(scope, trimmed)); err != nil {
			return err
		}
		if err := deleteDerived(w, keys); err != nil {
			return err
		}
		return w.AddDeletedBytes(freed)
	})
}

func (d *Data) DeleteUnusedChangeLogs(wait func(entries int) error) error {
	return d.deleteUnused(codec.ChangeLogKeyspace, func(id uint64) bool {
		for _, log := range d.mu.logs {
			if log.ID == id {
				return true
			}
		}
		return false
	}, wait)
}

// maxTrimmedBuckets limits the buckets in a trimHistory. A full history starts again, and then vouches for no earlier
// position.
const maxTrimmedBuckets = 16384

// trimHistory remembers which buckets have lost entries to the trimming of a log, so that the readers of the other buckets
// can continue from before the horizon.
//
// The history covers only the entries that this process has written. An earlier process may have run on a newer copy of the
// store, and the proof of that, a position without an entry, disappears when the log is trimmed.
type trimHistory struct {
	// The history vouches for the position start, and for all positions from resumed on. start is the end of the log before
	// the first batch of this process, and resumed is the end after that batch, or 0 until then.
	start, resumed uint64
	last           map[uint64]uint64 // the last trimmed sequence number, by hashBucket
}

// hashBucket identifies a bucket in a trimHistory. A collision can only expire a cursor that would have been valid.
func hashBucket(bucket string) uint64 { return uint64(crc32.ChecksumIEEE([]byte(bucket))) }

// hashBucketOf identifies the bucket of a record's name. Invalid names belong to no bucket that can be read.
func hashBucketOf(name string) uint64 {
	key, err := ring.ParseName(name)
	if err != nil {
		return 0
	}
	return hashBucket(key.Bucket)
}

// noteEnd records that the end of the log has moved.
func (h *trimHistory) noteEnd(before, after uint64) {
	if h.resumed == 0 && after > before {
		h.start, h.resumed = before, after
	}
}

// noteTrim records the last sequence numbers of the buckets whose entries up to the horizon are about to be deleted.
func (h *trimHistory) noteTrim(last map[uint64]uint64, horizon uint64) {
	if h.resumed == 0 || horizon <= h.start {
		return
	}
	if h.last == nil {
		h.last = map[uint64]uint64{}
	}
	for bucket, sequence := range last {
		h.last[bucket] = max(h.last[bucket], sequence)
	}
	if len(h.last) > maxTrimmedBuckets {
		from := max(h.resumed, horizon)
		*h = trimHistory{start: from, resumed: from}
	}
}

// hasKept reports whether it is certain that no entry of the bucket after a position has been trimmed.
func (h *trimHistory) hasKept(bucket, after uint64) bool {
	return h.resumed != 0 && (after == h.start || after >= h.resumed) && h.last[bucket] <= after
}

func (d *Data) HasKeptChanges(scope string, log ChangeLog, bucket string, after uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	current := d.mu.logs[scope]
	return current != nil && current.ID == log.ID && current.trims.hasKept(hashBucket(bucket), after)
}
