package storage

// In most of these tests, Badger cannot create files. Those tests remove the link through which Badger reaches its directory, so that
// the store does not notice the fault first. They restart on a copy, because an unpatched Badger keeps its lock after an error.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/storagetest"
)

// openWithoutLink returns an open store, and the path of the link that it has lost.
func openWithoutLink(t *testing.T) (s *Store, link string) {
	t.Helper()
	parent := t.TempDir()
	s, link = mustOpenHooked(t, blobConfig(filepath.Join(parent, "objects")), defaultHooks()), filepath.Join(parent, ".objects")
	if err := os.Remove(link); err != nil {
		t.Fatal(err)
	}
	return s, link
}

// writeUntilFailure fills a memtable of a store from openWithoutLink, and returns the names of the acknowledged records.
func writeUntilFailure(t *testing.T, s *Store) (names []string) {
	t.Helper()
	for i := range 1000 {
		if _, err := put(s, key(fmt.Sprint(i)), blindWrite(strings.Repeat("v", 8<<10))); err != nil {
			break
		}
		names = append(names, fmt.Sprint(i))
	}
	if len(names) == 0 || len(names) == 1000 {
		t.Fatalf("%d writes were acknowledged", len(names))
	}
	return names
}

// A failed Close leaves the only copy of some records in a log.
func TestLostLogIsNoticedAfterAFailedClose(t *testing.T) {
	for name, write := range map[string]func(*testing.T, *Store) []string{
		"the next log cannot be created": writeUntilFailure,
		"the final flush fails": func(t *testing.T, s *Store) []string {
			mustPut(t, s, key("k"), blindWrite("v"))
			return []string{"k"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := openWithoutLink(t)
			names := write(t, s)
			if err := s.Close(); err == nil || !strings.Contains(err.Error(), "not closed cleanly") {
				t.Errorf("Close returned %v", err)
			}
			expectCleanStart(t, copyDir(t, s.cfg.Dir), names)
			if err := os.Remove(filepath.Join(s.cfg.Dir, "00001.mem")); err != nil {
				t.Fatal(err)
			}
			expectLossAtStart(t, copyDir(t, s.cfg.Dir))
		})
	}
}

// A start that fails may or may not have flushed the log of a killed store. Only the loss of an unflushed log is reported.
func TestLostLogIsNoticedAfterAFailedStart(t *testing.T) {
	for name, c := range map[string]struct {
		breakStart func(*Config, *hooks)
		keepsLog   bool
	}{
		"Badger does not open": {func(_ *Config, h *hooks) { h.Options = func(o *badger.Options) { o.ValueLogFileSize = 1 } }, true},
		"the owner differs":    {func(cfg *Config, _ *hooks) { cfg.Owner = "another node" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			cfg.Owner = "this node"
			mustPut(t, mustOpen(t, cfg), key("k"), blindWrite("v"))
			cfg.Dir = copyDir(t, cfg.Dir) // The process is killed.
			broken, h := cfg, defaultHooks()
			c.breakStart(&broken, &h)
			for range 2 { // A supervisor repeats the start.
				if s, err := open(broken, h); err == nil {
					mustClose(t, s)
					t.Fatal("the start has succeeded")
				}
			}
			intact := copyDir(t, cfg.Dir)
			expectCleanStart(t, intact, []string{"k"})
			if markers, err := filepath.Glob(filepath.Join(intact, "LAST-COMMIT-*")); err != nil || len(markers) > 0 {
				t.Errorf("the closed store has the markers %q: %v", markers, err)
			}
			if err := os.Remove(filepath.Join(cfg.Dir, "00001.mem")); (err == nil) != c.keepsLog {
				t.Fatalf("the removal of the log returned %v", err)
			}
			if c.keepsLog {
				expectLossAtStart(t, cfg.Dir)
			}
			expectCleanStart(t, cfg.Dir, nil) // A loss is reported only once.
		})
	}
}

// hookedLogger calls before for each of Badger's informational messages.
type hookedLogger struct {
	badger.Logger
	before func()
}

func (l hookedLogger) Infof(format string, args ...any) {
	l.before()
	l.Logger.Infof(format, args...)
}

// The process is killed when Badger begins to close, and has not flushed its log yet.
func TestLostLogIsNoticedAfterAKillDuringClose(t *testing.T) {
	dir, killed := t.TempDir(), ""
	var isClosing atomic.Bool
	h := defaultHooks()
	h.Options = func(o *badger.Options) {
		o.Logger = hookedLogger{o.Logger, func() {
			if isClosing.Swap(false) {
				killed = copyDir(t, dir)
			}
		}}
	}
	s := mustOpenHooked(t, smallConfig(dir), h)
	mustPut(t, s, key("k"), blindWrite("v"))
	isClosing.Store(true)
	mustClose(t, s)
	expectCleanStart(t, copyDir(t, killed), []string{"k"})
	if err := os.Remove(filepath.Join(killed, "00001.mem")); err != nil {
		t.Fatal(err)
	}
	expectLossAtStart(t, killed)
}

