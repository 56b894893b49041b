package disk

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// NoReadAhead tells the kernel not to read ahead in the mapped files of a directory whose
// names end in suffix.
//
// For logs this makes syncs cheaper. Badger writes a log through a mapping of a sparse file, page
// after page, and a page is read before its first write. The kernel takes that for a sequential
// reader and reads ever larger pieces, up to 2 MiB where the file system has large folios (ext4
// since Linux 6.16). A piece becomes dirty as a whole, so a sync of a few KiB would write up to a
// MiB.
//
// For tables larger than the memory it makes reads cheaper. A get reads one block, and the kernel
// would read far more around it (128 KiB often, 8 MiB on some virtual machines) and push other
// blocks out of memory. With two thirds of the tables in memory, gets were 20 times slower. A
// compaction or scan asks for the pages ahead of it itself (internal/devtools/badgerpatch).
//
// Badger does not tell where its mappings are, so they are read from /proc. If one of them has gone
// meanwhile and another has its place, that one is read ahead less; no content changes.
func NoReadAhead(dir, suffix string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return fmt.Errorf("find mapped files: %w", err)
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return fmt.Errorf("find mapped files: %w", err)
	}
	f, err := os.Open("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("find mapped files: %w", err)
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		// 7f00-7f40 rw-s 00000000 fe:00 1234    /data/objects/00001.mem
		span, rest, _ := strings.Cut(lines.Text(), " ")
		at := strings.Index(rest, dir+"/")
		if at < 0 || !strings.HasSuffix(rest, suffix) || filepath.Dir(rest[at:]) != dir {
			continue
		}
		from, to, _ := strings.Cut(span, "-")
		begin, err1 := strconv.ParseUint(from, 16, 64)
		end, err2 := strconv.ParseUint(to, 16, 64)
		if err1 != nil || err2 != nil || end <= begin {
			continue
		}
		_, _, errno := unix.Syscall(unix.SYS_MADVISE, uintptr(begin), uintptr(end-begin), unix.MADV_RANDOM)
		if errno != 0 && errno != unix.ENOMEM { // the mapping has gone
			return fmt.Errorf("advise on %s: %w", rest[at:], errno)
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("find mapped files: %w", err)
	}
	return nil
}

// OwnSync says whether a sync through another descriptor of a file covers what was written through
// its mappings. On Linux it does.
const OwnSync = true

// syncData makes the content of a file durable, and the part of its inode that is needed to read
// it.
func syncData(f *os.File) error {
	for {
		if err := unix.Fdatasync(int(f.Fd())); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
