package bulk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/job"
	"cartwheel/internal/tools/recordfile"
)

// This file counts the outcomes of a load's records, and decides when the load stops.

// These are the counters of a load.
const (
	RecordsRead      job.Counter = "read" // valid and invalid records
	RecordsStored    job.Counter = "stored"
	RecordsUnchanged job.Counter = "unchanged" // the key already had the record's value
	RecordsExpired   job.Counter = "expired"
	RecordsFailed    job.Counter = "failed"
)

// hopelessRecords is the number of records after which a load stops if they have all failed for one reason.
const hopelessRecords = 100

// tally holds the outcomes that are not counters. Loader.mu guards it during Run.
type tally struct {
	last      recordfile.Position // of the last record that was read
	lastValid point               // follows the last valid record that was read
	keys      keyTracker
	failures  failureGroups
	// changed has the records of a resumed load with Replace whose keys have other values. Each fails at the end, unless
	// a later record has the same key.
	changed       map[string]recordfile.Position
	earlyFailures map[string]int // the failures among the first hopelessRecords, by reason

	lastDone     time.Time // when a record last succeeded
	recentlyDone int64     // the records that have succeeded since recentSince
	recentSince  time.Time

	stopErr  error               // why the load must stop, or nil
	stopped  chan struct{}       // closed when stopErr is set
	failedAt recordfile.Position // the record at which StopOnError has stopped the load, if any
	// isHopeless says that a resumed load would stop at the same record again, even if that record were corrected.
	isHopeless bool
}

func newTally() tally {
	return tally{changed: map[string]recordfile.Position{}, earlyFailures: map[string]int{}, recentSince: time.Now(), stopped: make(chan struct{})}
}

// noteRead counts a record that was read, and reports whether an earlier record may have had its key.
func (l *Loader) noteRead(in Source, r *recordfile.Record, isValid bool) (mayRepeat bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.last = r.Position; isValid {
		l.lastValid = l.read
	}
	l.runner.Update(func(p *job.Progress) {
		p.Counts[RecordsRead]++
		if !l.lastDone.IsZero() { // Until then, the bytes are only queued, and would give a wrong estimate.
			p.Done, p.Total = in.Bytes(), l.FileBytes
		}
	})
	return r.Key != "" && l.keys.add(r.Key, r.Position)
}

// countAttempt counts the items that an attempt has finished or that have failed permanently, and returns the others.
func (l *Loader) countAttempt(items []*loadItem) (pending []*loadItem) {
	var done []*loadItem
	for _, i := range items {
		switch {
		case i.err == nil, l.Replace && errors.Is(i.err, errDiffersOnResume):
			done = append(done, i)
		case job.IsTransient(i.err), errors.Is(i.err, context.Canceled):
			pending = append(pending, i)
		default:
			l.recordFailure(i)
		}
	}

	if len(done) > 0 {
		l.runner.NoteServed()
		l.countDone(done)
	}
	return pending
}

func (l *Loader) countDone(items []*loadItem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastDone = time.Now()
	l.recentlyDone += int64(len(items))

	l.runner.Update(func(p *job.Progress) {
		for _, i := range items {
			if _, isSuperseded := l.changed[i.key]; isSuperseded {
				delete(l.changed, i.key)
				p.Counts[RecordsUnchanged]++
			}

			switch {
			case i.err != nil:
				l.changed[i.key] = i.position
			case i.isExpired():
				p.Counts[RecordsExpired]++
			case i.isWritten:
				p.Counts[RecordsStored]++
			default:
				p.Counts[RecordsUnchanged]++
			}
		}
	})
}

// failChangedKeys counts the records in l.changed as failed, unless a later record may still explain their keys' values.
func (l *Loader) failChangedKeys() {
	if _, isAtEnd := l.finished.Position(); !isAtEnd {
		return
	}
	for key, at := range l.changed {
		l.runner.Add(RecordsFailed, 1)
		l.failures.add(at, key, errDiffersOnResume.Error())
	}
}

// recordFailure counts a record that could not be stored, and stops the load if it should not go on.
func (l *Loader) recordFailure(i *loadItem) {
	l.mu.Lock()
	defer l.mu.Unlock()

	reason := l.Explain(l.keys.explainConflict(i.key, i.err))
	if i.typed != nil && i.isWritten { // The node's message describes only the last operation.
		reason = "the key is partly written, because the record needs several updates; one of them has failed: " +
			strings.NewReplacer("; nothing was changed", "", ", so nothing was changed", "").Replace(reason)
	}
	l.runner.Add(RecordsFailed, 1)
	l.failures.add(i.position, i.key, reason)
	if i.end.records <= hopelessRecords && l.Resume == nil {
		l.earlyFailures[reason]++
	}

	switch {
	case l.stopErr != nil:
	case errors.Is(i.err, errMayBeDeleted):
		l.isHopeless = true
		l.stopLocked("stopped at %v, because its key may have been deleted", i.position)
	case concernsAllRecords(i.err):
		l.stopLocked("stopped at %v: %w", i.position, i.err)
	case l.StopOnError:
		l.failedAt, l.isHopeless = i.position, i.step == verifying || l.Resume != nil && isConflict(i.err)
		l.stopLocked("stopped at %v, which could not be stored", i.position)
	case l.earlyFailures[reason] == hopelessRecords:
		l.stopLocked("stopped, because the first %d records have all failed for the same reason", hopelessRecords)
	}
}

// concernsAllRecords reports whether further records would fail like the one with this error.
func concernsAllRecords(err error) bool { return client.Denied(err) || errors.Is(err, errMayBeDeleted) }

// stopIfStalled is called when a record has exhausted its retries. It stops the load if no other record has succeeded
// meanwhile. The cluster is then probably down, and every further record would wait just as long.
func (l *Loader) stopIfStalled(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.RetryFor > 0 && time.Since(l.lastDone) >= l.RetryFor {
		firstLine, _, _ := strings.Cut(l.Explain(err), "\n") // The report of the failed record has the replicas' errors.
		l.stopLocked("stopped, because no record could be stored in the last %v: %s", l.RetryFor, firstLine)
	}
}

// stopLocked stops the load with the given error, unless it is already stopped. The caller must hold l.mu.
func (l *Loader) stopLocked(format string, args ...any) {
	if l.stopErr == nil {
		l.stopErr = fmt.Errorf(format, args...)
		close(l.stopped)
	}
}

// forgetRate makes the size of batches depend only on the records that succeed from now on.
func (l *Loader) forgetRate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recentlyDone, l.recentSince = 0, time.Now()
}

// Progress returns the current progress of the load.
func (l *Loader) Progress() job.Progress { return l.runner.Progress() }

// Failures returns one message for each reason why records failed, in file order, and the number of
// further failed records that the messages do not cover. Call it after Run.
func (l *Loader) Failures() (texts []string, more int64) {
	for _, f := range l.failures {
		texts = append(texts, f.String())
	}
	return texts, l.Progress().Counts[RecordsFailed] - l.failures.recordCount()
}

// Input returns the position of the last record that was read, and the repeated keys. Call it after Run.
func (l *Loader) Input() (last recordfile.Position, repeats Repeats) { return l.last, l.keys.Repeats }
