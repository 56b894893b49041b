package antientropy

import (
	"sync"
	"sync/atomic"
)

// maxKnownCorrupt limits how many corrupt records of a partition are remembered by name. Further
// ones are also found and listed, but replacing each of them costs a scan of the partition.
const maxKnownCorrupt = 1024

// A partitionState holds the Merkle trees of one local partition, and the trees that a scan is
// building.
//
// While ready is true, the trees exactly summarize the store's contents after some commit. A
// session uses generation to check that this was true throughout the session.
//
//	                        ready  scanWanted  scanning   peers receive
//	after a crash           no     yes         no         stateRebuilding
//	during the first scan   no     no          yes        stateRebuilding
//	normally                yes    no          no         hashes
//	during a scrub          yes    no          yes        hashes of the old trees
//	the trees are wrong     no     yes         -          stateRebuilding
//
// These goroutines use a partitionState concurrently:
//
//	the store's batch writer       applyCommit
//	the store's committer          startScan
//	the scan                       addScanned, then finishScan or abortScan
//	sessions in both directions    treeStatus, readTree, claimRepair, releaseRepair
//	readers that find corruption   reportCorrupt, invalidateTrees
type partitionState struct {
	mu         sync.Mutex
	ready      bool
	trees      []*tree // sorted by n_val
	generation uint64  // incremented when the trees turn out to be wrong
	history    history // the latest commits, also of times without valid trees

	scanWanted    bool    // a scan has been requested, and has not started yet
	scanning      bool    // a scan is running, so commits also go into scanTrees
	scanWasWanted bool    // the running scan was requested, and is not just a scrub
	scanInvalid   bool    // scanTrees cannot be used, so another scan must follow
	scanTrees     []*tree // the trees that the running scan is building

	corrupt      map[string]bool // records that are in the trees with corruptDigest
	newlyCorrupt map[string]bool // records found unreadable since the trees were built
	isSuspect    bool            // no trees were built since a record was reported corrupt, or since the previous process saved none
	claimedBy    string          // the member with which this node is repairing the partition, or ""

	// These counters need no lock (see ingest.go).
	plannedPulls atomic.Int32 // the trees that running sessions are going to pull
	gatheredKeys atomic.Int64 // the keys that have arrived, but are not in the store yet
}

// A commit is a durable change of one record, as the store reports it.
type commit struct {
	name          string
	n             int    // the n_val of the key's bucket
	before, after uint64 // digests, or 0 for a missing object
	wasCorrupt    bool   // the previous record was corrupt, so before is unknown
}

// applyCommit updates the trees, including those of a running scan, for one committed change of a
// record. If the previous digest is unknown or the trees turn out to be inconsistent, it discards
// the trees, requests a scan and returns true. It runs on the store's batch writer.
func (p *partitionState) applyCommit(c commit) (rescan bool) {
	hash := hashName(c.name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.wasCorrupt {
		// A running scan may have read the record before or after it was replaced, so it is unknown
		// whether its trees hold corruptDigest or the new digest.
		p.scanInvalid = p.scanning
		delete(p.newlyCorrupt, c.name)
		if !p.corrupt[c.name] {
			p.invalidateTreesLocked()
			return true
		}
		// The trees hold this record with corruptDigest, so that digest must be removed.
		c.before = corruptDigest
		delete(p.corrupt, c.name)
	}
	leaf, delta := leafOfHash(hash), deltaOf(hash, c.before, c.after)
	p.history.add(leaf, change{c.name, delta})
	if p.scanning {
		// The leaf may be inconsistent until the scan has added the previous digest, so ignore the
		// result.
		getOrAddTree(&p.scanTrees, c.n).addDelta(leaf, delta)
	}
	if p.ready && !getOrAddTree(&p.trees, c.n).addDelta(leaf, delta) {
		// The leaf is inconsistent. For example, it has no keys but a nonzero XOR, because an
		// update was lost or applied twice.
		p.invalidateTreesLocked()
		return true
	}
	return false
}

// invalidateTreesLocked discards the trees and requests a scan. Peers receive stateRebuilding until
// the scan has finished.
func (p *partitionState) invalidateTreesLocked() {
	p.scanWanted = true
	// A running scan receives the same commits, so its trees may have the same error.
	p.scanInvalid = p.scanning
	p.discardTreesLocked()
}

// discardTreesLocked discards the trees. It increments the generation, so that running sessions
// know that their comparisons prove nothing.
func (p *partitionState) discardTreesLocked() {
	if p.ready {
		p.ready = false
		p.trees = nil
		p.generation++
	}
}

// reportCorrupt records that a record is unreadable, and reports whether that is new. A newly
// corrupt record invalidates the trees, because they still hold its former digest. A running scan
// continues, because it may be the reader that found the corruption. finishScan verifies that.
func (p *partitionState) reportCorrupt(name string) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.corrupt[name], p.newlyCorrupt[name]:
		return false
	case len(p.newlyCorrupt) < maxKnownCorrupt:
		if p.newlyCorrupt == nil {
			p.newlyCorrupt = make(map[string]bool)
		}
		p.newlyCorrupt[name] = true
	case !p.ready:
		return false // The scan that is already pending will find this record too.
	}
	p.isSuspect = true
	// A running scan is sufficient if it finds the record.
	p.scanWanted = p.scanWanted || !p.scanning
	p.discardTreesLocked()
	return true
}

