package storage

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/salvage"
)

func mustVerify(t *testing.T, s *Store, keep bool) (damaged, left int) {
	t.Helper()
	for part := range 3 {
		d, l, err := s.Verify(t.Context(), Verify{Part: part, Parts: 3, Keep: keep, Wait: func(int) error { return nil }})
		if err != nil {
			t.Fatal(err)
		}
		damaged, left = damaged+d, left+l
	}
	return damaged, left
}

func TestVerify(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	for name, tc := range map[string]struct {
		left     int
		reported bool
	}{"level 0": {0, true}, "last level": {0, true}, "sound in memory": {0, false}, "index": {1, false}, "no copies": {0, true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, cfg := recordSet{t, 50, 10 << 10}, smallConfig(t.TempDir())
				var d corruptionReports
				d.observe(&cfg)
				s := mustOpen(t, cfg)
				c.write(s)
				if damaged, _ := mustVerify(t, s, true); damaged != 0 || len(s.hooks.DB.Tables()) != 1 {
					t.Fatalf("%d damaged of %d sound tables", damaged, len(s.hooks.DB.Tables()))
				}
				if name == "last level" {
					s.db.ReclaimSpace()
				}
				path := table.NewFilename(s.hooks.DB.Tables()[0].ID, cfg.Dir)
				data, err := os.ReadFile(path)
				if err == nil && name == "sound in memory" {
					err = os.Remove(path) // Badger's mapping keeps the old content, as the page cache would
				}
				if err != nil {
					t.Fatal(err)
				}
				if name == "index" {
					data[len(data)-5] ^= 1
				} else {
					data[len(data)*3/4] ^= 1
				}
				f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				if _, err := f.Write(data); err != nil {
					t.Fatal(err)
				}
				damaged, left := mustVerify(t, s, name == "no copies")
				if damaged != 1 || left != tc.left || len(d.partitions) > 0 != tc.reported {
					t.Errorf("%d damaged, %d left, partitions %v reported", damaged, left, d.partitions)
				}
				if kept, _ := os.ReadFile(filepath.Join(cfg.Dir, salvage.QuarantineDir, filepath.Base(path))); bytes.Equal(kept, data) != (name == "no copies") {
					t.Errorf("the copy of the corrupt table has %d of %d bytes", len(kept), len(data))
				}
				if damaged, _ := mustVerify(t, s, false); damaged != tc.left {
					t.Errorf("%d damaged in the next round", damaged)
				}
				for i := range c.records {
					if o, err := s.Get(c.key(i)); (err != nil || o.Missing()) && !d.has(c.key(i).Partition) {
						t.Errorf("record %d is lost without a report: %v", i, err)
					}
				}
			})
		})
	}
}

// The table was just written, so the page cache has all of it.
func TestVerifyReadsTheDisk(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		c, s := recordSet{t, 50, 10 << 10}, mustOpen(t, smallConfig(t.TempDir()))
		c.write(s)
		mustVerify(t, s, false)
		fromDisk := func() int64 {
			var u syscall.Rusage
			if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
				t.Fatal(err)
			}
			return u.Inblock * 512
		}
		before := fromDisk()
		if f, err := os.OpenFile(table.NewFilename(s.hooks.DB.Tables()[0].ID, s.cfg.Dir), os.O_RDONLY|disk.OpenDirect, 0); err == nil {
			defer f.Close()
			_, _ = f.Read(make([]byte, engine.DirectReadBytes)) // Only the I/O count matters.
		}
		if fromDisk()-before < engine.DirectReadBytes {
			t.Skip("this file system has no direct reads, or does not count them")
		}
		before = fromDisk()
		if mustVerify(t, s, false); fromDisk()-before < int64(c.records*c.size) {
			t.Errorf("%d bytes came from the disk", fromDisk()-before)
		}
	})
}
