package antientropy

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// scanStep and scanStepBytes limit the records and bytes that a scan reads between two waits for the throttle.
	scanStep      = 256
	scanStepBytes = 1 << 20
	// scanRetryDelay is the delay after a scan that failed or whose trees were discarded.
	scanRetryDelay = time.Second
)

// A treeSet holds the Merkle trees of all local partitions, and builds them from the store.
type treeSet struct {
	*environment
	onCorrupt    func(partition uint16) // called without a lock when a record is newly found corrupt
	isRecovering func(partition uint16) bool
	partitions   atomic.Pointer[[]partitionState] // indexed by partition; nil before Load or the first view
	scanSignal   chan struct{}                    // wakes buildTrees; holds one token when there may be work to do
	scrubScans   chan func()                      // scans of the scrubber, which buildTrees runs when it is idle
}

// allPartitions returns the state of each partition, or nil before Load or the first view.
func (ts *treeSet) allPartitions() []partitionState {
	if states := ts.partitions.Load(); states != nil {
		return *states
	}
	return nil
}

// localPartition returns the state of a partition, or nil if there is no such partition or no ring
// yet.
func (ts *treeSet) localPartition(partition uint16) *partitionState {
	states := ts.allPartitions()
	if int(partition) >= len(states) {
		return nil
	}
	return &states[partition]
}

// requestFirstScans requests a scan of each of the ring's count partitions that has no trees.
func (ts *treeSet) requestFirstScans(count int) {
	// Load may have created the partitions before the ring was known.
	states := ts.allPartitions()
	if len(states) != count {
		// A ring never changes its number of partitions, so any loaded trees belong to another
		// cluster.
		fresh := make([]partitionState, count)
		states = fresh
		ts.partitions.Store(&fresh)
	}
	for i := range states {
		states[i].requestFirstScan()
	}
}

// buildTrees scans partitions until ctx is done. Partitions without trees come first, and then
// those for which a rescan was requested. When neither exists, it runs the scans of the scrubber.
func (ts *treeSet) buildTrees(ctx context.Context) {
	// Only one scan runs at a time, because a scan's snapshot keeps old versions on disk, and its
	// reads compete with clients.
	cursor := 0 // the partition at which nextScan resumes its search
	for ctx.Err() == nil {
		p, found := ts.nextScan(&cursor)
		if found {
			if err := ts.scanPartition(ctx, p); err != nil && ctx.Err() == nil {
				ts.log.Warn("could not build the Merkle tree of a partition; will retry",
					"partition", p, "err", err)
				_ = timeutil.Sleep(ctx, scanRetryDelay)
			}
			continue
		}
		concurrent.Wake(ts.jobSignal) // Sessions that were waiting for the new trees can start.
		select {
		case <-ctx.Done():
		case <-ts.scanSignal:
			// A scan has been requested.
		case scan := <-ts.scrubScans:
			scan()
		}
	}
}

// nextScan returns a partition that needs a scan, preferring partitions without trees. It searches
// round-robin from *cursor, and advances the cursor. found is false if no partition needs a scan.
func (ts *treeSet) nextScan(cursor *int) (partition uint16, found bool) {
	states := ts.allPartitions()
	// A partition without trees is urgent because it cannot be compared, and if it is recovering,
	// it serves no reads until then.
	for _, urgent := range []bool{true, false} {
		for i := range states {
			index := (*cursor + i) % len(states)
			p := &states[index]
			p.mu.Lock()
			wanted := p.scanWanted && (!urgent || !p.ready)
			p.mu.Unlock()
			if wanted {
				*cursor = index + 1 // A scan that always fails must not block the others.
				return uint16(index), true
			}
		}
	}
	return 0, false
}

// errScanInvalidated means that the trees of a scan were discarded, for example because the partition
// started to recover, or a corrupt record was replaced, during the scan.
var errScanInvalidated = errors.New("antientropy: the partition was marked for another scan while it was being scanned")

// scanOutlines calls [OutlineStore.ScanOutlines] if the store has that method, and otherwise reads whole records.
func (ts *treeSet) scanOutlines(partition uint16, after string, onSnapshot func(), needsValues func(string, vclock.Object) bool,
	visit func(string, vclock.Object, error) bool) error {
	if s, ok := ts.cfg.Store.(OutlineStore); ok {
		return s.ScanOutlines(partition, after, onSnapshot, needsValues, visit)
	}
	return ts.cfg.Store.Scan(partition, after, onSnapshot, visit)
}

// A scanDebt is what a scan has read since it last waited for the throttle.
type scanDebt struct{ records, bytes int }

func (d *scanDebt) isDue() bool { return d.records >= scanStep || d.bytes >= scanStepBytes }

// takeCost returns the debt in the throttle's unit, and clears it.
func (d *scanDebt) takeCost() int {
	cost := throttle.ScanCost(d.records, d.bytes)
	*d = scanDebt{}
	return cost
}

