package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// An unreadable sector in a table counts as a corrupt block. Tables are memory-mapped, so without
// the Badger patches the process would crash, again at every start. The test makes one page of the
// mapping unreadable.
func TestUnreadableSector(t *testing.T) {
	skipUnlessPatched(t, "corrupt-block")
	cfg := smallConfig(t.TempDir())
	const writes = 200
	s := mustOpen(t, cfg)
	for i := range writes {
		mustPut(t, s, scatteredKey(i), blindWrite(strings.Repeat("v", 4<<10)))
	}
	mustClose(t, s)
	var told corruptionReports
	told.observe(&cfg)
	s = mustOpen(t, cfg)
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Skip(err)
	}
	path := tablePath(cfg.Dir, tableIDs(t, cfg.Dir)[0])
	var begin, end uintptr
	for line := range bytes.Lines(maps) {
		if bytes.HasSuffix(bytes.TrimSpace(line), []byte(path)) {
			fmt.Sscanf(string(line), "%x-%x", &begin, &end)
		}
	}
	page := uintptr(os.Getpagesize())
	middle := (begin + end) / 2 / page * page
	if _, _, errno := unix.Syscall(unix.SYS_MPROTECT, middle, page, unix.PROT_NONE); begin == 0 || errno != 0 {
		t.Fatalf("%s is mapped at %x: %v", path, begin, errno)
	}
	s.cache.clear()
	if n := countMissing(s, writes); n == 0 || n > 3 || !told.has(scatteredKey(0).Partition) {
		t.Errorf("%d of %d records are gone; reported %v", n, writes, told.partitions)
	}
	if _, _, errno := unix.Syscall(unix.SYS_MPROTECT, middle, page, unix.PROT_READ|unix.PROT_WRITE); errno != 0 {
		t.Fatal(errno)
	}
}

// A store starts even if the disk cannot read a log. The test links the log to /proc/self/mem,
// where reading address 0 is an I/O error.
func TestUnreadableLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/proc/self/mem", filepath.Join(dir, "1.mem")); err != nil {
		t.Fatal(err)
	}
	var lost []string
	v := salvager{dir: dir, reportLoss: func(file string, _ error) { lost = append(lost, file) }}
	if _, err := v.repairLog("1.mem"); err != nil || len(lost) != 1 {
		t.Errorf("%v, reported %v", err, lost)
	}
	if _, err := os.Lstat(filepath.Join(dir, quarantineDir, "1.mem")); err != nil {
		t.Error(err)
	}
}
