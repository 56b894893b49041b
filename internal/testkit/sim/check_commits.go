package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"cartwheel/storage"
	"cartwheel/vclock"
)

// commitLog follows the changes that the store of one process reports, and checks that each change
// starts where the key's previous change has ended. A replica acknowledges a write only after its
// report, so the log finds a replica that loses a write even if another replica repairs the loss.
// It is safe for concurrent use.
type commitLog struct {
	node         string
	startedEmpty bool // a key without a change has no record
	errorf       func(format string, args ...any)

	mu      sync.Mutex
	records map[storage.Key]committedRecord
	isOff   bool // the log has found a violation, or corruption has changed records without a report
}

// committedRecord describes a record without its values. The zero value stands for a missing record.
type committedRecord struct {
	digest      uint64
	lastingDots []vclock.Dot // of the values that never expire
}

func newCommitLog(node string, startsEmpty bool, errorf func(format string, args ...any)) *commitLog {
	return &commitLog{node: node, startedEmpty: startsEmpty, errorf: errorf, records: map[storage.Key]committedRecord{}}
}

func (l *commitLog) observer() storage.Observer {
	return storage.Observer{
		Committed:     l.checkChange,
		AcceptsStubs:  true,
		RecordCorrupt: func(storage.Key) { l.turnOff() },
		StoreCorrupt:  func(string) { l.turnOff() },
		Reverted:      func([]uint16, bool) { l.turnOff() },
	}
}

func (l *commitLog) turnOff() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isOff = true
}

func (l *commitLog) checkChange(change storage.Change, _, after vclock.Object) {
	record := committedRecord{digest: change.New}
	for _, s := range after.Siblings {
		if !s.Deleted && s.Expiry == 0 {
			record.lastingDots = append(record.lastingDots, s.Dot)
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.compareLocked(change.Key, change.Old)
	l.records[change.Key] = record
}

// compareLocked reports a violation unless found is the digest of the key's last change.
func (l *commitLog) compareLocked(key storage.Key, found uint64) {
	last, hasChanged := l.records[key]
	isKnown := hasChanged || l.startedEmpty
	if l.isOff || !isKnown || found == last.digest {
		return
	}

	problem := "has hidden a committed write behind another record"
	switch {
	case found == 0:
		problem = "has taken a committed record for missing"
	case last.digest == 0:
		problem = "has a record that it has not reported"
	}

	l.isOff = true
	l.errorf("key %q: the store of %s %s: its last change led to the digest %x, but it has found %x",
		key.Name, l.node, problem, last.digest, found)
}

// snapshot returns a copy of the log, which later changes do not affect.
func (l *commitLog) snapshot() *commitLog {
	l.mu.Lock()
	defer l.mu.Unlock()

	copied := newCommitLog(l.node, l.startedEmpty, l.errorf)
	copied.records = maps.Clone(l.records)
	copied.isOff = l.isOff
	return copied
}

// checkPartition checks that a partition has exactly the records that the store has reported. It
// scans the database, because a cache may have a record that the database has lost.
func (l *commitLog) checkPartition(store *storage.Store, partition uint16) error {
	var reported *commitLog
	found := map[storage.Key]uint64{}
	err := store.Scan(storage.Scan{
		Partition: partition,
		Began:     func() { reported = l.snapshot() },
		Visit: func(item storage.Item) bool {
			found[item.Key] = item.Object.Digest()
			return true
		},
	})
	if err != nil {
		return fmt.Errorf("scan partition %d of %s: %w", partition, l.node, err)
	}

	// No other goroutine has the snapshot, so it needs no lock.
	for key := range reported.records {
		if key.Partition == partition {
			reported.compareLocked(key, found[key])
		}
	}
	for key, digest := range found {
		reported.compareLocked(key, digest)
	}
	return nil
}

// checkSurvivors checks that a store that has just been opened again knows the values in the snapshot
// l. It leaves out tombstones and expiring values, which a commit in flight may have reaped.
func (l *commitLog) checkSurvivors(store *storage.Store) error {
	for key, record := range l.records {
		stored, err := store.Get(key)
		if err != nil {
			return fmt.Errorf("read %q at %s: %w", key.Name, l.node, err)
		}

		isLost := func(d vclock.Dot) bool { return !stored.Clock.Covers(d) }
		if slices.ContainsFunc(record.lastingDots, isLost) {
			return fmt.Errorf("key %q: the store of %s has lost a committed write in a restart: it had %v, and has the clock %v",
				key.Name, l.node, record.lastingDots, stored.Clock)
		}
	}
	return nil
}
