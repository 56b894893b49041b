package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/data/register"
	"cartwheel/vclock"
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
	Version  uint64 // see [LoggedVersion]
}

// DeletedRegister is the bit that [LoggedVersion] sets for a linearizable key without a value.
const DeletedRegister uint64 = 1 << 63

// LoggedVersion returns the number by which a change log identifies the state o of a record. For an ordinary object it is
// the digest. For a linearizable key it is the version of the last write or delete, so that promises and repeated
// proposals are not changes. It is 0 for a missing object.
func LoggedVersion(o vclock.Object) uint64 {
	if !register.Is(o) {
		return objectDigest(o)
	}
	state, err := register.ValueOf(o)
	switch {
	case err != nil:
		return objectDigest(o)
	case state.Value == nil && state.Version != 0:
		return state.Version | DeletedRegister
	}
	return state.Version
}

// ErrNoChangeLog means that the store has no usable log for a scope, or that the log was replaced or trimmed while it was
// being read.
var ErrNoChangeLog = errors.New("storage: the change log does not exist or has just been replaced")

const logStatePrefix = "log:"

// changeLog is the state of a log in memory. The lock of the derived data guards it.
type changeLog struct {
	ChangeLog
	scope   string
	trims   trimHistory
	changed chan struct{} // closed at the next change; nil while no reader waits
}

func (l *changeLog) wakeReadersLocked() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

