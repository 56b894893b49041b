package antientropy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"cartwheel/internal/base/wire"

	"github.com/cespare/xxhash/v2"
)

// saveFormat is the magic string at the start of saved trees. It must change if the layout or the
// hash function changes.
const saveFormat = "cwtrees1"

// Saved trees have the following layout. Integers without a size in bytes are unsigned varints.
//
//	format run[8] partitions (partition trees (n (branches[4] (leaves[4] (count xor[8])*)*))*)* checksum[8]
//
// branches and leaves are bit sets of the branches and leaves that have keys.

// Save encodes the valid trees for [Manager.Load] after a restart. Call it after the store has been
// closed cleanly, so that no more commits can follow.
//
// Without saved trees, a node must read every record at startup before it can compare its replicas.
func (m *Manager) Save() []byte {
	b := binary.BigEndian.AppendUint64([]byte(saveFormat), m.cfg.Run)
	states := m.trees.allPartitions()
	b = wire.AppendUint(b, len(states))
	for i := range states {
		b = states[i].appendTrees(b, i)
	}
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

// appendTrees appends the encoded trees of the partition to b. It omits a partition that must be
// scanned after the restart: one that has no valid trees, is waiting for a scan, or has corrupt
// records that the next process has to find again.
func (p *partitionState) appendTrees(b []byte, partition int) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Load trusts the saved trees without checking them against the store.
	if !p.ready || p.scanWanted || len(p.corrupt) > 0 {
		return b
	}
	b = wire.AppendUint(wire.AppendUint(b, partition), len(p.trees))
	for _, t := range p.trees {
		b = t.appendLeaves(wire.AppendUint(b, t.n))
	}
	return b
}

// appendLeaves appends the encoded leaves that have keys to b. A full tree takes about 10 KiB.
func (t *tree) appendLeaves(b []byte) []byte {
	var branches uint32
	for i, blk := range t.blocks {
		if blk != nil && blk.usedLeaves() != 0 {
			branches |= 1 << i
		}
	}
	b = binary.BigEndian.AppendUint32(b, branches)
	for _, i := range setBits(branches) {
		blk := t.blocks[i]
		used := blk.usedLeaves()
		b = binary.BigEndian.AppendUint32(b, used)
		for _, j := range setBits(used) {
			b = binary.BigEndian.AppendUint64(wire.AppendUint(b, uint32(blk.count[j])), blk.xor[j])
		}
	}
	return b
}

// usedLeaves returns a bit set of the leaves that have keys.
func (b *leafBlock) usedLeaves() (set uint32) {
	for i, n := range b.count {
		if n > 0 {
			set |= 1 << i
		}
	}
	return set
}

// Load restores the trees that Save returned, and must be called before the first Update.
// previousRun is the ID of the run that last used the store. Load returns false if the data is
// corrupt or from a different run. The store may then have changed since, so all trees are rebuilt.
//
// The caller must delete the saved data first, so that no later process loads it:
//
//	run 1 stops cleanly   Save encodes the trees
//	run 2 starts          the file is read and deleted, and Load restores the trees
//	run 2 crashes         there is no file
//	run 3 starts          all partitions are scanned
func (m *Manager) Load(data []byte, previousRun uint64) bool {
	loaded, partitions, err := decodeSavedTrees(data, previousRun)
	if err != nil {
		m.log.Info("the saved Merkle trees cannot be used; rebuilding all of them", "err", err)
		return false
	}
	// The node stopped before it knew the ring, so it had no trees.
	if partitions == 0 {
		return true
	}
	states := make([]partitionState, partitions)
	for partition, trees := range loaded {
		if !m.IsRecovering(partition) { // A recovering partition is always scanned.
			states[partition].trees, states[partition].ready = trees, true
		}
	}
	for i := range states {
		states[i].isSuspect = !states[i].ready // Save omits partitions with corrupt records.
	}
	// If the partitions already exist, they may have received commits that the loaded trees lack.
	m.trees.partitions.CompareAndSwap(nil, &states)
	return true
}

// decodeSavedTrees returns the saved trees by partition, and the ring's number of partitions. It
// fails unless previousRun saved them.
func decodeSavedTrees(data []byte, previousRun uint64) (loaded map[uint16][]*tree, partitions int, err error) {
	body := len(data) - 8
	if body < len(saveFormat) || string(data[:len(saveFormat)]) != saveFormat {
		return nil, 0, errors.New("unknown file format")
	}
	if binary.BigEndian.Uint64(data[body:]) != xxhash.Sum64(data[:body]) {
		return nil, 0, errors.New("the file is corrupt")
	}
	r := newReader(data[len(saveFormat):body])
	// For example, a file that was restored from a backup holds the trees of run 1, but run 2 has
	// used the store since.
	if run := r.Uint64(); run != previousRun || previousRun == 0 {
		return nil, 0, fmt.Errorf("the Merkle trees were saved by process %x, but the store was last used by process %x", run, previousRun)
	}
	partitions = int(r.Uint(maxPartitions))
	loaded = make(map[uint16][]*tree)
	for last := -1; r.Len() > 0; {
		partition := int(r.Uint(math.MaxUint16))
		if partition <= last || partition >= partitions {
			r.Fail("partitions out of order")
			break
		}
		last = partition
		loaded[uint16(partition)] = r.readSavedTrees()
	}
	return loaded, partitions, r.End()
}

// readSavedTrees reads the trees of one partition. Data that only a bug could have written, such as
// a leaf without keys, is treated as corrupt.
func (r *reader) readSavedTrees() (trees []*tree) {
	for range r.Count(5) {
		t := &tree{n: int(r.Uint(maxNVal))}
		if len(trees) > 0 && t.n <= trees[len(trees)-1].n {
			r.Fail("trees out of order")
			return nil
		}
		r.readSavedLeaves(t)
		trees = append(trees, t)
	}
	return trees
}

// readSavedLeaves reads the leaves of a tree into t, and computes the root, which is not saved.
func (r *reader) readSavedLeaves(t *tree) {
	for _, i := range setBits(r.Uint32()) {
		b := new(leafBlock)
		t.blocks[i] = b
		set := r.Uint32()
		for _, j := range setBits(set) {
			b.count[j], b.xor[j] = int32(r.Uint(math.MaxInt32)), r.Uint64()
			if b.count[j] == 0 {
				r.Fail("empty leaf")
				return
			}
			// Each leaf's count fits in 31 bits, but their sum may not.
			t.root.count += int64(b.count[j])
			t.root.xor ^= b.xor[j]
		}
		if set == 0 {
			r.Fail("empty branch")
			return
		}
	}
}
