package antientropy

import "sync"

// maxKnownCorrupt bounds the corrupt records that are known by name, per partition. Others are
// found and listed as well, but each costs a scan of the partition when it is replaced.
const maxKnownCorrupt = 1024

// A part is one partition of this node: its trees, and those that a scan is building.
//
// While ready, the trees sum up exactly what the store had after some commit. gen tells an exchange
// whether that was true all the while.
//
//	                           ready   scanWanted   scanning   other members get
//	after a crash              no      yes          no         "rebuilding"
//	the first scan             no      no           yes        "rebuilding"
//	most of the time           yes     no           no         hashes
//	once a week                yes     no           yes        hashes of the old trees
//	the trees prove wrong      no      yes          -          "rebuilding"
//
// Several goroutines use a part at once:
//
//	the store's batch writer         update
//	the store's committer            startScan
//	the scan                         addScanned, then finishScan or abortScan
//	exchanges of both sides          state, readTree, claimRepair, release
//	readers that meet damage         suspect, distrust
type part struct {
	mu    sync.Mutex
	ready bool
	trees []*tree // ascending by n
	gen   uint64  // rises when the trees turn out to be wrong

	scanWanted bool    // a scan is wanted
	scanning   bool    // a scan is under way: changes go into scanTrees as well
	needed     bool    // the scan under way was wanted; a scrub only checks trees that are right
	incomplete bool    // the trees of this scan will be incomplete, and another scan must follow
	scanTrees  []*tree // the trees of the scan

	corrupt  map[string]bool // records that the trees have as corruptDigest
	suspects map[string]bool // records that were found unreadable since the trees were built
	claim    string          // the member with which this node is repairing the partition; "" if none
}

// A commit is a durable change of one record, as the store reports it.
type commit struct {
	name          string
	n             int    // n_val of the key's bucket
	before, after uint64 // digests; 0 is a missing object
	lost          bool   // the record was corrupt, so before is not known
}

// update adds one commit to the trees. It reports whether the partition must be scanned again: the
// former digest is unknown, or the trees cannot be right. It runs on the store's batch writer.
func (p *part) update(c commit) (rescan bool) {
	hash := hashOf(c.name)
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.lost {
		// The scan under way may have read the record before or after it was replaced.
		// Its trees have corruptDigest then, or the new digest, and nobody knows which.
		p.incomplete = p.scanning
		delete(p.suspects, c.name)
		if !p.corrupt[c.name] {
			p.distrustLocked()
			return true
		}
		// The trees have this record under corruptDigest, so that is what has to be taken out.
		c.before = corruptDigest
		delete(p.corrupt, c.name)
	}
	if p.scanning {
		// The scan may add the former digest later. Until then the leaf's sum makes no sense.
		treeOf(&p.scanTrees, c.n).change(hash, c.before, c.after)
	}
	if p.ready && !treeOf(&p.trees, c.n).change(hash, c.before, c.after) {
		// Example: a leaf with 0 keys and a sum that is not 0. An update was lost, or told twice.
		p.distrustLocked()
		return true
	}
	return false
}

// distrustLocked drops the trees and asks for a scan. Until then the partition answers
// "rebuilding".
func (p *part) distrustLocked() {
	p.scanWanted = true
	// The scan under way gets the same changes, so it may have the same fault.
	p.incomplete = p.scanning
	p.discardLocked()
}

// discardLocked drops the trees. gen tells exchanges under way that what they compared proves
// nothing.
func (p *part) discardLocked() {
	if p.ready {
		p.ready = false
		p.trees = nil
		p.gen++
	}
}

// suspect notes a record that cannot be read, and reports whether it is new. A new one makes the
// trees useless, as they have its former digest. A scan under way goes on, as it may be the one
// that found the record: finishScan checks that it did.
func (p *part) suspect(name string) (isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.corrupt[name], p.suspects[name]:
		return false
	case len(p.suspects) < maxKnownCorrupt:
		if p.suspects == nil {
			p.suspects = make(map[string]bool)
		}
		p.suspects[name] = true
	case !p.ready:
		return false // the scan that the others wait for will find this record, too
	}
	// The scan under way will do, if it has found the record.
	p.scanWanted = p.scanWanted || !p.scanning
	p.discardLocked()
	return true
}

