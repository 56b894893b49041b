package storage

// A halted audit leaves Badger's goroutines behind, so most of these tests cannot use synctest, and restart on a copy.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/storagetest"
)

func skipIfPatched(t *testing.T) {
	t.Helper()
	if Patched() {
		t.Skip("only an unpatched Badger needs this guard; make check runs this test")
	}
}

// storeWithOneTable returns a closed store whose table 1 has several blocks, and the names of its records.
func storeWithOneTable(t *testing.T) (cfg Config, names []string) {
	skipIfPatched(t)
	cfg = smallConfig(t.TempDir())
	s := openPlainLayout(t, cfg, nil)
	for i := range 50 {
		names = append(names, fmt.Sprintf("%02d-name-%02d", i, i))
		mustPut(t, s.Store, key(names[i]), blindWrite(strings.Repeat("v", 1000)))
	}
	mustClose(t, s.Store)
	return cfg, names
}

// occupyTable makes Badger fail to create the table with this id.
func occupyTable(t *testing.T, dir string, id uint64) {
	if err := os.WriteFile(tablePath(dir, id), nil, 0o600); err != nil {
		t.Error(err)
	}
}

// corruptKey flips a bit in the key of record 25 of storeWithOneTable, which the record's checksum cannot show to a lookup.
func corruptKey(t *testing.T, dir string) {
	path := tablePath(dir, 1)
	flipInPlace(t, path, findInFile(t, path, "name-25"), 1)
}

func TestGuardRollsBackAFailedTableWrite(t *testing.T) {
	t.Parallel()
	cfg, names := storeWithOneTable(t)
	opened, committed, audit := make(chan struct{}), make(chan struct{}), make(chan struct{})
	s := openPlainLayout(t, cfg, func(o *badger.Options) {
		compactAll(o)
		o.Logger = debugHook{o.Logger, tableBuilt, func([]any) { <-opened }}
		o.Logger = debugHook{o.Logger, compactionDone, func([]any) {
			close(committed)
			<-audit
		}}
	})
	occupyTable(t, cfg.Dir, 2)
	close(opened)
	<-committed
	var readers sync.WaitGroup
	for name, read := range map[string]func() error{
		"Get":       func() error { _, err := s.Get(key(names[0])); return err },
		"Put":       func() error { _, err := put(s.Store, key(names[0]), blindWrite("w")); return err },
		"Scan":      func() error { return s.Scan(Scan{Partition: 7, Visit: func(Item) bool { return true }}) },
		"HasPrefix": func() error { _, err := s.HasPrefix("0"); return err },
	} {
		readers.Go(func() {
			if err := read(); !errors.Is(err, guard.ErrHalted) {
				t.Errorf("%s has used the incomplete tables: %v", name, err)
			}
		})
	}
	expectCleanStart(t, copyDir(t, cfg.Dir), names) // This is a crash between the commit and the audit.
	close(audit)
	readers.Wait()
	if err := s.Close(); !errors.Is(err, guard.ErrHalted) || s.Failed() == nil {
		t.Errorf("Close returned %v, and the store's failure is %v", err, s.Failed())
	}
	expectCleanStart(t, copyDir(t, cfg.Dir), names)
}

// A compaction builds its first table when Badger is closing, and nothing can be pinned any more.
func TestGuardCoversCompactionsDuringClose(t *testing.T) {
	for _, fails := range []bool{false, true} {
		t.Run(fmt.Sprint("fails=", fails), func(t *testing.T) {
			t.Parallel()
			cfg, names := storeWithOneTable(t)
			started, closing := make(chan struct{}), make(chan struct{})
			var crashed string
			s := openPlainLayout(t, cfg, func(o *badger.Options) {
				compactAll(o)
				start := sync.OnceFunc(func() { close(started) })
				o.Logger = debugHook{o.Logger, tableBuilt, func([]any) {
					start()
					<-closing
				}}
				o.Logger = debugHook{o.Logger, compactionDone, func([]any) { crashed = copyDir(t, cfg.Dir) }}
			})
			s.write("last")
			names = append(names, "last")
			<-started
			closed := make(chan error)
			go func() { closed <- s.Close() }()
			await(t, "the last flush", func() bool { return s.db.HasTable(2) })
			if fails {
				occupyTable(t, cfg.Dir, 3)
			}
			close(closing)
			if err := <-closed; (err != nil) != fails {
				t.Errorf("Close returned %v", err)
			}
			if logs, _ := filepath.Glob(filepath.Join(cfg.Dir, "*.mem")); !fails && len(logs) > 0 {
				t.Errorf("a clean shutdown has left %v", logs)
			}
			expectCleanStart(t, crashed, names)
			expectCleanStart(t, copyDir(t, cfg.Dir), names)
		})
	}
}

// Memtables are flushed, and their logs deleted, while a compaction has a checkpoint.
func TestGuardRollbackKeepsLaterCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, names := storeWithOneTable(t)
		slow := make(chan struct{})
		s := openPlainLayout(t, cfg, func(o *badger.Options) {
			compactAll(o)
			o.Logger = debugHook{o.Logger, "Discard stats", func([]any) { <-slow }}
		})
		time.Sleep(2 * time.Second)
		names = append(names, s.fillMemTables("later", 3)...)
		synctest.Wait()
		expectCleanStart(t, copyDir(t, cfg.Dir), names)

		// The checkpoint in the first pass of a copy must not outlive the second pass.
		copied := copyDir(t, cfg.Dir)
		close(slow)
		s.remove(names[0])
		mustClose(t, s.Store)
		compactLevel0(t, cfg.Dir)
		if err := storagetest.KillCopy(cfg.Dir, copied); err != nil {
			t.Fatal(err)
		}
		expectCleanStart(t, copied, names[1:])
		openPlainLayout(t, smallConfig(copied), nil).expect(names[0], false)
	})
}

