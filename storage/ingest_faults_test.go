package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
)

// A copyStep is the first event of a kind after the previous step.
type copyStep struct{ name, event string }

var copySteps = []copyStep{
	{"flush", "table"}, // only in a new store
	{"reservation", "read"},
	{"table write", "table"},
	{"directory sync", "sync"},
	{"index commit", "commit"},
	{"MANIFEST", "manifest"},
	{"last commit", "commit"},
	{"deletion of replaced tables", "durable"},
}

// The keys of a faultyCopy have these roles. The store lacks all other keys.
var (
	presentKey = key(copyName(1)) // has a value before the copy
	droppedKey = key(copyName(2)) // is dropped before the copy
	writtenKey = key(copyName(3)) // is written during the copy
	hiddenKey  = key(copyName(4)) // is written and dropped during the copy
)

// faultyCopy is an ingestion during which one fault begins. The fault ends when Ingest returns.
type faultyCopy struct {
	t         *testing.T
	s         *Store
	cfg       Config
	copies    []Copy
	recorder  *storagetest.SyncRecorder
	fault, at string

	mu    sync.Mutex
	steps []copyStep // those that are still to come

	isActive   atomic.Bool
	hasWritten bool   // whether the writes during the copy were acknowledged
	crashed    string // the directory that the power cut has left
}

func TestFaultAtEachStepOfAnIngestion(t *testing.T) {
	skipUnlessPatched(t, "ingest")
	longtest.Heavy(t)

	cases := map[string]func(*testing.T){}
	for _, fault := range []string{"power cut", "full disk", "read error", "write error", "hang"} {
		for _, step := range copySteps {
			for _, durability := range []Durability{Fsync, OS} {
				cases[fmt.Sprintf("%s/%s/%v", fault, step.name, durability)] = func(t *testing.T) {
					for _, isNew := range storeAges(fault, step) {
						synctest.Test(t, func(t *testing.T) {
							c := &faultyCopy{t: t, fault: fault, at: step.name, copies: numberedCopies(0, 9, "copy")}
							c.open(durability)
							c.prepare(isNew)
							c.run()
						})
					}
				}
			}
		}
	}

	sample := longtest.SampleByName(t, cases, "power cut/table write/fsync", "power cut/MANIFEST/os",
		"full disk/table write/os", "read error/reservation/os", "write error/table write/os", "write error/MANIFEST/os",
		"hang/index commit/os", "hang/MANIFEST/os")
	for _, name := range slices.Sorted(maps.Keys(sample)) {
		t.Run(name, sample[name])
	}
}

// storeAges returns the arguments of faultyCopy.prepare with which a case runs.
func storeAges(fault string, step copyStep) (isNew []bool) {
	switch {
	case step.name == "flush":
		return []bool{true}
	case fault == "power cut":
		return []bool{false, true}
	}
	return longtest.Variants([]bool{false}, true)
}

func (c *faultyCopy) open(durability Durability) {
	c.recorder = storagetest.RecordSyncs(c.t)
	c.cfg = ingestConfig(c.t.TempDir())
	c.cfg.Durability = durability

	h := defaultHooks()
	commit := h.Commit
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if err := c.onEvent("commit", nil); err != nil {
			return err
		}
		return commit(txn, at)
	}
	h.synced = func() { _ = c.onEvent("durable", nil) }
	h.Options = onTableWrite(func(f *os.File) error { return c.onEvent("table", f) })
	h.Read = func() error { return c.onEvent("read", nil) }
	h.ReadFile = func(string, int64, int) error { return c.errorFor("read") }
	h.free = func(string) (int64, error) {
		if c.isActive.Load() && c.fault == "full disk" {
			return 0, nil
		}
		return 1 << 40, nil
	}

	sync := syncManifest
	c.t.Cleanup(func() { syncManifest = sync })
	syncManifest = func(f *os.File) error { return errors.Join(c.onEvent("manifest", nil), sync(f)) }

	c.s = maintainDerived(c.t, mustOpenHooked(c.t, c.cfg, h))
}