// distrust drops the trees, as they may be wrong.
func (p *part) distrust() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.distrustLocked()
}

// requestScan asks for a scan. Until then the present trees answer.
func (p *part) requestScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = true
}

// requestFirstScan asks for a scan if there are no trees, neither loaded nor being built.
func (p *part) requestFirstScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = p.scanWanted || !p.ready && !p.scanning
}

// startScan is called at the snapshot of a scan, between two commits.
func (p *part) startScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanning, p.scanTrees = true, nil
	p.needed = p.scanWanted
	p.scanWanted, p.incomplete = false, false
}

// addScanned adds a record of the scan's snapshot.
func (p *part) addScanned(n int, hash, digest uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	treeOf(&p.scanTrees, n).change(hash, 0, digest) // update has subtracted this digest if it was replaced since
}

// abortScan drops the trees of the scan under way and asks for another one, unless it was a scrub.
func (p *part) abortScan() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.scanWanted = p.scanWanted || !p.ready || p.scanning && p.needed
	p.scanning, p.scanTrees = false, nil
}

// scanResult is the outcome of a scan.
type scanResult struct {
	installed bool     // the new trees are in use
	drift     bool     // the former trees were wrong
	damaged   []string // corrupt records that were not known before
}

// finishScan replaces the trees by those of the scan. found are the corrupt records in them.
func (p *part) finishScan(found map[string]bool) (b scanResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.scanTrees
	p.scanning, p.scanTrees = false, nil
	for name := range p.suspects {
		// The scan did not find this record unreadable, so the record was damaged after the scan
		// had read it. But if the scan found more corrupt records than are kept by name, this one
		// may be among them.
		p.incomplete = p.incomplete || !found[name] && len(found) < maxKnownCorrupt
	}
	p.suspects = nil
	// The sums make sense only now: while the scan ran, update took out digests that came in later.
	for _, t := range next {
		p.incomplete = p.incomplete || !t.possible()
	}
	if p.incomplete {
		// The old trees, if there are any, go on answering until the next scan has ended.
		p.incomplete, p.scanWanted = false, true
		return b
	}
	// The new trees are right. Find out what the old ones, and the node, did not know.
	b.installed = true
	for name := range found {
		if !p.corrupt[name] {
			b.damaged = append(b.damaged, name)
		}
	}
	if b.drift = p.ready && !sameTrees(p.trees, next); b.drift {
		// Exchanges that used the old trees may have proven something wrong.
		p.gen++
	}
	p.trees, p.ready, p.corrupt = next, true, found
	return b
}

// state returns gen, and whether the trees can be trusted.
func (p *part) state() (gen uint64, ready bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gen, p.ready
}

// readTree calls f with the tree for n. f must not keep the tree. If the partition has no trees
// that can be trusted, readTree returns false and does not call f.
func (p *part) readTree(n int, f func(*tree)) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.ready {
		return false
	}
	// A pair without keys has no tree, and is equal to an empty one at the peer.
	var none tree
	t := &none
	for _, have := range p.trees {
		if have.n == n {
			t = have
		}
	}
	f(t)
	return true
}

// eachTree calls f with every tree. f must not keep a tree. There are none while the trees cannot
// be trusted. counted is false if a scan is wanted or under way, except for a scrub.
func (p *part) eachTree(f func(*tree)) (counted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.trees {
		f(t)
	}
	// A scan is wanted when the n_val of a bucket has changed, and then keys are in the wrong
	// trees.
	return p.ready && !p.scanWanted && (!p.scanning || !p.needed)
}

// keys returns how many keys the trees have, 0 while they cannot be trusted.
func (p *part) keys() (n int64) {
	p.eachTree(func(t *tree) { n += t.root.count })
	return n
}

// claimRepair reserves the partition for repair with one member. Without this a node that lost
// everything would get all of it from several members at once.
//
// Example: n1 has an empty disk. n2 and n3 both have all its keys. n1 repairs partition 7 with n2 and
// partition 8 with n3, and later finds nothing left to do with the other one.
func (p *part) claimRepair(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.claim != "" {
		return false
	}
	p.claim = member
	return true
}

// release ends the claim.
func (p *part) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claim = ""
}

// claimed returns the member with which this node repairs the partition, "" if none.
func (p *part) claimed() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.claim
}
