package storage

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

const (
	// A seek visits every table, and so costs about as much as minWalkedNames lookups.
	minWalkedNames = 3
	// maxSkippedRecords is the number of unwanted records that a walk passes on its way to a name.
	maxSkippedRecords = 8
)

// GetMany reads the local records of many keys, and calls visit with the index and the object of
// each key that it has read. It sees all writes that were acknowledged before the call. A missing key
// has the zero Object. Keys that are neighbours in their partition are read by a scan. GetMany neither
// uses nor changes the cache, so a job that reads a whole bucket does not evict the clients' records.
//
// GetMany leaves out the corrupt records, and stops at the record that exceeds a total of maxBytes.
// Its errors are those of [Store.Range] and [Cursor.Err].
func (s *Store) GetMany(keys []Key, maxBytes int64, visit func(index int, o vclock.Object)) error {
	wanted := groupByPartition(keys)
	partitions := slices.Sorted(maps.Keys(wanted))

	return s.Range("", func(n *Cursor) error {
		r := manyReader{names: n, bytesLeft: maxBytes, visit: visit}
		preload := func(ahead *Cursor, partition uint16) { r.preload(ahead, partition, wanted[partition]) }

		for i := 0; i < len(partitions) && r.mayContinue(); i++ {
			if n.ShouldPreload() {
				n.Preload(partitions[i:], preload)
			}
			r.readPartition(partitions[i], wanted[partitions[i]])
		}
		return n.Err()
	})
}

// wantedName is the name of a key of GetMany, with the key's index.
type wantedName struct {
	name  string
	index int
}

// groupByPartition returns the names of each partition in ascending order.
func groupByPartition(keys []Key) map[uint16][]wantedName {
	wanted := map[uint16][]wantedName{}
	for i, k := range keys {
		wanted[k.Partition] = append(wanted[k.Partition], wantedName{k.Name, i})
	}

	for _, names := range wanted {
		slices.SortFunc(names, func(a, b wantedName) int { return cmp.Compare(a.name, b.name) })
	}
	return wanted
}

// manyReader is the state of one GetMany.
type manyReader struct {
	names     *Cursor
	bytesLeft int64
	visit     func(index int, o vclock.Object)
	// walkScore counts the walks that have reached all their names, less those that have not.
	walkScore int
}

func (r *manyReader) mayContinue() bool { return r.bytesLeft >= 0 && r.names.Err() == nil }

// prefersWalk reports whether the names are probably neighbours, and enough to pay for a seek.
func (r *manyReader) prefersWalk(names []wantedName) bool {
	return len(names) >= minWalkedNames && r.walkScore >= 0
}

func (r *manyReader) readPartition(partition uint16, names []wantedName) {
	n := r.names

	if r.prefersWalk(names) {
		names = n.walkTo(partition, names, func(w wantedName, isFound bool) bool {
			var st storedRecord
			if isFound {
				st = n.s.readItem(n.txn, n.keyOf(w.name), n.it.Item(), waitTurn)
			}
			return r.deliver(partition, w, st)
		})

		if len(names) == 0 {
			r.walkScore++
		} else {
			r.walkScore--
		}
	}

	for i := 0; i < len(names) && r.mayContinue(); i++ {
		k := Key{Partition: partition, Name: names[i].name}
		r.deliver(partition, names[i], n.s.readRecord(n.txn, k, waitTurn))
	}
}

// deliver passes a record to the visitor or reports its corruption. It returns mayContinue.
func (r *manyReader) deliver(partition uint16, w wantedName, st storedRecord) bool {
	r.names.s.stats.gets.Add(1)
	r.names.reportRecord(Key{Partition: partition, Name: w.name}, st)
	r.bytesLeft -= int64(st.size)

	if st.err == nil && r.bytesLeft >= 0 {
		r.visit(w.index, st.record.Object)
	}
	return r.mayContinue()
}

// preload makes the moves and lookups of readPartition. It runs concurrently, so it must not modify
// r. The real read reports any error.
func (r *manyReader) preload(ahead *Cursor, partition uint16, names []wantedName) {
	if r.prefersWalk(names) {
		names = ahead.walkTo(partition, names, func(wantedName, bool) bool { return true })
	}

	for _, w := range names {
		_ = ahead.s.db.View(func(txn engine.Snapshot) error {
			_, err := txn.LookUp(codec.RecordKey(Key{Partition: partition, Name: w.name}))
			return err
		})
	}
}

// walkTo moves to each of the ascending names in turn, and tells arrive whether the current record
// has that name. It stops if the next name is far away, if the iterator fails, or if arrive returns
// false. It returns the names that it has not reached.
func (n *Cursor) walkTo(partition uint16, names []wantedName, arrive func(w wantedName, isFound bool) bool) (rest []wantedName) {
	n.SetPrefix(commonPrefix(names[0].name, names[len(names)-1].name))
	hasRecord := n.Seek(partition, names[0].name)

	for i, w := range names {
		isBehind := func() bool { return hasRecord && string(n.Name()) < w.name }
		for moves := 0; isBehind() && moves <= maxSkippedRecords; moves++ {
			hasRecord = n.Next()
		}
		if isBehind() || n.Err() != nil {
			return names[i:]
		}

		if !arrive(w, hasRecord && string(n.Name()) == w.name) {
			return names[i+1:]
		}
	}
	return nil
}

func commonPrefix(a, b string) string {
	for !strings.HasPrefix(b, a) {
		a = a[:len(a)-1]
	}
	return a
}
