package storage

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// Level 0 is compacted early only if lists search it and the writes have subsided.
func TestListsCauseCompactionOfQuietLevel0(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	for _, hasLists := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const tables = 13
			s := openLayoutStore(t, smallConfig(t.TempDir()))
			wantNames := func(want int) {
				if got := listPrefix(t, s.Store, "", "k", ""); len(got) != want {
					t.Errorf("got %q, want %d names", got, want)
				}
			}
			wantTables := func(when string, want int) {
				if got := s.hooks.DB.Levels()[0].NumTables; got != want {
					t.Errorf("%s, level 0 has %d tables, want %d", when, got, want)
				}
			}

			for i := range tables {
				s.write(fmt.Sprint("k", i))
				s.db.FlushMemTable()
				if hasLists {
					wantNames(i + 1)
				}
				time.Sleep(2 * time.Second)
			}
			wantTables("during the writes", tables)

			time.Sleep(30 * time.Second)
			if hasLists {
				wantTables("after lists", 0)
			} else {
				wantTables("without lists", tables)
			}
			wantNames(tables)
		})
	}
}