func (d *derived) logStateEntry(scope string, l ChangeLog) entry {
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

// SetChangeLogs sets the logs that the store writes, from the next batch on. It does not block. A log that the rule lacks
// is discarded, so a caller that wants to keep the logs of the previous process must call SetChangeLogs before the first
// write. rule may be nil.
func (s *Store) SetChangeLogs(rule ChangeLogRule) {
	d := &s.derived
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.logScopes = rule
	d.outdated.Store(true)
}

// updateLogStates is like updateIndexStates, for the change logs.
func (w *writer) updateLogStates(rule ChangeLogRule, isReset bool) (map[string]*changeLog, error) {
	d, logs := &w.s.derived, map[string]*changeLog{}
	var scopes []string
	if rule != nil {
		scopes = rule.Scopes()
	}
	for _, scope := range scopes {
		if logs[scope] = d.mu.logs[scope]; logs[scope] != nil && !isReset {
			continue
		}
		l := ChangeLog{ID: randomRunID()}
		if !d.pristine {
			l.Horizon = nextSequence(0, w.s.cfg.Now())
			l.End = l.Horizon
		}
		logs[scope] = &changeLog{ChangeLog: l, scope: scope}
		if err := w.add(d.logStateEntry(scope, l)); err != nil {
			return nil, err
		}
	}
	for scope := range d.mu.logs {
		if logs[scope] == nil {
			if err := w.add(entry{key: stateKey(logStatePrefix, scope)}); err != nil {
				return nil, err
			}
		}
	}
	return logs, nil
}

func nextSequence(last uint64, now time.Time) uint64 {
	return max(last+1, uint64(max(0, now.UnixMicro())))
}

func logEntryKey(id, sequence uint64) []byte {
	return binary.BigEndian.AppendUint64(idPrefix(changeLogKeyspace, id), sequence)
}

func logEntryBytes(key, value []byte) int64 { return int64(len(key) + len(value) + entryOverheadBytes) }

// versionToLog returns the version with which the change of r is logged. ok is false if the change is not logged.
func versionToLog(r *batchRecord) (version uint64, ok bool) {
	before, after := r.before.record.Object, r.record.Object
	if r.before.err != nil {
		return LoggedVersion(after), true
	}
	// The delete was logged when the tombstone was written.
	if after.Missing() && !slices.ContainsFunc(before.Siblings, func(s vclock.Sibling) bool { return !s.Deleted }) {
		return 0, false
	}
	version = LoggedVersion(after)
	return version, version != LoggedVersion(before)
}

// logChanges adds the log entries for the changes of a batch. It returns the new states of the logs, which
// publishLogs must receive once the batch is durable.
func (w *writer) logChanges(b *batch) (states map[*changeLog]ChangeLog, err error) {
	d := &w.s.derived
	if d.logScopes == nil {
		return nil, nil
	}
	now := w.s.cfg.Now()
	for _, r := range b.dirty {
		if r.key.Hint != "" || !r.mustLog {
			continue
		}
		log := d.mu.logs[d.logScopes.ScopeOf(r.key.Name)]
		if log == nil {
			continue
		}
		version, ok := versionToLog(r)
		if !ok {
			continue
		}
		state, isChanged := states[log]
		if !isChanged {
			state = log.ChangeLog
		}
		state.End = nextSequence(state.End, now)
		key := logEntryKey(state.ID, state.End)
		value := binary.BigEndian.AppendUint64(newValue(formLogEntry, 8+len(r.key.Name)), version)
		value = seal(key, append(value, r.key.Name...))
		if err := w.add(entry{key: key, value: value}); err != nil {
			return nil, err
		}
		if states == nil {
			states = map[*changeLog]ChangeLog{}
		}
		state.Bytes += logEntryBytes(key, value)
		states[log] = state
	}
	for log, state := range states {
		if err := w.add(d.logStateEntry(log.scope, state)); err != nil {
			return nil, err
		}
	}
	return states, nil
}

// publishLogs shows the new states of logs to their readers.
func (d *derived) publishLogs(states map[*changeLog]ChangeLog) {
	if len(states) == 0 {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for log, state := range states {
		log.trims.noteEnd(log.End, state.End)
		log.ChangeLog = state
		log.wakeReadersLocked()
	}
}

// ChangeLog returns the state of a scope's log, and a channel that is closed when that state changes. ok is false if
// there is no usable log.
func (s *Store) ChangeLog(scope string) (state ChangeLog, changed <-chan struct{}, ok bool) {
	d := &s.derived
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

// ReadChanges visits the entries of a scope's log that have at least the sequence number from, in order, until visit
// returns false. log must come from [Store.ChangeLog], and the entries end at log.End.
//
// The error is ErrClosed or ErrNoChangeLog. Entries may then have been missing, and the caller must discard what it has
// visited.
func (s *Store) ReadChanges(scope string, log ChangeLog, from uint64, visit func(LoggedChange) bool) error {
	from = max(from, log.Horizon+1)
	err := s.scanLog(log, from, func(c LoggedChange, _ int64) bool { return visit(c) })
	if now, _, ok := s.ChangeLog(scope); err == nil && (!ok || now.ID != log.ID || now.Horizon >= from) {
		return ErrNoChangeLog
	}
	return err
}

// scanLog visits the entries of a log from the given sequence number up to its end, with their sizes. It resets the
// derived data if an entry is corrupt. The only error is ErrClosed.
func (s *Store) scanLog(log ChangeLog, from uint64, visit func(c LoggedChange, bytes int64) bool) error {
	if from > log.End {
		return nil
	}
	return s.view(func(txn *badger.Txn) error {
		err := s.iterate(txn, idPrefix(changeLogKeyspace, log.ID), binary.BigEndian.AppendUint64(nil, from), func(key, value []byte) bool {
			form, body, err := unseal(key, value)
			if err != nil || form != formLogEntry || len(key) != 1+idBytes+8 || len(body) < 8 {
				s.reportCorruptDerived(nil, fmt.Errorf("%w: the change log entry %x is invalid", ErrCorrupt, key))
				return false
			}
			c := LoggedChange{Sequence: binary.BigEndian.Uint64(key[1+idBytes:]), Version: binary.BigEndian.Uint64(body), Name: string(body[8:])}
			return c.Sequence <= log.End && visit(c, logEntryBytes(key, value)) && c.Sequence < log.End
		})
		if errors.Is(err, ErrCorrupt) {
			s.reportCorruptDerived(nil, err)
			return nil
		}
		return err
	})
}

// TrimChangeLog deletes the oldest entries of a scope's log while they are older than before, or while the log is larger
// than maxBytes. It deletes a limited number, and reports whether it should be called again. The error is ErrClosed or
// ErrNotWritten.
func (s *Store) TrimChangeLog(scope string, before time.Time, maxBytes int64) (more bool, err error) {
	state, _, ok := s.ChangeLog(scope)
	if !ok {
		return false, nil
	}
	var keys [][]byte
	var horizon uint64
	var freed int64
	lastOfBucket := map[uint64]uint64{}
	err = s.scanLog(state, state.Horizon+1, func(c LoggedChange, bytes int64) bool {
		if int64(c.Sequence) >= before.UnixMicro() && state.Bytes-freed <= maxBytes {
			return false
		}
		lastOfBucket[hashBucketOf(c.Name)] = c.Sequence
		keys, horizon, freed = append(keys, logEntryKey(state.ID, c.Sequence)), c.Sequence, freed+bytes
		return len(keys) < deleteStepKeys
	})
	if err != nil || len(keys) == 0 {
		return false, err
	}
	if err := s.admitDeletion(keys); err != nil {
		return false, err
	}
	return len(keys) == deleteStepKeys, s.writeDerived(func(w *writer) error {
		d := &s.derived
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
		d.publishLogs(map[*changeLog]ChangeLog{log: trimmed})
		if err := w.add(d.logStateEntry(scope, trimmed)); err != nil {
			return err
		}
		if err := w.deleteDerived(keys); err != nil {
			return err
		}
		return w.addDeletedBytes(freed)
	})
}

// DeleteUnusedChangeLogs is like [Store.DeleteUnusedIndexes], for the logs that were ended or replaced.
func (s *Store) DeleteUnusedChangeLogs(wait func(entries int) error) error {
	return s.deleteUnused(changeLogKeyspace, func(id uint64) bool {
		for _, log := range s.derived.mu.logs {
			if log.ID == id {
				return true
			}
		}
		return false
	}, wait)
}
