package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/blob"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/salvage"
)

// stepKey has the number of the last complete step of a fileHistory.
var stepKey = key("step")

// fileHistory runs a store, and records its files and its values after each step.
type fileHistory struct {
	layoutStore
	random *rand.Rand

	values []map[Key]string // by step; a missing key has ""

	mu      sync.Mutex
	moments []string // atomic copies of the directory, oldest first
}

func fileCopyConfig(dir string) Config {
	cfg := smallConfig(dir)
	cfg.MinBlobBytes = 40_000
	cfg.MinIngestBytes = 1
	return cfg
}

func newFileHistory(t *testing.T, seed uint64) *fileHistory {
	h := &fileHistory{random: rand.New(rand.NewPCG(seed, 0))}
	h.values = []map[Key]string{{stepKey: "0"}}

	hooks := defaultHooks()
	hooks.Options = func(o *badger.Options) {
		o.NumLevelZeroTables = 2
		if !Patched() { // At this moment, the directory has a checkpoint.
			o.Logger = debugHook{o.Logger, compactionDone, func([]any) { h.recordFiles() }}
		}
	}
	h.layoutStore = layoutStore{Store: mustOpenHooked(t, fileCopyConfig(t.TempDir()), hooks), t: t}

	mustPut(t, h.Store, stepKey, replacingWrite("0"))
	h.recordFiles()
	return h
}

func (h *fileHistory) recordFiles() {
	dir := copyDir(h.t, h.cfg.Dir)

	h.mu.Lock()
	defer h.mu.Unlock()
	h.moments = append(h.moments, dir)
}

// step runs an action, and returns the directory as it is afterwards.
func (h *fileHistory) step(action func()) (moment string) {
	number := len(h.values)
	h.values = append(h.values, maps.Clone(h.values[number-1]))

	action()
	h.set(key(fmt.Sprint("only in step ", number)), "v")
	h.set(stepKey, strconv.Itoa(number))

	synctest.Wait()
	h.recordFiles()
	return h.moments[len(h.moments)-1]
}

func (h *fileHistory) latest() map[Key]string { return h.values[len(h.values)-1] }

func (h *fileHistory) set(k Key, value string) {
	mustPut(h.t, h.Store, k, replacingWrite(value))
	h.latest()[k] = value
}

// writeBlob uses a partition of its own, so that the report of a lost file excuses no other key.
func (h *fileHistory) writeBlob() {
	k := Key{Partition: uint16(100 + h.random.IntN(3)), Name: "blob"}
	h.set(k, strconv.Itoa(len(h.values))+strings.Repeat("b", 50_000))
}

func (h *fileHistory) dropKey() {
	k := key(fmt.Sprint("only in step ", h.random.IntN(len(h.values))))
	if h.latest()[k] != "" {
		dropIfPresent(h.t, h.Store, k)
		h.latest()[k] = ""
	}
}

func (h *fileHistory) flush() {
	for logs := h.hooks.Logs.Switches(); h.hooks.Logs.Switches() == logs; {
		mustPut(h.t, h.Store, key("filler"), replacingWrite(strings.Repeat("f", 35_000)))
	}
}

func (h *fileHistory) compact() { time.Sleep(2 * time.Second) }

func (h *fileHistory) ingest() {
	first := 10 * len(h.values)
	copies := numberedCopies(first, first+4, "copy")
	rest, err := h.Ingest(h.t.Context(), copiedPartition, copies)
	if err != nil {
		h.t.Fatal(err)
	}

	for _, c := range copies {
		if !slices.Contains(namesOf(rest), c.Name) {
			h.latest()[key(c.Name)] = "copy"
		}
	}
}

// copyFiles returns a directory that has each file as it was in the moment that choose returns for it.
func (h *fileHistory) copyFiles(choose func(name string) (moment string)) string {
	names := map[string]bool{}
	for _, moment := range h.moments {
		for _, pattern := range []string{"*", blob.DirName + "/*/*"} {
			matches, _ := fs.Glob(os.DirFS(moment), pattern) // The patterns are valid.
			for _, name := range matches {
				names[name] = true
			}
		}
	}
	delete(names, blob.DirName)

	dir := h.t.TempDir()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		data, err := os.ReadFile(filepath.Join(choose(name), name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		path := filepath.Join(dir, name)
		if err := errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			h.t.Fatal(err)
		}
	}
	return dir
}

