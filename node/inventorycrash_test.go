package node

import (
	"log/slog"
	"testing"

	"cartwheel/internal/base/datadir"
)

// A start saves data-loss.json (Tracker.Started) before it saves store.json (inventory.start). If it
// crashes or fails in between, store.json still has the checksum of the last clean shutdown. The
// next start must not take the node's own newer file for an outdated one.
func TestInterruptedStartLosesNoMetadata(t *testing.T) {
	dir, err := datadir.Open(t.TempDir())
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer dir.Close()
	start := func() *inventory {
		inv, err := openInventory(dir, slog.New(slog.DiscardHandler))
		check(err)
		return inv
	}
	clean := start()
	check(clean.Save(lossFile, []byte("first start")))
	check(clean.start(1, "fsync"))
	check(clean.stop())

	interrupted := start()
	check(interrupted.Save(lossFile, []byte("second start")))

	if lost := start().lost; len(lost) > 0 {
		t.Errorf("the next start reports %v as missing or outdated", lost)
	}
}
