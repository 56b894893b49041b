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

// A sector of a table that the disk cannot read counts as a damaged block. Tables are mapped, so
// without the mended Badger the process would end, again at each start. The test makes a page of
// the mapping unreadable.
func TestUnreadableSector(t *testing.T) {
	cfg := small(t.TempDir())
	const writes = 200
	s := mustOpen(t, cfg)
	for i := range writes {
		mustPut(t, s, scattered(i), blind(strings.Repeat("v", 4<<10)))
	}
	mustClose(t, s)
	var told doubted
	told.watch(&cfg)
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
	if n := missing(s, writes); n == 0 || n > 3 || !told.has(scattered(0).Partition) {
		t.Errorf("%d of %d records are gone; told of %v", n, writes, told.partitions)
	}
	if _, _, errno := unix.Syscall(unix.SYS_MPROTECT, middle, page, unix.PROT_READ|unix.PROT_WRITE); errno != 0 {
		t.Fatal(errno)
	}
}

// A store starts although the disk cannot read a log. (Reading address 0 of a process is an I/O
// error, too.)
func TestUnreadableLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink("/proc/self/mem", filepath.Join(dir, "1.mem")); err != nil {
		t.Fatal(err)
	}
	var lost []string
	v := salvager{dir: dir, reportLoss: func(file string, _ error) { lost = append(lost, file) }}
	if err := v.repairLog("1.mem"); err != nil || len(lost) != 1 {
		t.Errorf("%v, told of %v", err, lost)
	}
	if _, err := os.Lstat(filepath.Join(dir, quarantineDir, "1.mem")); err != nil {
		t.Error(err)
	}
}
