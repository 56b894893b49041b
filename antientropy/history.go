package antientropy

import (
	"encoding/binary"
	"math"
	"slices"
)

const (
	// maxHistoryBytes limits the history of one partition, because commits wait while it is copied.
	maxHistoryBytes = 4 << 20
	// changeTrailerBytes is the size of a change in a history, without its name.
	changeTrailerBytes = 13
)

// A change is the effect of one commit on the leaf of a key. It contains nothing of the key's value.
type change struct {
	name  string
	delta summary // what the commit added to the leaf's summary
}

// deltaOf returns what a leaf's summary gains when the key with the given name hash changes its digest. A digest of 0
// means that the key is missing.
func deltaOf(hash, before, after uint64) (delta summary) {
	if before != 0 {
		// XOR is its own inverse, so this removes the previous contribution.
		delta = summary{mixHashes(hash, before), -1}
	}
	if after != 0 {
		delta = summary{delta.xor ^ mixHashes(hash, after), delta.count + 1}
	}
	return delta
}

// A history holds the latest changes of one partition. When it is full, it forgets the oldest quarter. The lock of its
// partitionState guards it.
//
// The changes are packed into one buffer, which the garbage collector need not scan. The buffer is read from its end, so
// its start may be cut off anywhere:
//
//	(name xor[8] count[1] leaf[2] length of the name[2])*
type history struct {
	packed []byte
	limit  int // in bytes
}

// add appends a change of a key in the given leaf. It allocates only while the buffer doubles up to its limit.
func (h *history) add(leaf int, c change) {
	size := len(c.name) + changeTrailerBytes
	if size > min(h.limit, math.MaxUint16) {
		return
	}
	if len(h.packed)+size > h.limit {
		h.packed = append(h.packed[:0], h.newest(min(h.limit/4*3, h.limit-size))...)
	}
	if need := len(h.packed) + size; need > cap(h.packed) {
		h.packed = append(make([]byte, 0, min(2*need, h.limit)), h.packed...)
	}
	b := binary.BigEndian.AppendUint64(append(h.packed, c.name...), c.delta.xor)
	b = binary.BigEndian.AppendUint16(append(b, byte(c.delta.count)), uint16(leaf))
	h.packed = binary.BigEndian.AppendUint16(b, uint16(len(c.name)))
}

// newest returns at most the last size bytes of the buffer.
func (h *history) newest(size int) []byte { return h.packed[max(0, len(h.packed)-size):] }

// setLimit changes the limit, and releases any memory beyond it.
func (h *history) setLimit(limit int) {
	if h.limit = limit; cap(h.packed) > limit {
		h.packed = append([]byte(nil), h.newest(limit)...)
	}
}

// unpackChanges calls visit with the changes of the given leaves in a history's buffer, starting with the newest.
func unpackChanges(packed []byte, leaves *leafSet, visit func(leaf int, c change)) {
	for len(packed) >= changeTrailerBytes {
		end := len(packed) - changeTrailerBytes
		trailer := packed[end:]
		leaf, start := int(binary.BigEndian.Uint16(trailer[9:])), end-int(binary.BigEndian.Uint16(trailer[11:]))
		if start < 0 {
			return
		}
		if leaf < leavesPerTree && leaves.has(leaf) {
			visit(leaf, change{string(packed[start:end]), summary{binary.BigEndian.Uint64(trailer), int64(int8(trailer[8]))}})
		}
		packed = packed[:start]
	}
}

// A leafHistory is the summary of a leaf at one moment, with the remembered changes that led to it, newest first.
type leafHistory struct {
	leaf    int
	current summary
	changes []change
}

// states returns the summaries that the leaf has had. Element i is the summary without the newest i changes.
func (h leafHistory) states() []summary {
	states := append(make([]summary, 0, len(h.changes)+1), h.current)
	for i, c := range h.changes {
		states = append(states, summary{states[i].xor ^ c.delta.xor, states[i].count - c.delta.count})
	}
	return states
}

// diffHistories returns the sorted names of the keys in which two replicas of a leaf differ. It undoes changes until it
// finds a state that both replicas have had, and returns the keys that have not changed in the same way since:
//
//	a   S -k1-> -k2-> -k3->
//	b   S -k3->               k1 and k2 differ
//
// isComplete is false if there is no common state. The names are then only likely to differ, and other keys may differ too.
//
// A complete result is right even if a history has gaps: the two summaries differ by exactly the contributions of the
// returned keys, so all other keys contribute the same to both.
func diffHistories(a, b leafHistory) (names []string, isComplete bool) {
	undoneInB := make(map[summary]int)
	for j, state := range slices.Backward(b.states()) {
		undoneInB[state] = j
	}
	for i, state := range a.states() {
		if j, ok := undoneInB[state]; ok {
			a.changes, b.changes, isComplete = a.changes[:i], b.changes[:j], true
			break
		}
	}
	net := make(map[string]uint64)
	for _, c := range slices.Concat(a.changes, b.changes) {
		net[c.name] ^= c.delta.xor
	}
	for name, xor := range net {
		if xor != 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, isComplete
}

// readHistories returns the histories of some leaves of a tree, in ascending order of leaf. It returns nil if the partition
// has no valid trees.
func (ts *treeSet) readHistories(id treeID, leaves *leafSet) (list []leafHistory) {
	var packed []byte
	var position [leavesPerTree]int
	p := ts.localPartition(id.partition)
	if p == nil {
		return nil
	}
	p.readTree(id.n, func(t *tree) {
		packed = slices.Clone(p.history.packed)
		for _, leaf := range leaves.list() {
			position[leaf] = len(list)
			list = append(list, leafHistory{leaf: leaf, current: t.leafSummary(leaf)})
		}
	})
	unpackChanges(packed, leaves, func(leaf int, c change) {
		if h := &list[position[leaf]]; ts.cfg.N(c.name) == id.n {
			h.changes = append(h.changes, c)
		}
	})
	return list
}

// divideHistory divides Config.HistoryBytes evenly among the partitions that this node shares with another owner.
func (ts *treeSet) divideHistory(p *placement) {
	states := ts.allPartitions()
	for i := range states {
		limit := 0
		if p.ownsPartition(uint16(i)) && len(p.ownerIndices(uint16(i))) > 1 {
			limit = int(min(ts.cfg.HistoryBytes/int64(len(p.owned)), maxHistoryBytes))
		}
		states[i].mu.Lock()
		states[i].history.setLimit(limit)
		states[i].mu.Unlock()
	}
}