// The last commit in a log without the anchor only deletes. A slow start compacts that commit away, and then fails.
func TestNoLossIsReportedForACompactedDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		db := openBareDB(t, cfg, nil)
		db.fill(3, 1)
		txn := db.NewTransactionAt(db.version, true)
		db.must(errors.Join(txn.Delete(numberedKey(0)), txn.CommitAt(db.version+1, nil)))
		cfg.Dir = copyDir(t, cfg.Dir)
		h, errLate := defaultHooks(), errors.New("the start fails late")
		h.Options, cfg.BeforeRun = compactAll, func(uint64) error { time.Sleep(3 * time.Second); return errLate }
		if _, err := open(cfg, h); !errors.Is(err, errLate) {
			t.Fatalf("the start returned %v", err)
		}
		expectCleanStart(t, cfg.Dir, nil)
	})
}

// When the disk works again, an unpatched Badger flushes and deletes its only log. That is no loss.
func TestGuardReportsNoLossAfterALateFlush(t *testing.T) {
	skipIfPatched(t)
	t.Parallel()
	s, link := openWithoutLink(t)
	names := writeUntilFailure(t, s)
	awaitRemoval := func(name string) {
		await(t, "the removal of "+name, func() bool {
			_, err := os.Stat(filepath.Join(s.cfg.Dir, name))
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	awaitRemoval(salvage.OpenMarkerFile)
	if err := os.Symlink("objects", link); err != nil {
		t.Fatal(err)
	}
	awaitRemoval("00001.mem")
	expectCleanStart(t, copyDir(t, s.cfg.Dir), names) // The process is killed.
	if err := s.Close(); !errors.Is(err, guard.ErrHalted) {
		t.Errorf("Close returned %v", err)
	}
	expectCleanStart(t, copyDir(t, s.cfg.Dir), names)
}

// The power fails during a shutdown, after the last commit has been recorded and before the flush.
func TestPowerCutAfterTheCommitMarkerLosesNothing(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	var names []string
	for i := range 50 {
		name := fmt.Sprint("k", i)
		mustPut(t, s, key(name), blindWrite("v"))
		names = append(names, name)
	}
	if err := s.db.MarkLastCommit(); err != nil {
		t.Fatal(err)
	}

	for seed := range uint64(10) {
		dir := t.TempDir()
		err := storagetest.CrashCopy(s.cfg.Dir, dir, seed)
		if errors.Is(err, errors.ErrUnsupported) {
			t.Skip(err)
		}
		if err != nil {
			t.Fatal(err)
		}

		expectCleanStart(t, dir, names)
	}
}

// A marker that cannot be renamed does not spoil a clean shutdown.
func TestCloseSucceedsWithoutTheCommitMarker(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	mustPut(t, s, key("k"), blindWrite("v"))
	obstacle := filepath.Join(s.cfg.Dir, salvage.CommitMarker(s.LastCommit()))
	if err := os.Mkdir(obstacle, 0o700); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	expectCleanStart(t, s.cfg.Dir, []string{"k"})
}

// A halted store leaves alone a closed database that has taken the place of its directory.
func TestGuardDoesNotMarkAnotherDatabase(t *testing.T) {
	skipIfPatched(t)
	other := smallConfig(t.TempDir())
	mustClose(t, mustOpen(t, other))
	s, _ := openWithoutLink(t)
	writeUntilFailure(t, s)
	if err := errors.Join(os.Rename(s.cfg.Dir, s.cfg.Dir+"-old"), os.Rename(other.Dir, s.cfg.Dir)); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); !errors.Is(err, guard.ErrHalted) {
		t.Errorf("Close returned %v", err)
	}
	expectCleanStart(t, copyDir(t, s.cfg.Dir), nil)
}

// The log disappears before Badger has flushed it.
func TestGuardReportsALogThatIsLostAfterAHalt(t *testing.T) {
	skipIfPatched(t)
	s, _ := openWithoutLink(t)
	writeUntilFailure(t, s)
	if err := os.Remove(filepath.Join(s.cfg.Dir, "00001.mem")); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); !errors.Is(err, guard.ErrHalted) {
		t.Errorf("Close returned %v", err)
	}
	if err := s.Failed(); err == nil || strings.Contains(err.Error(), "serves reads") {
		t.Errorf("the store's failure is %v, although reads fail too", err)
	}
	expectLossAtStart(t, copyDir(t, s.cfg.Dir))
}

func expectLossAtStart(t *testing.T, dir string) {
	t.Helper()
	var told corruptionReports
	cfg := smallConfig(dir)
	told.observe(&cfg)
	if mustClose(t, mustOpen(t, cfg)); !told.all {
		t.Error("the loss of the log was not reported")
	}
}