// prepare leaves a new store without tables. Any other store gets a table that the copy must replace.
func (c *faultyCopy) prepare(isNew bool) {
	mustPut(c.t, c.s, presentKey, blindWrite("present"))
	mustPut(c.t, c.s, droppedKey, blindWrite("dropped"))
	if !isNew {
		compactEverything(c.t, c.s)
	}

	// The second commit makes the marker older than the copy, which can then replace the dropped record.
	dropIfPresent(c.t, c.s, droppedKey)
	mustPut(c.t, c.s, key("other"), blindWrite("v"))
	if !isNew {
		c.s.db.FlushMemTable()
	}
	if err := c.s.db.SyncAll(); err != nil {
		c.t.Fatal(err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps = copySteps
	if !isNew {
		c.steps = copySteps[1:]
	}
}

// reachStep returns the name of the step that an event begins, or "".
func (c *faultyCopy) reachStep(event string) (name string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.steps) > 0 && c.steps[0].event == event {
		name = c.steps[0].name
		c.steps = c.steps[1:]
	}
	return name
}

// onEvent returns the error of an access to the disk. table is the file of the event "table".
func (c *faultyCopy) onEvent(event string, table *os.File) error {
	step := c.reachStep(event)
	if step == "reservation" && !c.isActive.Load() {
		mustPut(c.t, c.s, writtenKey, blindWrite("written"))
		mustPut(c.t, c.s, hiddenKey, blindWrite("hidden"))
		dropIfPresent(c.t, c.s, hiddenKey)
		c.hasWritten = true
	}
	if step == "table write" {
		// The recorder must see all other syncs, so this observer removes itself.
		var stop func()
		stop = fsync.Observe(func(*os.File) error {
			stop()
			return c.onEvent("sync", nil)
		})
		c.t.Cleanup(stop)
	}

	if step == c.at {
		c.beginFault(table)
	}
	return c.errorFor(event)
}

func (c *faultyCopy) beginFault(table *os.File) {
	switch c.fault {
	case "hang":
		time.Sleep(2 * time.Minute)
	case "power cut":
		c.crashed = c.t.TempDir()
		err := c.recorder.CrashCopy(c.cfg.Dir, c.crashed, longtest.Seed(c.t))
		if err == nil && table != nil {
			err = os.Truncate(filepath.Join(c.crashed, filepath.Base(table.Name())), 100)
		}
		if err != nil {
			c.t.Error(err)
		}
	default:
		c.isActive.Store(true)
	}
}

func (c *faultyCopy) errorFor(event string) error {
	isRead := event == "read"
	switch {
	case !c.isActive.Load():
		return nil
	case c.fault == "full disk" && !isRead:
		return syscall.ENOSPC
	case c.fault == "read error" && isRead, c.fault == "write error" && !isRead:
		return syscall.EIO
	}
	return nil
}

func (c *faultyCopy) run() {
	t := c.t
	rest, err := c.s.Ingest(t.Context(), copiedPartition, c.copies)
	synctest.Wait() // A flush that has failed measures the disk to find the cause, and must still see the fault.
	c.isActive.Store(false)
	time.Sleep(2*time.Minute + 5*engine.MonitorInterval)

	c.mu.Lock()
	isStepLeft := slices.ContainsFunc(c.steps, func(s copyStep) bool { return s.name == c.at })
	c.steps = nil
	c.mu.Unlock()
	if isStepLeft {
		t.Fatalf("the ingestion has ended before the step; error: %v", err)
	}

	if err != nil && c.fault == "write error" && c.s.Failed() == nil {
		t.Errorf("the store has not failed after the error %v", err)
	}

	// Only an error in a log or in the MANIFEST may outlast a full disk.
	isAfterTables := slices.Contains([]string{"index commit", "MANIFEST", "last commit"}, c.at)
	mayFail := c.fault == "write error" || c.fault == "full disk" && isAfterTables
	if fenced := c.s.Fenced(); fenced != nil && !mayFail {
		t.Errorf("the store is read-only after the fault: %v", fenced)
	} else if fenced == nil {
		expectNothingHeld(t, c.s)
	}

	var stored []Copy
	for _, candidate := range c.copies {
		if err == nil && !slices.Contains(namesOf(rest), candidate.Name) {
			stored = append(stored, candidate)
		}
	}
	c.check(c.s, stored, false)

	// The observers have heard of the records that count as ingested, even if the caller has stopped waiting.
	if c.s.Stats().Ingested > 0 {
		expectCopies(t, c.s, c.copies[len(c.copies)-1:])
	}

	// The recorder cannot read a log that a start is deleting, and is no longer needed.
	defer fsync.Observe(func(*os.File) error { return nil })()

	cfg := c.cfg
	observerOf(&cfg).StoreCorrupt = func(string) {
		if c.crashed == "" || cfg.Durability == Fsync {
			t.Error("the next start reports a loss")
		}
	}
	if c.crashed == "" {
		cfg.Dir = copyDir(t, cfg.Dir)
	} else {
		cfg.Dir = c.crashed
	}
	if c.crashed != "" && c.at != "deletion of replaced tables" {
		stored = nil
	}

	mayLoseWrites := c.crashed != "" && (cfg.Durability == OS || c.at == "flush")
	s := maintainDerived(t, mustOpen(t, cfg))
	c.check(s, stored, mayLoseWrites)
	compactEverything(t, s)
	c.check(s, stored, mayLoseWrites)
}

// check compares s with the roles of the keys. s must have the stored copies, and may have others.
func (c *faultyCopy) check(s *Store, stored []Copy, mayLoseWrites bool) {
	t := c.t
	t.Helper()
	expect := func(k Key, allowed ...string) {
		t.Helper()
		if got := values(mustGet(t, s, k)); !slices.Contains(allowed, got) {
			t.Errorf("%s has %q, want one of %q", k.Name, got, allowed)
		}
	}

	s.cache.clear()
	expectCopies(t, s, stored)
	expect(presentKey, "present")
	expect(droppedKey, "", "copy")

	// The table must never be more durable than the commits before it.
	isInstalled := !mustGet(t, s, key(copyName(0))).Missing()
	if c.hasWritten && (isInstalled || !mayLoseWrites) {
		expect(writtenKey, "written")
		expect(hiddenKey, "")
	}
	if !isInstalled {
		return
	}

	expect(droppedKey, "copy")
	expectCopies(t, s, c.copies[5:])
	wantEntries(t, s, namesOf(c.copies)...)
	if s.Failed() != nil {
		return // The log entries of a failed batch appear at the next start.
	}

	_, changes := loggedChanges(t, s)
	if !slices.ContainsFunc(changes, func(l LoggedChange) bool { return l.Name == copyName(0) }) {
		t.Error("the change log lacks an ingested record")
	}
}

// Without this search, the table would replace an existing record instead of being merged with it.
func TestIngestStoresNothingIfTheSearchForExistingRecordsFails(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		var isFaulty atomic.Bool
		h := defaultHooks()
		h.Read = func() error { return errorIf(isFaulty.Load(), syscall.EIO) }
		h.ReadFile = func(string, int64, int) error { return errorIf(isFaulty.Swap(false), syscall.EIO) } // Later reads succeed.
		s := openFlushed(t, ingestConfig(t.TempDir()), h)
		mustPut(t, s, key(copyName(0)), blindWrite("present"))

		isFaulty.Store(true)
		copies := numberedCopies(0, 1, "copy")
		mustIngest(t, s, copies, namesOf(copies)...)

		time.Sleep(time.Minute)
		mustHaveValue(t, s, key(copyName(0)), "present")
		expectNothingHeld(t, s)
	})
}

