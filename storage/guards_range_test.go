package storage

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// rangeReads are the ways to visit the names in partition 7.
var rangeReads = map[string]func(s *Store, visit func(name string)) error{
	"Scan": func(s *Store, visit func(string)) error {
		return s.Scan(Scan{Partition: 7, Visit: func(item Item) bool {
			visit(item.Key.Name)
			return true
		}})
	},
	"Names": func(s *Store, visit func(string)) error {
		return s.Range("", func(n *Cursor) error {
			for ok := n.Seek(7, ""); ok; ok = n.Next() {
				visit(string(n.Name()))
			}
			return n.Err()
		})
	},
	"iterate": func(s *Store, visit func(string)) error {
		prefix := codec.RecordKey(key(""))
		return s.db.View(func(txn engine.Snapshot) error {
			return txn.Iterate(prefix, nil, func(key, _ []byte) bool {
				visit(string(key[len(prefix):]))
				return true
			})
		})
	},
}

// corruptTrailer makes the block before a record of storeWithOneTable unreadable. Badger takes that for the end of the table.
func corruptTrailer(t *testing.T, dir string) {
	const headerBytes = 4
	path := tablePath(dir, 1)
	nextBlock := findInFile(t, path, string(codec.RecordKey(key("2")))) - headerBytes // Only a block's first key is stored in full.
	flipInPlace(t, path, nextBlock-3, 0x20)
}

func TestGuardStopsRangeReadsAtACorruptBlock(t *testing.T) {
	for part, corrupt := range map[string]func(*testing.T, string){
		"key":     corruptKey,
		"trailer": corruptTrailer,
		"timestamp": func(t *testing.T, dir string) {
			path := tablePath(dir, 1)
			flipInPlace(t, path, findInFile(t, path, "name-49")+len("name-49"), 1)
		},
	} {
		t.Run(part, func(t *testing.T) {
			cfg, names := storeWithOneTable(t)
			var told corruptionReports
			told.observe(&cfg)
			s := mustOpen(t, cfg)
			mustPut(t, s, key(names[40]), blindWrite("in the memtable"))
			corrupt(t, cfg.Dir)
			for kind, read := range rangeReads {
				var visited []string
				err := read(s, func(name string) { visited = append(visited, name) })
				if !errors.Is(err, ErrCorrupt) || !told.has(7) {
					t.Errorf("%s returned %v after %d of %d records; reported: %t", kind, err, len(visited), len(names), told.has(7))
				}
				if len(visited) == 0 || !slices.Equal(visited, names[:len(visited)]) {
					t.Errorf("%s must visit the first records without a gap, but visited %v", kind, visited)
				}
			}
		})
	}
}

// A compaction replaces the table that a scan is reading.
func TestGuardChecksARangeReadAcrossACompaction(t *testing.T) {
	for name, want := range map[string]error{"intact": nil, "corrupt": ErrCorrupt} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, names := storeWithOneTable(t)
			s := openPlainLayout(t, cfg, func(o *badger.Options) { o.NumLevelZeroTables = 2 })
			visited := 0
			err := rangeReads["Scan"](s.Store, func(string) {
				visited++
				if visited > 1 {
					return
				}
				if want != nil {
					corruptTrailer(t, cfg.Dir)
				}
				for i := 0; i < 40 && s.Failed() == nil; i++ {
					if _, err := put(s.Store, scatteredKey(i), blindWrite(string(make([]byte, 30<<10)))); err != nil && want == nil {
						t.Error(err)
					}
				}
				await(t, "the compaction", func() bool { return s.Failed() != nil || s.hooks.Audit.MayDiscard() })
				s.db.RefreshBlockChecker()
			})
			if !errors.Is(err, want) || err == nil && visited != len(names) {
				t.Errorf("the scan returned %v after %d of %d records", err, visited, len(names))
			}
		})
	}
}

