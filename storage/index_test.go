package storage

import (
	"bytes"
	"encoding/binary"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// Badger verifies the index of a table when it opens it, and reads it from the disk again and again afterwards. If a damaged
// one hid a record without a word, a put would find an older version, and mint the dot of the hidden one a second time. A
// compaction would drop the record, and nobody would ask for it.
//
//test:heavy
func TestDamagedIndexHidesNoRecordSilently(t *testing.T) {
	var keys []Key
	for i := range uint16(40) {
		keys = append(keys, Key{Partition: i + 1, Name: "k"})
	}
	cfg := small(t.TempDir())
	cfg.Durability = OS // which is faster
	for _, version := range []string{"old", "new"} {
		s := mustOpen(t, cfg)
		for _, k := range keys {
			w := blind(version + strings.Repeat(".", 1000))
			w.TakeLocal = true
			mustPut(t, s, k, w)
		}
		mustClose(t, s)
	}
	var doubted []uint16
	var doubtsAll bool
	cfg.Reverted = func(partitions []uint16, all bool) {
		doubted, doubtsAll = append(doubted, partitions...), doubtsAll || all
	}
	s := mustOpen(t, cfg)
	path := tablePath(cfg.Dir, 2)
	begin, end := indexOf(t, path)

	outcomes := map[string]int{}
	for bit := 8 * begin; bit < 8*end; bit++ {
		flipInPlace(t, path, bit/8, 1<<(bit%8))
		for how, read := range map[string]func(*badger.Txn, []Key) []storedRecord{"gets": getEach, "a walk": walkAll} {
			doubted, doubtsAll, s.corruptBlocks.errors = nil, false, nil
			txn := s.db.NewTransactionAt(math.MaxUint64, false)
			for i, st := range read(txn, keys) {
				switch got := values(st.record.Object); {
				case strings.HasPrefix(got, "new"):
					outcomes["found"]++
				case st.err != nil, doubtsAll, slices.Contains(doubted, keys[i].Partition):
					outcomes["reported"]++
				default:
					if outcomes["hidden"]++; outcomes["hidden"] < 5 {
						t.Errorf("with bit %d of the index flipped, record %d is %.3q by %s", bit-8*begin, i, got, how)
					}
				}
			}
			txn.Discard()
		}
		flipInPlace(t, path, bit/8, 1<<(bit%8))
	}
	if t.Log(outcomes); outcomes["found"] < outcomes["reported"] || outcomes["reported"] == 0 {
		t.Error("most damage should cost no record, and some should be reported")
	}
}

// indexOf returns where the index of a table lies. After it come its length, a checksum, and the length of that.
func indexOf(t *testing.T, path string) (begin, end int) {
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	end = len(table) - 8 - int(binary.BigEndian.Uint32(table[len(table)-4:]))
	return end - int(binary.BigEndian.Uint32(table[end:])), end
}

func getEach(txn *badger.Txn, keys []Key) (found []storedRecord) {
	for _, k := range keys {
		found = append(found, readRecord(txn, k))
	}
	return found
}

// walkAll reads as a compaction does. A panic would end the process, before anything is dropped.
func walkAll(txn *badger.Txn, keys []Key) (found []storedRecord) {
	found = make([]storedRecord, len(keys))
	defer func() {
		if recover() != nil {
			found = slices.Repeat([]storedRecord{{err: ErrCorrupt}}, len(keys))
		}
	}()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		if i := slices.IndexFunc(keys, func(k Key) bool { return bytes.Equal(recordKey(k), it.Item().Key()) }); i >= 0 {
			found[i] = readItem(txn, keys[i], it.Item(), nil)
		}
	}
	return found
}