// mayHaveCorruptRecords reports whether scans must read whole records. The outline of a corrupt record may be intact, and
// would hide that the record needs repair.
func (p *partitionState) mayHaveCorruptRecords() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.corrupt) > 0 || p.isSuspect
}

// invalidateTrees discards trees that may be wrong, and requests a scan.
func (p *partitionState) invalidateTrees() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.invalidateTreesLocked()
}

// requestScan requests a scan. The current trees stay in use until the scan has finished.
func (p *partitionState) requestScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = true
}

// requestFirstScan requests a scan, unless the partition has trees or is being scanned.
func (p *partitionState) requestFirstScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = p.scanWanted || !p.ready && !p.scanning
}

// startScan starts a new set of trees. The store calls it between two commits, when it takes the
// scan's snapshot. startScan clears any pending request for a scan.
func (p *partitionState) startScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanning, p.scanTrees = true, nil
	p.scanWasWanted = p.scanWanted
	p.scanWanted, p.scanInvalid = false, false
}

// addScanned adds one scanned record to the tree for n_val n that the running scan is building.
// hash is the hash of the record's name, and digest is the digest of its object.
func (p *partitionState) addScanned(n int, hash, digest uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// If the record has changed since the snapshot, applyCommit subtracts this digest.
	getOrAddTree(&p.scanTrees, n).replaceDigest(hash, 0, digest)
}

// abortScan discards the trees of the running scan. It requests another scan, unless the aborted
// one was only a scrub.
func (p *partitionState) abortScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = p.scanWanted || !p.ready || p.scanning && p.scanWasWanted
	p.scanning, p.scanTrees = false, nil
}

// scanResult is the outcome of finishScan.
type scanResult struct {
	installed    bool     // the new trees are in use
	drift        bool     // the previous trees were wrong
	newlyCorrupt []string // corrupt records that were not known before
}

// finishScan replaces the trees with those of the scan, or requests another scan if the new trees
// are invalid. corruptNames holds the corrupt records that the scan found.
func (p *partitionState) finishScan(corruptNames map[string]bool) (result scanResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.scanTrees
	p.scanning, p.scanTrees = false, nil
	for name := range p.newlyCorrupt {
		// If the scan did not find this record unreadable, the record became corrupt after the scan
		// had read it. The exception is a scan that found more corrupt records than it remembers by
		// name, because this record may be one of those.
		p.scanInvalid = p.scanInvalid || !corruptNames[name] && len(corruptNames) < maxKnownCorrupt
	}
	p.newlyCorrupt = nil
	// Consistency can be checked only now, because applyCommit may subtract a digest before the
	// scan adds it.
	for _, t := range next {
		p.scanInvalid = p.scanInvalid || !t.isConsistent()
	}
	if p.scanInvalid {
		// Any old trees stay in use until the next scan has finished.
		p.scanInvalid, p.scanWanted = false, true
		return result
	}
	// The new trees are valid. Check them for new corruption, and for differences from the old
	// trees.
	result.installed = true
	for name := range corruptNames {
		if !p.corrupt[name] {
			result.newlyCorrupt = append(result.newlyCorrupt, name)
		}
	}
	if result.drift = p.ready && !equalTrees(p.trees, next); result.drift {
		// Invalidate the results of sessions that used the old trees.
		p.generation++
	}
	p.trees, p.ready, p.corrupt, p.isSuspect = next, true, corruptNames, false
	return result
}

// treeStatus returns the generation of the trees, which increases whenever they are discarded, and
// whether the trees are valid.
func (p *partitionState) treeStatus() (generation uint64, ready bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.generation, p.ready
}

// readTree calls f with the tree for n_val n, while holding the lock. f must not keep the tree. If
// the partition has no valid trees, readTree returns false and does not call f.
func (p *partitionState) readTree(n int, f func(*tree)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ready {
		return false
	}
	f(findTree(p.trees, n))
	return true
}

// forEachTree calls f with every valid tree, while holding the lock. f must not keep a tree.
// upToDate is false if there are no valid trees, or if a scan other than a scrub is pending or
// running.
func (p *partitionState) forEachTree(f func(*tree)) (upToDate bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.trees {
		f(t)
	}
	// A scan may have been requested because a bucket's n_val has changed, which leaves keys in the
	// wrong trees.
	return p.ready && !p.scanWanted && (!p.scanning || !p.scanWasWanted)
}

// keyCount returns the number of keys in the trees, or 0 if there are no valid trees.
func (p *partitionState) keyCount() (n int64) {
	p.forEachTree(func(t *tree) { n += t.root.count })
	return n
}

// receivedKeys is like keyCount, but includes the keys that a repair has gathered.
func (p *partitionState) receivedKeys() int64 { return p.keyCount() + p.gatheredKeys.Load() }

// claimRepair reserves the partition for a repair with one member, and returns false if it is
// already reserved. Without the claim, a node that has lost its data would receive all of it from
// several members at once.
//
// For example, n1 has an empty disk, and n2 and n3 both have all its keys. n1 repairs partition 7
// with n2 and partition 8 with n3, and later finds that each partition already matches the other
// member too.
func (p *partitionState) claimRepair(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.claimedBy != "" {
		return false
	}
	p.claimedBy = member
	return true
}

// releaseRepair releases the reservation of claimRepair.
func (p *partitionState) releaseRepair() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claimedBy = ""
}

// repairPeer returns the member with which this node is repairing the partition, or "" if there is
// none.
func (p *partitionState) repairPeer() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.claimedBy
}
