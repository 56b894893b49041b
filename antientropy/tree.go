package antientropy

import (
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"cartwheel/vclock"
)

// Every tree has a root, 32 branches, and 32 leaves per branch. The low bits of a name's hash
// select the leaf, and the high bits select the partition. A tree takes 12 KiB when all its leaves
// are in use, so 256 partitions take 3 MiB even with millions of keys.
const (
	fanout        = 32
	leavesPerTree = fanout * fanout
)

// corruptDigest is the digest of an unreadable record. A real object has this digest only with a
// probability of 2^-64, so a session sees a difference and fetches the object from the peer.
const corruptDigest = ^uint64(0)

// digestOf returns the digest with which an object enters the trees, or 0 if the object is missing.
func digestOf(o vclock.Object) uint64 {
	if o.Missing() {
		return 0
	}
	return o.Digest()
}

// mixHashes combines two hashes so that the result depends on all bits of both. For a fixed a,
// different values of b give different results.
//
// A key contributes mixHashes(hash of its name, digest of its object) to a tree. With the digest
// alone, an object under the wrong name would go unnoticed.
func mixHashes(a, b uint64) uint64 {
	const odd = 0xd6e8feb86659fd93
	x := a ^ bits.RotateLeft64(b*0x9e3779b97f4a7c15, 32)
	x ^= x >> 32
	x *= odd
	x ^= x >> 32
	x *= odd
	return x ^ x>>32
}

// A summary represents a set of keys by the XOR of their contributions and by their number. The
// count reveals a key that was added twice, which the XOR alone would cancel out:
//
//	add k1   xor = e1        count = 1
//	add k2   xor = e1 ^ e2   count = 2
//	add k1   xor = e2        count = 3   a bug: k1 was already in the set
//
// Without the count, the third line would look like the set that has only k2.
type summary struct {
	xor   uint64
	count int64
}

// hash combines the XOR and the count of a set of keys into the hash that replicas compare. The
// hash of the empty set is 0.
func (c summary) hash() uint64 {
	if c == (summary{}) {
		return 0
	}
	return mixHashes(c.xor, uint64(c.count))
}

// A leafBlock holds the leaves of one branch in 384 bytes. It is allocated when the branch gets its
// first key.
type leafBlock struct {
	xor   [fanout]uint64
	count [fanout]int32
}

// A tree is the Merkle tree of the keys that have one partition and one n_val. The zero tree has no
// keys. The lock of its partitionState guards it.
//
//	root ──┬── branch 0 ───┬── leaf 0      names whose hash is 0 modulo 1024
//	       │               ├── ...
//	       │               └── leaf 31
//	       ├── ...
//	       └── branch 31 ──┬── ...
//	                       └── leaf 1023
//
// Only the root and the leaves are stored. Branch hashes are computed from the leaves on demand.
type tree struct {
	n      int
	root   summary
	blocks [fanout]*leafBlock
}

// hashName returns the hash of a key's name. The ring selects the partition with other bits of the
// same hash.
func hashName(name string) uint64 { return xxhash.Sum64String(name) }

// leafOfHash returns the leaf, from 0 to 1023, for the hash of a name. The leaf's branch is that
// number divided by fanout.
func leafOfHash(hash uint64) int { return int(hash % leavesPerTree) }

func leafOfName(name string) int { return leafOfHash(hashName(name)) }

// replaceDigest changes the digest of the key with the given name hash from before to after. A
// digest of 0 means that the key is missing. It returns false if the leaf is inconsistent
// afterwards.
func (t *tree) replaceDigest(hash, before, after uint64) bool {
	return t.addDelta(leafOfHash(hash), deltaOf(hash, before, after))
}

// addDelta is like replaceDigest for a result of deltaOf.
func (t *tree) addDelta(leaf int, delta summary) bool {
	b := t.blocks[leaf/fanout]
	if b == nil {
		b = new(leafBlock)
		t.blocks[leaf/fanout] = b
	}
	at := leaf % fanout
	b.xor[at] ^= delta.xor
	b.count[at] += int32(delta.count)
	t.root.xor ^= delta.xor
	t.root.count += delta.count
	return isConsistentLeaf(b.xor[at], b.count[at])
}

// isConsistentLeaf reports whether some set of keys can have this XOR and count.
func isConsistentLeaf(xor uint64, count int32) bool { return count > 0 || count == 0 && xor == 0 }

