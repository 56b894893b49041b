package storage

import (
	"bytes"
	"fmt"
	"os"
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