func errorIf(isFaulty bool, err error) error {
	if isFaulty {
		return err
	}
	return nil
}

// Without this search, the store would report a copy as stored although a newer record hides it.
func TestIngestStoresNothingIfTheSearchForNewWritesFails(t *testing.T) {
	for name, c := range map[string]struct {
		read    func() error
		wantErr error
	}{
		"a read error": {read: func() error { return syscall.EIO }},
		"a hang": {wantErr: ErrHung, read: func() error {
			time.Sleep(2 * time.Minute)
			return nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				var isFaulty atomic.Bool
				h := defaultHooks()
				h.Read = func() error {
					if isFaulty.Load() {
						return c.read()
					}
					return nil
				}
				h.ReadFile = func(string, int64, int) error { return h.Read() } // The store confirms a fault with this read.
				s := maintainDerived(t, openFlushed(t, ingestConfig(t.TempDir()), h))
				s.cfg.BeforeInstall = func() {
					mustPut(t, s, key(copyName(0)), blindWrite("written"))
					isFaulty.Store(true)
				}

				copies := numberedCopies(0, 1, "copy")
				rest, err := s.Ingest(t.Context(), copiedPartition, copies)
				isFaulty.Store(false)
				if !errors.Is(err, c.wantErr) || err == nil && len(rest) != len(copies) {
					t.Errorf("Ingest returned %q and the error %v", namesOf(rest), err)
				}

				time.Sleep(3 * time.Minute)
				mustHaveValue(t, s, key(copyName(1)), "")
				if _, changes := loggedChanges(t, s); len(changes) != 1 {
					t.Errorf("the log has %+v, want only the write", changes)
				}
				expectNothingHeld(t, s)
			})
		})
	}
}

// An ingested table is not newer than the listed tables, like the leftover input of a compaction.
func TestDamagedManifestLosesNoIngestedTable(t *testing.T) {
	for name, damage := range map[string]func(manifest []byte, at int) []byte{
		"truncated": func(manifest []byte, at int) []byte { return manifest[:at] },
		"corrupt": func(manifest []byte, at int) []byte {
			manifest[at+4] ^= 1
			return manifest
		},
	} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				cfg := ingestConfig(t.TempDir())
				path := filepath.Join(cfg.Dir, badger.ManifestFilename)
				s := openFlushed(t, cfg, defaultHooks())

				// The input of this compaction is left over, and must not come back.
				mustIngest(t, s, numberedCopies(10, 10, "deleted"))
				input := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[1])
				leftover, inputErr := os.ReadFile(input)
				dropIfPresent(t, s, key(copyName(10)))
				compactEverything(t, s)
				before, beforeErr := os.ReadFile(path)

				copies := numberedCopies(0, 9, "v")
				mustIngest(t, s, copies)
				dropIfPresent(t, s, key(copyName(0)))
				mustClose(t, s)

				manifest, err := os.ReadFile(path)
				if err := errors.Join(inputErr, beforeErr, err); err != nil {
					t.Fatal(err)
				}
				writeTracedFile(t, cfg.Dir, badger.ManifestFilename, damage(manifest, len(before)))
				writeTracedFile(t, cfg.Dir, filepath.Base(input), leftover)

				var told corruptionReports
				told.observe(&cfg)
				repaired := openLayoutStore(t, cfg)
				compactEverything(t, repaired.Store)

				expectCopies(t, repaired.Store, copies[1:])
				repaired.expect(copyName(0), false)
				repaired.expect(copyName(10), false)
				if !told.has(copiedPartition) {
					t.Error("the store has reported no loss")
				}
			})
		})
	}
}
