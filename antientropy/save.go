package antientropy

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"cartwheel/internal/base/wire"

	"github.com/cespare/xxhash/v2"
)

// saveFormat begins every saved file. Another layout or hash needs another saveFormat.
const saveFormat = "cwtrees1"

// The layout, integers as unsigned varints unless sized:
//
//	format run[8] partitions (partition trees (n (branches[4] (leaves[4] (count xor[8])*)*))*)* checksum[8]
//
// with a bit set for each branch that has leaves and each leaf that has keys.

// Save returns the trees that can be trusted, for Load in the next life. Call it after the store
// was closed in good order, when nothing changes any more.
//
// Without saved trees a start reads every record once before the node can compare anything.
func (k *Keeper) Save() []byte {
	b := binary.BigEndian.AppendUint64([]byte(saveFormat), k.cfg.Run)
	parts := k.parts.Load()
	if parts == nil {
		parts = new([]part)
	}
	b = wire.AppendUint(b, len(*parts))
	for i := range *parts {
		b = (*parts)[i].save(b, i)
	}
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

// save appends the partition. It leaves out one that must be scanned at the next start: without
// trees, in doubt, or with corrupt records, which the new life has to find again.
func (p *part) save(b []byte, partition int) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	// Load takes what is here for the truth.
	if !p.ready || p.scanWanted || len(p.corrupt) > 0 {
		return b
	}
	b = wire.AppendUint(wire.AppendUint(b, partition), len(p.trees))
	for _, t := range p.trees {
		b = t.save(wire.AppendUint(b, t.n))
	}
	return b
}

// save appends the leaves that have keys. A full tree takes about 10 KiB.
func (t *tree) save(b []byte) []byte {
	var branches uint32
	for i, blk := range t.blocks {
		if blk != nil && blk.used() != 0 {
			branches |= 1 << i
		}
	}
	b = binary.BigEndian.AppendUint32(b, branches)
	for _, i := range bitsOf(branches) {
		blk := t.blocks[i]
		used := blk.used()
		b = binary.BigEndian.AppendUint32(b, used)
		for _, j := range bitsOf(used) {
			b = binary.BigEndian.AppendUint64(wire.AppendUint(b, uint32(blk.count[j])), blk.xor[j])
		}
	}
	return b
}

// used returns the set of leaves with keys.
func (b *block) used() (set uint32) {
	for i, n := range b.count {
		if n > 0 {
			set |= 1 << i
		}
	}
	return set
}

// Load takes over what Save returned in the store's former life, before the first Update. It
// returns false if the data is damaged or of another run. Then the store may have changed since,
// and all trees are built anew. The caller deletes the saved data first, so that no later life
// loads it.
//
//	run 1 ends in good order   Save writes the trees
//	run 2 starts               the file is read and deleted, Load takes the trees
//	run 2 crashes              there is no file
//	run 3 starts               all partitions are scanned
func (k *Keeper) Load(data []byte, former uint64) bool {
	loaded, partitions, err := decodeSaved(data, former)
	if err != nil {
		k.log.Info("the saved Merkle trees cannot be used; rebuilding all of them", "err", err)
		return false
	}
	// The node stopped before it knew the ring, so there was nothing to save.
	if partitions == 0 {
		return true
	}
	parts := make([]part, partitions)
	for partition, trees := range loaded {
		if !k.Unsure(partition) { // what is unsure is scanned
			parts[partition].trees, parts[partition].ready = trees, true
		}
	}
	// If there are parts already, changes were told to them, and the loaded trees would lack these.
	k.parts.CompareAndSwap(nil, &parts)
	return true
}

// decodeSaved returns the trees by partition, and the number of partitions of the ring.
func decodeSaved(data []byte, former uint64) (loaded map[uint16][]*tree, partitions int, err error) {
	body := len(data) - 8
	if body < len(saveFormat) || string(data[:len(saveFormat)]) != saveFormat {
		return nil, 0, errors.New("unknown file format")
	}
	if binary.BigEndian.Uint64(data[body:]) != xxhash.Sum64(data[:body]) {
		return nil, 0, errors.New("the file is corrupt")
	}
	r := read(data[len(saveFormat):body])
	// Example: the file comes from a backup. Its trees are of run 1, and run 2 has used the store since.
	if run := r.Uint64(); run != former || former == 0 {
		return nil, 0, fmt.Errorf("the Merkle trees were saved by process %x, but the store was last used by process %x", run, former)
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
		loaded[uint16(partition)] = r.trees()
	}
	return loaded, partitions, r.End()
}

// trees reads the trees of one partition. What only a bug can have written, such as a leaf without
// keys, is refused like damage.
func (r *reader) trees() (trees []*tree) {
	for range r.Count(5) {
		t := &tree{n: int(r.Uint(maxLevel))}
		if len(trees) > 0 && t.n <= trees[len(trees)-1].n {
			r.Fail("trees out of order")
			return nil
		}
		r.tree(t)
		trees = append(trees, t)
	}
	return trees
}

// tree reads the leaves and sums them up: the root is not in the file.
func (r *reader) tree(t *tree) {
	for _, i := range bitsOf(r.Uint32()) {
		b := new(block)
		t.blocks[i] = b
		set := r.Uint32()
		for _, j := range bitsOf(set) {
			b.count[j], b.xor[j] = int32(r.Uint(math.MaxInt32)), r.Uint64()
			if b.count[j] == 0 {
				r.Fail("empty leaf")
				return
			}
			// The counts of leaves fit 31 bits each, their sum may not.
			t.root.count += int64(b.count[j])
			t.root.xor ^= b.xor[j]
		}
		if set == 0 {
			r.Fail("empty branch")
			return
		}
	}
}
