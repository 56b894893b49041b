package recovery

import (
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	"cartwheel/internal/base/datadir"
)

func TestStateFileKeepsPartitionsMarkedAfterTheListWasCollected(t *testing.T) {
	dir, err := datadir.Open(filepath.Join(t.TempDir(), "d"))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	var f *stateFile
	reload := func(want savedState) {
		t.Helper()
		if f, err = loadStateFile(dir, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		if f.saved.All != want.All || !slices.Equal(f.saved.Partitions, want.Partitions) {
			t.Fatalf("loaded %+v, want %+v", f.saved, want)
		}
	}
	reload(savedState{})

	if err := f.addAllPartitions(); err != nil {
		t.Fatal(err)
	}
	f.addPartition(7)
	reload(savedState{All: true})

	// The tracker collected its list before all partitions were marked.
	f.replacePartitions([]uint16{3}, func(uint16) bool { return true })
	reload(savedState{All: true})

	f.replacePartitions([]uint16{3}, func(p uint16) bool { return p == 3 || p == 7 })
	reload(savedState{Partitions: []uint16{3, 7}})

	f.replacePartitions(nil, func(uint16) bool { return false })
	reload(savedState{})
}
