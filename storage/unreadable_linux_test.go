package storage

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/sector"
)

const unreadableRecords = 60

// unreadableStore is a store with one table and one blob file, on a disk whose reads can fail. The
// fault protects the pages of the mapped tables, and returns EIO for all other reads.
type unreadableStore struct {
	*Store
	t     *testing.T
	cfg   Config
	told  corruptionReports
	fails atomic.Pointer[pageFilter]
}

// pageFilter selects the pages that fail.
type pageFilter func(path string, page int) bool

func wholeDisk(string, int) bool { return true }
func nothing(string, int) bool   { return false }

func newUnreadableStore(t *testing.T) *unreadableStore {
	u := &unreadableStore{t: t, cfg: blobConfig(t.TempDir())}
	u.fail(nothing)
	u.told.observe(&u.cfg)

	u.open()
	for i := range unreadableRecords {
		mustPut(t, u.Store, scatteredKey(i), blindWrite(strings.Repeat("v", 4<<10)))
	}
	mustPut(t, u.Store, key("large"), blindWrite(largeValue("")))
	mustClose(t, u.Store)

	u.open()
	return u
}

func (u *unreadableStore) faultyHooks() hooks {
	h := defaultHooks()
	h.ReadFile = func(path string, offset int64, length int) error {
		size := os.Getpagesize()
		for page := int(offset) / size; page*size < int(offset)+length; page++ {
			if (*u.fails.Load())(path, page) {
				return syscall.EIO
			}
		}
		return nil
	}
	return h
}

func (u *unreadableStore) open() { u.Store = mustOpenHooked(u.t, u.cfg, u.faultyHooks()) }

func (u *unreadableStore) fail(fails pageFilter) {
	defer u.fails.Store(&fails)
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		u.t.Skip("the kernel does not show its mappings: ", err)
	}

	size := uintptr(os.Getpagesize())
	for line := range strings.Lines(string(maps)) {
		_, name, _ := strings.Cut(strings.TrimSpace(line), u.cfg.Dir)
		if !strings.HasSuffix(name, disk.TableSuffix) {
			continue
		}

		var begin, end, offset uintptr
		if _, err := fmt.Sscanf(line, "%x-%x %s %x", &begin, &end, new(string), &offset); err != nil {
			u.t.Fatal(err)
		}
		for at := begin; at < end; at += size {
			access := uintptr(unix.PROT_READ)
			if fails(u.cfg.Dir+name, int((offset+at-begin)/size)) {
				access = unix.PROT_NONE
			}
			if _, _, errno := unix.Syscall(unix.SYS_MPROTECT, at, size, access); errno != 0 {
				u.t.Fatal(errno)
			}
		}
	}
}

func (u *unreadableStore) firstTable() (path string, indexPage int) {
	path = tablePath(u.cfg.Dir, slices.Min(tableIDs(u.t, u.cfg.Dir)))
	begin, _ := indexOf(u.t, path)
	return path, begin / os.Getpagesize()
}

// allButIndex fails the whole disk, except that the first table's index is in memory.
func (u *unreadableStore) allButIndex() pageFilter {
	table, indexPage := u.firstTable()
	return func(path string, page int) bool { return path != table || page < indexPage }
}

func (u *unreadableStore) scrub() (corrupt int, err error) {
	corrupt, _, err = u.Verify(u.t.Context(), Verify{Parts: 1, Wait: func(int) error { return nil }})
	return corrupt, err
}

func (u *unreadableStore) hasReportedLoss() bool {
	return u.told.has(key("any").Partition) || u.stats.corrupt.Load() > 0 || u.db.HasQuarantinedFiles()
}

func (u *unreadableStore) expectIntact() {
	u.t.Helper()
	u.cache.clear()
	keys := []Key{key("large")}
	for i := range unreadableRecords {
		keys = append(keys, scatteredKey(i))
	}

	for _, k := range keys {
		if o, err := u.Get(k); err != nil || len(o.Siblings) != 1 || len(values(o)) < 4<<10 {
			u.t.Fatalf("%s has %d siblings: %v", k.Name, len(o.Siblings), err)
		}
	}
	if u.hasReportedLoss() || u.Failed() != nil {
		u.t.Errorf("the store has reported a loss, or has failed: %v", u.Failed())
	}
}

