package salvage

import (
	"bytes"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/longtest"
)

// A quarantined file may be the only copy, and Badger reuses file names, so every version must be
// kept.
func TestQuarantineNeverOverwritesAFile(t *testing.T) {
	v := Salvager{Dir: t.TempDir()}
	path := filepath.Join(v.Dir, "1.mem")
	for _, content := range []string{"a", "b"} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := v.MoveToQuarantine("1.mem"); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, []byte("c"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := v.replaceFile("1.mem", []byte("sound")); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"1.mem": "sound", "damaged/1.mem": "a", "damaged/1.mem.2": "b",
		"damaged/1.mem.3": "c"} {
		if data, err := os.ReadFile(filepath.Join(v.Dir, name)); err != nil || string(data) != want {
			t.Errorf("%s has %q, want %q: %v", name, data, want, err)
		}
	}
}

// Each read of a bad sector repeats a failed copy, so leftover files would fill the disk.
func TestFailedCopyLeavesNoFile(t *testing.T) {
	v := Salvager{Dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(v.Dir, "1.sst"), []byte("a"), 0o600); err != nil {
		t.Fatal(err)
	}

	syncErr := errors.New("the sync has failed")
	stop := fsync.Observe(func(*os.File) error { return syncErr })
	defer stop()

	if err := v.CopyToQuarantine("1.sst"); !errors.Is(err, syncErr) {
		t.Errorf("the copy returned %v", err)
	}
	if left, err := os.ReadDir(filepath.Join(v.Dir, QuarantineDir)); err != nil || len(left) > 0 {
		t.Errorf("the quarantine has the files %v: %v", left, err)
	}
}

// A commit that a crash has torn was never acknowledged, and must not count as corruption.
// Otherwise no node would serve reads after a cluster-wide power failure. Synced data that cannot
// be read is corruption, even in the last commit.
func TestTornLogIsNotCorruption(t *testing.T) {
	log := writeLog(t, 5, func(int) int { return 20_000 })
	used := len(bytes.TrimRight(log, "\x00"))
	whole, _ := validLogLength(log)
	last := bytes.LastIndex(log[:used-100], commitKey) // the end of the second-to-last commit
	for _, c := range []struct {
		what    string
		change  func(log []byte)
		damaged bool
	}{
		{"untouched", func([]byte) {}, false},
		{"cut in the last commit", func(log []byte) { clear(log[used-10_000:]) }, false},
		{"cut in what ends the last commit", func(log []byte) { clear(log[used-5:]) }, false},
		{"its first sectors are missing", func(log []byte) { clear(log[last+100 : last/4096*4096+8192]) }, false},
		{"one of its sectors is missing", func(log []byte) { clear(log[(used-5000)/512*512:][:512]) }, false},
		{"a bit of its value", func(log []byte) { log[used-5000] ^= 1 }, true},
		{"a bit of its end", func(log []byte) { log[used-3] ^= 1 }, true},
		{"a bit of an earlier one", func(log []byte) { log[last-5000] ^= 1 }, true},
		{"a sector of an earlier one", func(log []byte) { clear(log[(last-5000)/512*512:][:512]) }, true},
	} {
		changed := bytes.Clone(log)
		c.change(changed)
		if end, damaged := validLogLength(changed); damaged != c.damaged || (end == whole) != (c.what == "untouched") {
			t.Errorf("%s: damaged: %t, %d of %d bytes are sound", c.what, damaged, end, whole)
		}
	}
}

// A crash tears a log at a sector boundary, which can lie anywhere in the last commit.
func TestLogTornAtAnySectorIsNotCorruption(t *testing.T) {
	longtest.Heavy(t)
	log := writeLog(t, 400, func(i int) int { return 300 + i })
	used, inChecksum := len(bytes.TrimRight(log, "\x00")), 0
	for at := logHeaderBytes; at < used; {
		n, _ := parseLogEntry(log[at:])
		if cut := (at + n - 1) / sectorBytes * sectorBytes; cut > at {
			if cut > at+n-crc32.Size {
				inChecksum++
			}
			if _, damaged := validLogLength(slices.Concat(log[:cut], make([]byte, 4*sectorBytes))); damaged {
				t.Errorf("a log that ends %d bytes before the end of an entry counts as corrupt", at+n-cut)
			}
		}
		at += n
	}
	if inChecksum == 0 {
		t.Fatal("no sector boundary lies inside a checksum, so the test shows too little")
	}
}

// writeLog returns the write-ahead log of an open database with n commits. valueBytes gives the size of each value.
func writeLog(t *testing.T, n int, valueBytes func(int) int) []byte {
	dir := t.TempDir()
	db, err := badger.Open(badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(1 << 20).WithValueThreshold(64 << 10))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for i := range n {
		set := func(txn *badger.Txn) error { return txn.Set([]byte("key"), bytes.Repeat([]byte("v"), valueBytes(i))) }
		if err := db.Update(set); err != nil {
			t.Fatal(err)
		}
	}
	log, err := os.ReadFile(filepath.Join(dir, "00001.mem"))
	if err != nil {
		t.Fatal(err)
	}
	return log
}
