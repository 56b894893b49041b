package antientropy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	// scanStep is the number of records that a scan reads between two waits for the throttle.
	scanStep = 256
	// scanRetryDelay is the delay after a scan that failed or whose trees were discarded.
	scanRetryDelay = time.Second
)

// buildTrees scans partitions until ctx is done. Partitions without trees come first, and then
// those for which a rescan was requested. When neither exists, it runs the scans of the scrubber.
func (m *Manager) buildTrees(ctx context.Context) {
	// Only one scan runs at a time, because a scan's snapshot keeps old versions on disk, and its
	// reads compete with clients.
	cursor := 0 // the partition at which nextScan resumes its search
	for ctx.Err() == nil {
		p, found := m.nextScan(&cursor)
		if found {
			if err := m.scanPartition(ctx, p); err != nil && ctx.Err() == nil {
				m.log.Warn("could not build the Merkle tree of a partition; will retry",
					"partition", p, "err", err)
				_ = timeutil.Sleep(ctx, scanRetryDelay)
			}
			continue
		}
		concurrent.Wake(m.jobSignal) // Sessions that were waiting for the new trees can start.
		select {
		case <-ctx.Done():
		case <-m.scanSignal:
			// A scan has been requested.
		case scan := <-m.scrubScans:
			scan()
		}
	}
}

// nextScan returns a partition that needs a scan, preferring partitions without trees. It searches
// round-robin from *cursor, and advances the cursor. found is false if no partition needs a scan.
func (m *Manager) nextScan(cursor *int) (partition uint16, found bool) {
	states := m.partitions.Load()
	if states == nil {
		return 0, false
	}
	// A partition without trees is urgent because it cannot be compared, and if it is recovering,
	// it serves no reads until then.
	for _, urgent := range []bool{true, false} {
		for i := range *states {
			index := (*cursor + i) % len(*states)
			p := &(*states)[index]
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

// errScanInvalidated means that the trees of a scan were discarded, for example because a corrupt
// record was replaced during the scan.
var errScanInvalidated = errors.New("antientropy: a corrupt record was replaced during the scan, so the partition must be scanned again")

// readsPerMove is the number of record reads that the throttle counts as one transferred object,
// which costs a message and a commit. If reads counted in full, a scan would use up the whole rate
// and delay transfers.
const readsPerMove = 16

// waitToRead blocks until the throttle allows n more records to be read.
func (m *Manager) waitToRead(ctx context.Context, n int) error {
	return m.cfg.Throttle.Wait(ctx, (n+readsPerMove-1)/readsPerMove)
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
func (m *Manager) scanPartition(ctx context.Context, partition uint16) error {
	return m.scanAndVisit(ctx, partition, func(vclock.Object, error) error { return nil })
}

// scanAndVisit is like scanPartition, but also calls visit with every record. An error from visit
// aborts the scan.
func (m *Manager) scanAndVisit(ctx context.Context, partition uint16, visit func(vclock.Object, error) error) error {
	p := m.localPartition(partition)
	corruptNames := make(map[string]bool)
	corruptCount := 0
	count := 0
	var abortErr error
	err := m.cfg.Store.Scan(partition, "", p.startScan, func(name string, o vclock.Object, err error) bool {
		if abortErr = visit(o, err); abortErr != nil {
			return false
		}
		if count++; count%scanStep == 0 {
			// The snapshot stays open during the wait, and keeps old versions on disk.
			if abortErr = m.waitToRead(ctx, scanStep); abortErr != nil {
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
			if !m.isValidName(partition, name) {
				return true
			}
		}
		p.addScanned(m.cfg.N(name), hashName(name), digest)
		return true
	})
	if err == nil {
		err = abortErr
	}
	// Also count the records since the last wait. In a small partition, these are all records.
	if rest := count % scanStep; err == nil && rest > 0 {
		err = m.waitToRead(ctx, rest)
	}
	if err != nil {
		p.abortScan()
		return fmt.Errorf("scan partition %d: %w", partition, err)
	}
	return m.installTrees(partition, p, corruptNames, corruptCount)
}

// isValidName reports whether the name of an unreadable record is well-formed and belongs to the
// partition. Trees and pages omit a record whose name is corrupt, because no peer has that name.
// The real key is then missing locally, so a session fetches its object.
func (m *Manager) isValidName(partition uint16, name string) bool {
	_, err := ring.ParseName(name)
	p := m.currentPlacement()
	return err == nil && p != nil && p.view.Ring.Partition(name) == partition
}

// installTrees replaces a partition's trees with those of the completed scan, and marks the
// partition as recovering if the scan found new corruption. corruptNames holds at most
// maxKnownCorrupt of the corruptCount corrupt records. It returns errScanInvalidated if the new
// trees cannot be used.
func (m *Manager) installTrees(partition uint16, p *partitionState, corruptNames map[string]bool, corruptCount int) error {
	outcome := p.finishScan(corruptNames)
	m.stats.rebuilds.Add(1)
	if outcome.drift {
		m.stats.drift.Add(1)
		m.log.Warn("the Merkle tree of a partition did not match its records and was rebuilt", "partition", partition)
	}
	// This node may have acknowledged the writes in these records, so it must not report their keys
	// as missing.
	if len(outcome.newlyCorrupt) > 0 {
		m.stats.corrupt.Add(uint64(len(outcome.newlyCorrupt)))
		m.log.Error("found unreadable records; anti-entropy will fetch them from the other replicas",
			"partition", partition, "records", corruptCount)
		m.setLost(partition)
	}
	if !outcome.installed {
		return errScanInvalidated
	}
	return nil
}
