package storagetest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/base/fsync"
)

// writeThenSync replaces the content of a file, and then calls sync.
func writeThenSync(t *testing.T, path string, data []byte, sync func(*os.File) error) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if _, err := f.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := sync(f); err != nil {
		t.Fatal(err)
	}
}

// writeBack cleans a file's pages without the store's knowledge, as the kernel may at any time.
var writeBack = (*os.File).Sync

// readAfterCrash returns what a power failure leaves of one file in dir.
func readAfterCrash(t *testing.T, r *SyncRecorder, dir, name string, seed uint64) []byte {
	t.Helper()
	crashed := t.TempDir()
	if err := r.CrashCopy(dir, crashed, seed); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(crashed, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestRecordedPowerLossStartsAtTheLastSync(t *testing.T) {
	const name = "00001.mem"
	const synced = pageBytes + 100
	syncByPath := func(f *os.File) error { return fsync.Path(f.Name()) }

	for _, sync := range []func(*os.File) error{fsync.Data, syncByPath} {
		r := RecordSyncs(t)
		dir := t.TempDir()
		path := filepath.Join(dir, name)

		log := make([]byte, 4*pageBytes)
		putTransaction(log, logHeaderBytes, 500)
		writeThenSync(t, path, log, sync)
		putTransaction(log, 500, synced)
		writeThenSync(t, path, log, sync)
		putTransaction(log, synced, synced+500)
		putTransaction(log, synced+500, 3*pageBytes)
		writeThenSync(t, path, log, writeBack)

		shortest := len(log)
		for seed := range uint64(10) {
			got := readAfterCrash(t, r, dir, name, seed)
			if !bytes.Equal(got, readAfterCrash(t, r, dir, name, seed)) {
				t.Errorf("seed %d gave two different logs", seed)
			}
			_, end := scanLog(got)
			shortest = min(shortest, end)
		}
		if shortest != synced {
			t.Errorf("the shortest log ends at %d, but the last sync was at %d", shortest, synced)
		}
	}
}

func TestRecordedPowerLossCutsOnlyUnsyncedBlobs(t *testing.T) {
	r := RecordSyncs(t)
	dir := t.TempDir()
	blob := bytes.Repeat([]byte{'v'}, 2*pageBytes+1)
	writeThenSync(t, filepath.Join(dir, "blobs/00/synced"), blob, fsync.Data)
	writeThenSync(t, filepath.Join(dir, "blobs/00/unsynced"), blob, writeBack)

	if got := readAfterCrash(t, r, dir, "blobs/00/synced", 1); !bytes.Equal(got, blob) {
		t.Errorf("the synced file has %d of %d bytes", len(got), len(blob))
	}
	if got := readAfterCrash(t, r, dir, "blobs/00/unsynced", 1); len(got) == len(blob) {
		t.Error("the unsynced file has lost nothing")
	}
}