// The compaction halts, and the next start drops only the corrupt block and reports the loss.
func TestGuardStopsACompactionOfACorruptBlock(t *testing.T) {
	for name, corrupt := range map[string]func(*testing.T, string){
		"key": corruptKey,
		"trailer of the first block": func(t *testing.T, dir string) {
			path := tablePath(dir, 1)
			flipInPlace(t, path, endOfFirstBlock(t, path)-3, 0x20)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, names := storeWithOneTable(t)
			broken := cfg
			broken.Logger = loggerWithTrigger("tables opened in", func() { corrupt(t, cfg.Dir) })
			h := defaultHooks()
			h.Options = compactAll
			s, err := open(broken, h) // On a slow machine, the compaction halts before Open returns.
			if err == nil {
				await(t, "the compaction", func() bool { return s.Failed() != nil || s.hooks.Audit.MayDiscard() })
				err = s.Close()
			}
			if !errors.Is(err, guard.ErrHalted) {
				t.Errorf("the compaction has not halted: %v", err)
			}
			s, reports := openCountingReverts(t, smallConfig(copyDir(t, cfg.Dir)))
			if reports.Load() == 0 || !s.db.HasQuarantinedFiles() {
				t.Error("the start has not reported and quarantined the table")
			}
			lost := 0
			for _, name := range names {
				if mustGet(t, s, key(name)).Missing() {
					lost++
				}
			}
			if left, _ := mustVerify(t, s, false); lost == 0 || lost > 4 || left > 0 {
				t.Errorf("%d records are lost, and %d tables are still corrupt", lost, left)
			}
		})
	}
}

// endOfFirstBlock returns the length of the first block of a table.
func endOfFirstBlock(t *testing.T, path string) int {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	end := 16
	for !salvage.IsValidBlock(data[:end]) {
		end++
	}
	return end
}

func TestGuardReportsACorruptBlockOfAnOpenStore(t *testing.T) {
	for name, read := range map[string]func(*testing.T, *Store){
		"lookup": func(t *testing.T, s *Store) {
			if _, err := s.Get(key("25-name-25")); !errors.Is(err, ErrCorrupt) {
				t.Errorf("the lookup has returned %v", err)
			}
		},
		"scrub": func(t *testing.T, s *Store) { mustVerify(t, s, false) },
	} {
		t.Run(name, func(t *testing.T) {
			cfg, _ := storeWithOneTable(t)
			var told corruptionReports
			told.observe(&cfg)
			s := mustOpen(t, cfg)
			corruptKey(t, cfg.Dir)
			read(t, s)
			if !told.has(7) {
				t.Error("the corruption was not reported")
			}
		})
	}
}

// Salvage can list two tables with the same entries, which Badger counts only once.
func TestGuardAcceptsRepeatedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, names := storeWithOneTable(t)
		if err := errors.Join(os.Rename(tablePath(copyDir(t, cfg.Dir), 1), tablePath(cfg.Dir, 2)),
			os.Remove(filepath.Join(cfg.Dir, badger.ManifestFilename))); err != nil {
			t.Fatal(err)
		}
		compactLevel0(t, cfg.Dir)
		openPlainLayout(t, cfg, nil).expect(names[0], true)
	})
}

// A compaction copies a corrupt timestamp of the anchor, so that its output looks newer than the log.
func TestGuardRollsBackACorruptTimestamp(t *testing.T) {
	t.Parallel()
	cfg, _ := storeWithOneTable(t)
	s := openPlainLayout(t, cfg, func(o *badger.Options) { o.NumLevelZeroTables = 2 })
	const firstTimestamp = 4 + len(guard.Anchor)
	flipInPlace(t, tablePath(cfg.Dir, 1), firstTimestamp+3, 1)
	var acknowledged []string
	for i := range 45 {
		name := fmt.Sprint("later", i)
		if _, err := put(s.Store, key(name), blindWrite(strings.Repeat("v", 30<<10))); err == nil {
			acknowledged = append(acknowledged, name)
		}
	}
	await(t, "the compaction", func() bool { return s.Failed() != nil })
	s = openPlainLayout(t, smallConfig(copyDir(t, cfg.Dir)), nil)
	for _, name := range acknowledged {
		s.expect(name, true)
	}
}

// The disk that has failed a compaction also corrupts the checkpoint.
func TestGuardReportsACorruptCheckpoint(t *testing.T) {
	t.Parallel()
	cfg, names := storeWithOneTable(t)
	started, opened := make(chan struct{}), make(chan struct{})
	s := openPlainLayout(t, cfg, func(o *badger.Options) {
		compactAll(o)
		o.Logger = debugHook{o.Logger, tableBuilt, func([]any) {
			close(started)
			<-opened
		}}
	})
	<-started
	s.fillMemTables("later", 1)
	await(t, "the flush", func() bool { return s.db.HasTable(2) })
	occupyTable(t, cfg.Dir, 3)
	close(opened)
	await(t, "the compaction", func() bool { return s.Failed() != nil })
	dir := copyDir(t, cfg.Dir)
	flipInPlace(t, filepath.Join(dir, salvage.CheckpointFile), 12, 1)
	if restarted, reports := openCountingReverts(t, smallConfig(dir)); reports.Load() == 0 {
		t.Errorf("the start has reported nothing; records are missing: %t", mustGet(t, restarted, key(names[0])).Missing())
	}
}