// expectUnreadable checks that every kind of reader fails at the record of k.
func (u *unreadableStore) expectUnreadable(k Key) {
	u.t.Helper()
	errs := map[string]error{}
	_, errs["get"] = u.Get(k)
	_, errs["put"] = put(u.Store, k, replacingWrite("new"))
	errs["scan"] = u.Scan(Scan{Partition: k.Partition, Visit: func(Item) bool { return true }})
	errs["a list that ignores errors"] = u.Range("", func(n *Cursor) error {
		for more := n.Seek(k.Partition, ""); more; more = n.Next() {
			_, _ = n.Object()
		}
		return nil
	})
	errs["the store's state"] = u.ReadFault()

	for reader, err := range errs {
		if !errors.Is(err, ErrUnreadable) || errors.Is(err, ErrCorrupt) {
			u.t.Errorf("%s: %v", reader, err)
		}
	}
}

func TestUnreadableTablesAreNotLost(t *testing.T) {
	skipUnlessPatched(t, "unreadable-block")
	synctest.Test(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		table, _ := u.firstTable()
		for _, fails := range []pageFilter{wholeDisk, u.allButIndex()} {
			u.fail(fails)
			u.expectUnreadable(scatteredKey(0))
			sleepThroughTrials(2 * sector.Patience)
			u.expectUnreadable(scatteredKey(0))
			if _, err := u.scrub(); !errors.Is(err, ErrUnreadable) {
				t.Errorf("the scrub returned %v", err)
			}
		}

		u.fail(nothing)
		u.expectIntact()
		time.Sleep(6 * time.Second)
		if err := u.ReadFault(); err != nil {
			t.Errorf("the fault outlasts its cause: %v", err)
		}

		mustCompact(t, u.Store, 0)
		if _, err := os.Stat(table); err == nil {
			t.Error("a failed read still holds the compacted table")
		}
	})
}

func TestCompactionKeepsUnreadableInput(t *testing.T) {
	skipUnlessPatched(t, "unreadable-block")
	synctest.Test(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		table, indexPage := u.firstTable()
		secondHalf := func(path string, page int) bool { return path != table || indexPage/2 < page && page < indexPage }

		for _, fails := range []pageFilter{secondHalf, secondHalf, wholeDisk} {
			u.fail(fails)
			if u.db.RunCompaction(t.Context(), 0, 0) {
				t.Fatal("a compaction has replaced a table that it could not read")
			}
			sleepThroughTrials(sector.Patience + time.Minute)
		}

		u.fail(nothing)
		mustCompact(t, u.Store, 0)
		u.expectIntact()
	})
}

// A sector that stays bad costs only its own blocks.
func TestUnreadableSector(t *testing.T) {
	skipUnlessPatched(t, "unreadable-block")
	synctest.Test(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		table, indexPage := u.firstTable()
		u.fail(func(path string, page int) bool { return path == table && page == indexPage/2 })

		for range 2 {
			if n := countMissing(u.Store, unreadableRecords); n > 0 || u.hasReportedLoss() {
				t.Fatalf("%d records were given up too early", n)
			}
			sleepThroughTrials(sector.Patience * 2 / 3)
		}

		if corrupt, err := u.scrub(); corrupt != 1 || err != nil || u.db.HasTable(1) {
			t.Errorf("the scrub has found %d corrupt tables, or has not replaced the table: %v", corrupt, err)
		}
		maxLost := 2 + os.Getpagesize()/(4<<10)
		if n := countMissing(u.Store, unreadableRecords); n == 0 || n > maxLost || !u.told.has(key("any").Partition) {
			t.Errorf("%d records are gone; reported %v", n, u.told.partitions)
		}
	})
}

