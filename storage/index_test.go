package storage

import (
	"encoding/binary"
	"math"
	"os"
	"strings"
	"testing"
)

// Badger verifies the index of a table when it opens it, and reads it from the disk again and again afterwards. If a damaged
// one hid a record without a word, a put would find an older version, and mint the dot of the hidden one a second time.
func TestDamagedIndexHidesNoRecordSilently(t *testing.T) {
	const records = 24
	cfg := small(t.TempDir())
	cfg.Durability = OS // which is faster
	var s *Store
	for _, version := range []string{"old", "new"} {
		s = mustOpen(t, cfg)
		for i := range records {
			w := blind(version + strings.Repeat(".", 1000))
			w.TakeLocal = true
			mustPut(t, s, scattered(i), w)
		}
		mustClose(t, s)
	}
	s = mustOpen(t, cfg)
	path := tablePath(cfg.Dir, 2)
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// A table ends with its index, the length of that, a checksum, and the length of that.
	end := len(table) - 8 - int(binary.BigEndian.Uint32(table[len(table)-4:]))
	begin := end - int(binary.BigEndian.Uint32(table[end:]))

	outcomes := map[string]int{}
	for at := begin; at < end; at++ {
		for _, mask := range []byte{1, 2, 4, 8, 16, 32, 64, 128} {
			flipInPlace(t, path, at, mask)
			for i := range records {
				s.blocks.some.Store(false)
				clear(s.blocks.known)
				txn := s.db.NewTransactionAt(math.MaxUint64, false)
				st := readRecord(txn, scattered(i))
				txn.Discard()
				switch got := values(st.record.Object); {
				case strings.HasPrefix(got, "new"):
					outcomes["found"]++
				case st.err != nil, s.blocks.some.Load():
					outcomes["reported"]++
				default:
					if outcomes["hidden"]++; outcomes["hidden"] < 5 {
						t.Errorf("with byte %d of the index ^ %d, record %d is %.3q", at-begin, mask, i, got)
					}
				}
			}
			flipInPlace(t, path, at, mask)
		}
	}
	if t.Log(end-begin, "bytes:", outcomes); outcomes["found"] < outcomes["reported"] || outcomes["reported"] == 0 {
		t.Error("most damage should cost no record, and some should be reported")
	}
}