// scanPartition builds new trees for a partition from a snapshot of the store, and installs them.
// If it finds new corrupt records, it marks the partition as recovering.
//
// Commits after the snapshot are applied to the new trees as they happen (see
// partitionState.applyCommit). It does not matter whether the scan has reached the key yet, because
// XOR and addition are commutative. For example, a key changes from digest A to B during the scan:
//
//	the snapshot is taken       the new tree is empty
//	the store reports A -> B    -A +B
//	the scan reads the key      -A +B +A = B
func (ts *treeSet) scanPartition(ctx context.Context, partition uint16) error {
	return ts.scanAndVisit(ctx, partition, nil)
}

// scanAndVisit is like scanPartition, but if scrub is not nil, it verifies every whole record and passes it
// to scrub, which charges its bytes to the throttle. An error from scrub aborts the scan.
func (ts *treeSet) scanAndVisit(ctx context.Context, partition uint16, scrub func(vclock.Object, error) error) error {
	p := ts.localPartition(partition)
	corruptNames := make(map[string]bool)
	corruptCount := 0
	// A partition may be recovering because the previous process found a corrupt record in it.
	readsValues := scrub != nil || p.mayHaveCorruptRecords() || ts.isRecovering(partition)
	needsValues := func(string, vclock.Object) bool { return readsValues }
	var debt scanDebt
	var abortErr error
	err := ts.scanOutlines(partition, "", p.startScan, needsValues, func(name string, o vclock.Object, err error) bool {
		if scrub == nil {
			debt.bytes += o.Size()
		} else if abortErr = scrub(o, err); abortErr != nil {
			return false
		}
		if debt.records++; debt.isDue() {
			// The snapshot stays open during the wait, and keeps old versions on disk.
			if abortErr = ts.cfg.Throttle.Wait(ctx, debt.takeCost()); abortErr != nil {
				return false
			}
		}
		// An unreadable record enters the tree with a digest that no object has. The tree then
		// differs from the peer's, so the next session fetches the object.
		digest := digestOf(o)
		if err != nil {
			digest = corruptDigest
			corruptCount++
			if len(corruptNames) < maxKnownCorrupt {
				corruptNames[name] = true
			}
			// No peer has a key with a corrupt name, so the trees would differ forever.
			if !ts.isValidName(partition, name) {
				return true
			}
		}
		p.addScanned(ts.cfg.N(name), hashName(name), digest)
		return true
	})
	if err == nil {
		err = abortErr
	}
	// Also count the records since the last wait. In a small partition, these are all records.
	if err == nil && debt.records > 0 {
		err = ts.cfg.Throttle.Wait(ctx, debt.takeCost())
	}
	if err != nil {
		p.abortScan()
		return fmt.Errorf("scan partition %d: %w", partition, err)
	}
	return ts.installTrees(partition, p, corruptNames, corruptCount)
}

// isValidName reports whether the name of an unreadable record is well-formed and belongs to the
// partition. Trees and pages omit a record whose name is corrupt, because no peer has that name.
// The real key is then missing locally, so a session fetches its object.
func (ts *treeSet) isValidName(partition uint16, name string) bool {
	_, err := ring.ParseName(name)
	p := ts.currentPlacement()
	return err == nil && p != nil && p.view.Ring.Partition(name) == partition
}

// installTrees replaces a partition's trees with those of the completed scan, and marks the
// partition as recovering if the scan found new corruption. corruptNames holds at most
// maxKnownCorrupt of the corruptCount corrupt records. It returns errScanInvalidated if the new
// trees cannot be used.
func (ts *treeSet) installTrees(partition uint16, p *partitionState, corruptNames map[string]bool, corruptCount int) error {
	outcome := p.finishScan(corruptNames)
	ts.stats.rebuilds.Add(1)
	if outcome.drift {
		ts.stats.drift.Add(1)
		ts.log.Warn("the Merkle tree of a partition did not match its records and was rebuilt", "partition", partition)
	}
	// This node may have acknowledged the writes in these records, so it must not report their keys
	// as missing.
	if len(outcome.newlyCorrupt) > 0 {
		ts.stats.corrupt.Add(uint64(len(outcome.newlyCorrupt)))
		ts.log.Error("found unreadable records; anti-entropy will fetch them from the other replicas",
			"partition", partition, "records", corruptCount)
		ts.onCorrupt(partition)
	}
	if !outcome.installed {
		return errScanInvalidated
	}
	return nil
}

// markCorrupt implements [Manager.MarkCorrupt].
func (ts *treeSet) markCorrupt(partition uint16, name string) {
	// Without a ring, no record is known to be corrupt, so the partition is always marked.
	if p := ts.localPartition(partition); p == nil || p.reportCorrupt(name) {
		ts.onCorrupt(partition)
		concurrent.Wake(ts.scanSignal)
	}
}