// A scan keeps reading a table that a compaction has verified and replaced.
func TestGuardChecksATableThatOnlyAScanStillReads(t *testing.T) {
	skipIfPatched(t)
	synctest.Test(t, func(t *testing.T) {
		cfg, names := storeWithOneTable(t)
		s := openPlainLayout(t, cfg, func(o *badger.Options) { o.NumLevelZeroTables = 2 })

		visited := 0
		err := rangeReads["Scan"](s.Store, func(string) {
			if visited++; visited == 1 {
				s.fillMemTables("later", 1)
				time.Sleep(3 * time.Second)
				corruptTrailer(t, cfg.Dir)
			}
		})

		if s.db.HasTable(1) {
			t.Fatal("no compaction has replaced the table")
		}
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("the scan returned %v after %d of %d records", err, visited, len(names))
		}
	})
}

// openWithNewTable returns a store whose table 1 has the record "victim", and is too new for the store's monitor.
func openWithNewTable(t *testing.T) layoutStore {
	s := openPlainLayout(t, smallConfig(t.TempDir()), nil)
	s.write("victim")
	s.fillMemTables("a", 1)
	synctest.Wait()

	s.cache.clear()
	return s
}

func TestGuardChecksANewTable(t *testing.T) {
	skipIfPatched(t)
	for name, read := range map[string]func(*Store) error{
		"Get":  func(s *Store) error { _, err := s.Get(key("victim")); return err },
		"Scan": func(s *Store) error { return rangeReads["Scan"](s, func(string) {}) },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := openWithNewTable(t)
			path := tablePath(s.cfg.Dir, 1)
			flipInPlace(t, path, findInFile(t, path, "victim"), 1)

			if err := read(s.Store); !errors.Is(err, ErrCorrupt) {
				t.Errorf("%s has returned %v", name, err)
			}
		})
	}
}

// The process may lack a file descriptor for the second mapping of a table.
func TestGuardFailsReadsThatItCannotCheck(t *testing.T) {
	skipIfPatched(t)
	synctest.Test(t, func(t *testing.T) {
		s := openWithNewTable(t)
		path := tablePath(s.cfg.Dir, 1)
		if err := os.Rename(path, path+".away"); err != nil {
			t.Fatal(err)
		}

		_, getErr := s.Get(key("absent"))
		_, putErr := put(s.Store, key("victim"), blindWrite("w"))
		for _, err := range []error{getErr, putErr, rangeReads["Scan"](s.Store, func(string) {}), rangeReads["Names"](s.Store, func(string) {})} {
			if !errors.Is(err, ErrUnreadable) || errors.Is(err, ErrCorrupt) {
				t.Errorf("an unchecked read has returned %v", err)
			}
		}

		if err := errors.Join(os.Rename(path+".away", path), s.Fenced()); err != nil {
			t.Fatal(err)
		}
		mustHaveValue(t, s.Store, key("victim"), "v")
	})
}

// An unpatched Badger prefers the old entry, whose timestamp now exceeds that of every entry in its table.
func TestGuardReportsAnOldEntryWithARaisedTimestamp(t *testing.T) {
	cfg, names := storeWithOneTable(t)
	cfg.Durability = OS
	var told corruptionReports
	told.observe(&cfg)
	s := mustOpen(t, cfg)
	k := key(names[slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, "name-49") })])
	newest := mustPut(t, s, k, blindWrite("new"))
	for range 300 { // The raised timestamp must not be in the future.
		mustPut(t, s, Key{Partition: 8, Name: "other"}, vclock.Write{TakeLocal: true})
	}
	path := tablePath(cfg.Dir, 1)
	flipInPlace(t, path, findInFile(t, path, "name-49")+len("name-49")+6, 1)
	s.cache.clear()
	if o, err := s.Get(k); !o.Equal(newest) && !told.has(7) {
		t.Errorf("the store returned %v, %v without reporting corruption", o.Clock, err)
	}
}