func TestBadSectorInAnIndexFailsTheStore(t *testing.T) {
	skipUnlessPatched(t, "unreadable-block")
	synctest.Test(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		table, indexPage := u.firstTable()
		u.fail(func(path string, page int) bool { return path == table && page >= indexPage })

		for range 2 {
			if _, err := u.Get(scatteredKey(0)); !errors.Is(err, ErrUnreadable) {
				t.Errorf("the read returned %v", err)
			}
			sleepThroughTrials(sector.Patience + time.Minute)
		}
		if !errors.Is(u.Failed(), sector.ErrBad) {
			t.Errorf("the store's failure is %v", u.Failed())
		}
		mustClose(t, u.Store)

		u.open()
		if !u.db.HasQuarantinedFiles() || !u.told.has(0) {
			t.Error("the next start has not given up the table")
		}
	})
}

func TestUnreadableBlobFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		u.fail(func(path string, _ int) bool { return !strings.HasSuffix(path, disk.TableSuffix) })
		u.expectUnreadable(key("large"))
		sleepThroughTrials(2 * sector.Patience)
		u.expectUnreadable(key("large"))

		u.fail(nothing)
		u.expectIntact()

		file := blobFiles(t, u.cfg.Dir)[0]
		u.cache.clear()
		u.fail(func(path string, _ int) bool { return path == file })
		u.expectUnreadable(key("large"))
		sleepThroughTrials(2 * sector.Patience)
		if _, err := u.Get(key("large")); !errors.Is(err, ErrCorrupt) || !u.hasReportedLoss() {
			t.Errorf("a bad sector in a blob file returned %v", err)
		}
	})
}

// The disk fails from the first read of one kind of file, for longer than a bad sector would need.
func TestStartWaitsForUnreadableFiles(t *testing.T) {
	for _, first := range []string{disk.LogSuffix, "MANIFEST", disk.TableSuffix} {
		synctest.Test(t, func(t *testing.T) {
			u := newUnreadableStore(t)
			mustPut(t, u.Store, key("logged"), blindWrite("v"))
			u.cfg.Dir = copyDir(t, u.cfg.Dir) // The process is killed.
			mustClose(t, u.Store)

			var hasBegun atomic.Bool
			end := time.Now().Add(2 * sector.Patience)
			u.fail(func(path string, _ int) bool {
				hasBegun.CompareAndSwap(false, strings.HasSuffix(path, first))
				return hasBegun.Load() && time.Now().Before(end)
			})

			interrupted, errStop := u.cfg, errors.New("stop")
			interrupted.Progress = func(OpenProgress) error { return errStop }
			if _, err := open(interrupted, u.faultyHooks()); !errors.Is(err, errStop) {
				t.Fatalf("%s: the interrupted start returned %v", first, err)
			}

			hasBegun.Store(false)
			u.open()
			u.expectIntact()
			if o, err := u.Get(key("logged")); values(o) != "v" || time.Now().Before(end) {
				t.Errorf("%s: the start has not waited, or has lost its log: %v", first, err)
			}
		})
	}
}

// sleepThroughTrials also waits for a trial that is due at the end of the sleep, which would race with
// the next step of the test.
func sleepThroughTrials(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// The fault spares the blocks that the ingestion searches for its own keys.
func TestIngestionKeepsAnUnreadableTable(t *testing.T) {
	ingestTest(t, func(t *testing.T) {
		u := newUnreadableStore(t)
		compactEverything(t, u.Store)
		copies := numberedCopies(0, 39, repeated(4<<10, "v"))
		for i := range copies {
			copies[i].Name = "a" + copies[i].Name
		}

		const searchedPages = 8
		isOutsideIndex := u.allButIndex()
		u.fail(func(path string, page int) bool { return page >= searchedPages && isOutsideIndex(path, page) })
		mustIngest(t, u.Store, copies, namesOf(copies)...)
		expectNothingHeld(t, u.Store)

		u.fail(nothing)
		time.Sleep(time.Minute)
		mustIngest(t, u.Store, copies)
		u.expectIntact()
	})
}
