package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/storage/internal/salvage"
)

// openWithUndecodableBlock opens a store whose only table has a range of garbage. It also returns the
// content of that table.
func openWithUndecodableBlock(t *testing.T) (*Store, []byte) {
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	for i := range 20 {
		mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 4<<10)))
	}
	mustClose(t, s)

	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	copy(data[len(data)/2:], bytes.Repeat([]byte{0xff}, 8<<10))
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return mustOpen(t, cfg), data
}

func TestDroppedBlockIsQuarantined(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	synctest.Test(t, func(t *testing.T) {
		s, want := openWithUndecodableBlock(t)
		mustCompact(t, s, 0)

		copies, err := filepath.Glob(filepath.Join(s.cfg.Dir, salvage.QuarantineDir, "*"))
		if err != nil || len(copies) != 1 {
			t.Fatalf("the quarantine has the files %v: %v", copies, err)
		}
		if got, err := os.ReadFile(copies[0]); !bytes.Equal(got, want) {
			t.Errorf("the %d bytes of the copy differ from the table: %v", len(got), err)
		}
	})
}

func TestFailedCopyOfACorruptTableDoesNotStopCompactions(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	synctest.Test(t, func(t *testing.T) {
		s, _ := openWithUndecodableBlock(t)

		// A file with the name of the quarantine prevents the copy.
		if err := os.WriteFile(filepath.Join(s.cfg.Dir, salvage.QuarantineDir), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		mustCompact(t, s, 0)
		mustPut(t, s, key("k"), blindWrite("v"))
	})
}
