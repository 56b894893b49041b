package node

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/strays"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A commit is visible before the trees have it. Equal trees say nothing of a stray that was read in between.
func TestStraysAreReadWhenTheTreesHaveThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var counted atomic.Bool
		var free atomic.Int64
		free.Store(1 << 40)
		store, err := storage.Open(storage.Config{
			Dir: t.TempDir(), MemTableBytes: 1 << 20, FreeBytes: free.Load,
			Changed: func(storage.Change) {
				time.Sleep(time.Second)
				counted.Store(true)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		store.Put(storage.Put{Key: storage.Key{Name: "late"}, Done: func(vclock.Object, error) {}})
		synctest.Wait()
		scan := func() {
			t.Helper()
			found := false
			err := strayRecords{store}.Scan(0, "", func(strays.Record) bool { found = true; return true })
			if err != nil || !found || !counted.Load() {
				t.Errorf("read: %t, in the trees: %t, %v", found, counted.Load(), err)
			}
		}
		scan()
		// A fenced store still gives its strays to their owners.
		free.Store(0)
		time.Sleep(3 * time.Second)
		free.Store(1 << 40)
		scan()
	})
}