// startCopy starts a store in dir. Unless that store reports a loss, it must be an earlier state of h.
func (h *fileHistory) startCopy(dir, description string) (hasReported bool) {
	cfg := fileCopyConfig(dir)
	var told corruptionReports
	told.observe(&cfg)

	s := mustOpen(h.t, cfg)
	defer os.RemoveAll(dir)
	defer mustClose(h.t, s)

	if told.has(copiedPartition) {
		return true
	}
	step, _ := strconv.Atoi(values(mustGet(h.t, s, stepKey))) // An empty store is at step 0.
	next := min(step+1, len(h.values)-1)

	for k := range h.latest() {
		o, err := s.Get(k)
		got := values(o)

		isRight := err == nil && (got == h.values[step][k] || got == h.values[next][k])
		if !isRight && k != stepKey && !told.has(k.Partition) {
			h.t.Fatalf("%s: the copy is at step %d and reports nothing, but %q has %.10q instead of %.10q; error: %v",
				description, step, k.Name, got, h.values[step][k], err)
		}
	}
	return false
}

// kindOfFile returns a name for the files that a program may copy together.
func kindOfFile(name string) string {
	switch {
	case strings.HasPrefix(name, blob.DirName):
		return blob.DirName
	case filepath.Ext(name) != "":
		return filepath.Ext(name)
	}
	return name
}

// startRandomCopy takes the files from a few consecutive moments, either by kind or one by one.
func (h *fileHistory) startRandomCopy() (hasReported bool) {
	first := h.random.IntN(len(h.moments) - 1)
	window := h.moments[first:min(first+2+h.random.IntN(6), len(h.moments))]
	isByKind := h.random.IntN(2) == 0
	keepsDeleted := h.random.IntN(2) == 0 // A second pass leaves the files that are gone.

	chosen := map[string]int{}
	dir := h.copyFiles(func(name string) string {
		group := name
		if isByKind {
			group = kindOfFile(name)
		}
		if _, isChosen := chosen[group]; !isChosen {
			chosen[group] = h.random.IntN(len(window))
		}

		for i := chosen[group]; keepsDeleted && i >= 0; i-- {
			if _, err := os.Stat(filepath.Join(window[i], name)); err == nil {
				return window[i]
			}
		}
		return window[chosen[group]]
	})
	return h.startCopy(dir, fmt.Sprintf("%d moments from %d, by kind: %t, with deleted files: %t", len(window), first, isByKind, keepsDeleted))
}

// A program copies the files of a running store, and sees each file at another moment.
func TestGuardReportsInconsistentFileCopies(t *testing.T) {
	longtest.Heavy(t)
	seed := longtest.Seed(t)

	for round := range uint64(longtest.Sample(1, 2)) {
		synctest.Test(t, func(t *testing.T) {
			h := newFileHistory(t, seed+round)
			actions := []func(){h.writeBlob, h.dropKey, h.flush, h.flush, h.compact, h.ingest}
			for range 14 {
				h.step(actions[h.random.IntN(len(actions))])
			}
			mustClose(t, h.Store)

			for i, moment := range h.moments {
				if h.startCopy(copyDir(t, moment), fmt.Sprint("moment ", i)) {
					t.Errorf("the atomic copy of moment %d has reported a loss", i)
				}
			}

			reports := map[bool]int{}
			for range longtest.Sample(10, 30) {
				reports[h.startRandomCopy()]++
			}
			t.Logf("%d copies have reported a loss, and %d were earlier states", reports[true], reports[false])
		})
	}
}

func TestFileCopyWithAManifestFromBeforeAnIngestion(t *testing.T) {
	for name, oldKinds := range map[string][]string{
		"with the table":    {badger.ManifestFilename},
		"without the table": {badger.ManifestFilename, disk.TableSuffix},
	} {
		t.Run(name, func(t *testing.T) {
			ingestTest(t, func(t *testing.T) {
				h := newFileHistory(t, 0)
				before := h.step(h.flush)
				after := h.step(h.ingest)

				dir := h.copyFiles(func(name string) string {
					if slices.Contains(oldKinds, kindOfFile(name)) {
						return before
					}
					return after
				})
				h.startCopy(copyDir(t, dir), name)

				if len(oldKinds) == 1 {
					expectCopies(t, mustOpen(t, fileCopyConfig(dir)), numberedCopies(30, 34, "copy"))
				}
			})
		})
	}
}