// isConsistent reports whether isConsistentLeaf is true for all leaves.
func (t *tree) isConsistent() bool {
	for _, b := range t.blocks {
		if b == nil {
			continue
		}
		for i := range b.xor {
			if !isConsistentLeaf(b.xor[i], b.count[i]) {
				return false
			}
		}
	}
	return true
}

// branchHashes computes the hashes of all branches from their leaves.
func (t *tree) branchHashes() (hashes [fanout]uint64) {
	for i, b := range t.blocks {
		if b == nil {
			continue
		}
		var c summary
		for j := range b.xor {
			c.xor ^= b.xor[j]
			c.count += int64(b.count[j])
		}
		// A branch without keys has the hash 0, whether or not its block has been allocated.
		hashes[i] = c.hash()
	}
	return hashes
}

// leafHashes returns the hashes of the leaves of one branch.
func (t *tree) leafHashes(branch int) (hashes [fanout]uint64) {
	if b := t.blocks[branch]; b != nil {
		for j := range b.xor {
			hashes[j] = summary{b.xor[j], int64(b.count[j])}.hash()
		}
	}
	return hashes
}

func (t *tree) leafSummary(leaf int) summary {
	if b := t.blocks[leaf/fanout]; b != nil {
		return summary{b.xor[leaf%fanout], int64(b.count[leaf%fanout])}
	}
	return summary{}
}

// equal reports whether both trees summarize the same keys and digests.
func (t *tree) equal(o *tree) bool {
	// The roots tell most trees apart cheaply. Different leaves can add up to the same root, so
	// compare the leaves too.
	if t.root != o.root {
		return false
	}
	for i := range t.blocks {
		if t.leafHashes(i) != o.leafHashes(i) {
			return false
		}
	}
	return true
}

// getOrAddTree returns the tree for n_val n from a short sorted list, and inserts an empty tree if
// there is none.
func getOrAddTree(trees *[]*tree, n int) *tree {
	for i, t := range *trees {
		if t.n == n {
			return t
		}
		// Keep the list sorted, because Load expects saved trees in that order.
		if t.n > n {
			t = &tree{n: n}
			*trees = slices.Insert(*trees, i, t)
			return t
		}
	}
	t := &tree{n: n}
	*trees = append(*trees, t)
	return t
}

// findTree returns the tree for n_val n. An n_val without keys has no tree, so it gets an empty one.
func findTree(trees []*tree, n int) *tree {
	if i := slices.IndexFunc(trees, func(t *tree) bool { return t.n == n }); i >= 0 {
		return trees[i]
	}
	return new(tree)
}

// equalTrees reports whether a and b have equal trees for every n_val. An absent tree equals an
// empty one.
func equalTrees(a, b []*tree) bool {
	for _, t := range slices.Concat(a, b) {
		if !findTree(a, t.n).equal(findTree(b, t.n)) {
			return false
		}
	}
	return true
}

// A leafSet is a bit set of leaves, indexed by branch. For example, s[5] = 1<<12 is leaf 12 of
// branch 5, which is leaf 172 of the tree.
type leafSet [fanout]uint32

func allLeaves() (s leafSet) {
	for i := range s {
		s[i] = ^uint32(0)
	}
	return s
}

func (s *leafSet) add(leaf int)      { s[leaf/fanout] |= 1 << (leaf % fanout) }
func (s *leafSet) has(leaf int) bool { return s[leaf/fanout]>>(leaf%fanout)&1 == 1 }
func (s *leafSet) isEmpty() bool     { return *s == leafSet{} }

// list returns the leaves in ascending order.
func (s *leafSet) list() (leaves []int) {
	for leaf := range leavesPerTree {
		if s.has(leaf) {
			leaves = append(leaves, leaf)
		}
	}
	return leaves
}

// subtract returns the leaves that are in s but not in o.
func (s leafSet) subtract(o leafSet) leafSet {
	for i := range s {
		s[i] &^= o[i]
	}
	return s
}

func (s leafSet) intersect(o leafSet) leafSet {
	for i := range s {
		s[i] &= o[i]
	}
	return s
}

// branchSet returns a bit set of the branches that have a leaf in s.
func (s *leafSet) branchSet() (set uint32) {
	for i := range s {
		if s[i] != 0 {
			set |= 1 << i
		}
	}
	return set
}
