package restart

import (
	"testing"

	"cartwheel/internal/testkit/synctrace"
	"cartwheel/storage"
)

// The page cache accepts a write even if the disk is still broken.
func TestSyncOrderOfTheProbe(t *testing.T) {
	synctrace.Check(t, func(t *testing.T, dir string) func() error {
		store, err := storage.Open(storage.Config{Dir: dir, MemTableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := store.Close(); err != nil {
				t.Error(err)
			}
		})
		return func() error { return probe(store, dir) }
	}, `
		write PROBE
		sync PROBE
		remove PROBE
		return`)
}