// The table would be there without its index entries, and without the earlier commits.
func TestFileCopyWithALogFromBeforeAnIngestion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		h := newFileHistory(t, 0)
		before := h.step(h.flush)
		for range 5 { // The two starts must not reach the number of the ingestion's commit.
			mustPut(t, h.Store, key("filler"), replacingWrite("f"))
		}
		h.step(h.dropKey)
		after := h.step(h.ingest)

		dir := h.copyFiles(func(name string) string {
			if kindOfFile(name) == disk.LogSuffix {
				return before
			}
			return after
		})
		h.startCopy(copyDir(t, dir), "an old log")

		mustClose(t, mustOpen(t, fileCopyConfig(dir)))
		s, reports := openCountingReverts(t, fileCopyConfig(dir))
		if reports.Load() > 0 {
			t.Error("the second start has repeated the report")
		}
		expectCopies(t, s, numberedCopies(40, 44, "copy"))
	})
}

// Neither the MANIFEST nor the log knows the ingested tables, which look as new as the flushed table before them.
func TestFileCopyWithOnlyTheTablesOfAnIngestion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		h := newFileHistory(t, 0)
		before := h.step(h.compact)
		h.step(h.compact)
		h.step(h.ingest)
		after := h.step(h.ingest)

		h.startCopy(h.copyFiles(func(name string) string {
			if kindOfFile(name) == disk.TableSuffix {
				return after
			}
			return before
		}), "new tables")
	})
}

// The MANIFEST lists a later table, which does not show that it is complete.
func TestFileCopyWithAManifestFromDuringAnIngestion(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		h := newFileHistory(t, 0)
		h.step(h.compact)
		h.db.FlushMemTable()

		var during string
		h.cfg.BeforeInstall = func() {
			h.cfg.BeforeInstall = nil
			mustIngest(t, h.Store, numberedCopies(900, 901, "later"))
			during = copyDir(t, h.cfg.Dir)
		}
		after := h.step(h.ingest)

		h.startCopy(h.copyFiles(func(name string) string {
			if name == badger.ManifestFilename {
				return during
			}
			return after
		}), "an old MANIFEST")
	})
}

// A compaction has replaced an ingested table, while a log still has the commit that names the table.
// A repair may also have rewritten the MANIFEST since.
func TestCrashAfterACompactionOfAnIngestedTable(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		h := newFileHistory(t, 0)
		h.step(h.flush)
		h.step(h.ingest)
		crashed := h.step(func() { newLayoutStore(t, h.Store).mustCompact(0, 0) })

		if h.db.HasTable(2) {
			t.Fatal("the ingested table is still there")
		}
		if h.startCopy(copyDir(t, crashed), "a crash") {
			t.Error("the start has reported a loss")
		}

		levels := map[uint64]uint8{}
		for _, info := range h.hooks.DB.Tables() {
			levels[info.ID] = uint8(info.Level)
		}
		writeTracedFile(t, crashed, badger.ManifestFilename, salvage.NewManifest(levels))
		if h.startCopy(copyDir(t, crashed), "a rewritten MANIFEST") {
			t.Error("the start with a rewritten MANIFEST has reported a loss")
		}
	})
}

// The copy has missed a log, which was flushed and deleted, and has also missed its table.
func TestGuardReportsAGapInAFileCopy(t *testing.T) {
	for name, isNew := range map[string]func(file string) bool{
		"before a log":   func(file string) bool { return kindOfFile(file) == disk.LogSuffix },
		"before a table": func(file string) bool { return kindOfFile(file) == disk.LogSuffix || file == "000002.sst" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newFileHistory(t, 0)
				before := h.step(h.writeBlob)
				h.step(h.flush)
				after := h.step(h.flush)

				h.startCopy(h.copyFiles(func(file string) string {
					if isNew(file) {
						return after
					}
					return before
				}), name)
			})
		})
	}
}

// The checkpoint and its tables are from an earlier compaction than the other files.
func TestGuardReportsAnOutdatedCheckpointInAFileCopy(t *testing.T) {
	skipIfPatched(t)
	synctest.Test(t, func(t *testing.T) {
		h := newFileHistory(t, 0)
		for _, action := range []func(){h.flush, h.flush, h.compact} {
			h.step(action)
		}
		audited := h.moments[len(h.moments)-2]

		var after string
		for _, action := range []func(){h.flush, h.flush, h.compact, h.flush} {
			after = h.step(action)
		}

		h.startCopy(h.copyFiles(func(name string) string {
			_, err := os.Stat(filepath.Join(after, name))
			if err != nil || strings.HasPrefix(name, "CHECKPOINT") {
				return audited
			}
			return after
		}), "an old checkpoint")
	})
}
