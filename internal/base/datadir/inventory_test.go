package datadir

import (
	"errors"
	"log/slog"
	"testing"
)

// A start saves data-loss.json (Tracker.Started) before it saves store.json (RecordStart). If it
// crashes or fails in between, store.json still has the checksum of the last clean shutdown. The
// next start must not mistake the node's own newer file for an outdated one.
func TestInterruptedStartLosesNoMetadata(t *testing.T) {
	const lossFile = "data-loss.json"
	dir, err := Open(t.TempDir())
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(err)
	defer dir.Close()
	start := func() *Inventory {
		inv, err := OpenInventory(dir, InventoryConfig{
			Tracked: []string{lossFile}, RingFile: "ring.json", Logger: slog.New(slog.DiscardHandler),
			DecodeRing: func([]byte) (string, uint64, error) { return "", 0, errors.New("no ring") },
		})
		check(err)
		return inv
	}
	clean := start()
	check(clean.Save(lossFile, []byte("first start")))
	check(clean.RecordStart(1, "fsync"))
	check(clean.RecordShutdown())

	interrupted := start()
	check(interrupted.Save(lossFile, []byte("second start")))

	if lost := start().lost; len(lost) > 0 {
		t.Errorf("the next start reports %v as missing or outdated", lost)
	}
}
