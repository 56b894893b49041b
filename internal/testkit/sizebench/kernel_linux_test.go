package sizebench

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/e2e"
)

// procField returns a number from a file in the /proc directory of a node's process.
func procField(b *testing.B, n *e2e.Node, file, field string) (value float64) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.Pid(), file))
	check(b, err)
	_, rest, _ := strings.Cut(string(text), "\n"+field+":")
	_, err = fmt.Sscan(rest, &value)
	check(b, err)
	return value
}

// awaitQuietDisk waits for a period in which the nodes read and write almost nothing.
func awaitQuietDisk(b *testing.B, nodes []*e2e.Node) {
	transferred := func() (sum float64) {
		for _, n := range nodes {
			sum += procField(b, n, "io", "read_bytes") + procField(b, n, "io", "write_bytes")
		}
		return sum
	}
	e2e.Eventually(b, hangTimeout, "the disk is quiet", func() error {
		before := transferred()
		time.Sleep(period(b))
		if bytes := transferred() - before; bytes > 1<<20 {
			return fmt.Errorf("the nodes have read and written %.0f bytes", bytes)
		}
		return nil
	})
}

// visitFiles opens each file at or below root that is not empty. It skips the files that a node deletes in the meantime.
func visitFiles(root string, visit func(fd, size int) error) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || info.Size() == 0 {
			return err
		}
		return visit(int(f.Fd()), int(info.Size()))
	})
}

// evict removes the files of stopped nodes from the page cache.
func evict(b *testing.B, nodes ...*e2e.Node) {
	for _, n := range nodes {
		check(b, visitFiles(n.Dir, func(fd, _ int) error {
			return errors.Join(unix.Fdatasync(fd), unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED))
		}))
	}
}

// pinCachedPages keeps the kernel from reclaiming the pages below root that are cached now, until the benchmark ends.
func pinCachedPages(b *testing.B, root string) {
	err := visitFiles(root, func(fd, size int) error {
		data, err := unix.Mmap(fd, 0, size, unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		b.Cleanup(func() { check(b, unix.Munmap(data)) })
		check(b, unix.Madvise(data, unix.MADV_RANDOM)) // Read-ahead would cache pages that the node has not read.
		page := os.Getpagesize()
		cached := make([]byte, (size+page-1)/page)
		if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&data[0])), uintptr(size), uintptr(unsafe.Pointer(&cached[0]))); errno != 0 {
			return errno
		}
		for i := 0; i < len(cached) && err == nil; i++ {
			if cached[i]&1 != 0 {
				err = unix.Mlock(data[i*page:][:1])
			}
		}
		return err
	})
	if err != nil {
		report("warning: the figures may be too high, because the cached pages of %s could not be locked: %v", root, err)
	}
}

// quotaPeriodMicros is shorter than the kernel's default, so that a node resembles a slow machine rather than one that pauses.
const quotaPeriodMicros = 20_000

// limitCPU moves a running node into a new cgroup with a percentage of one core. When the benchmark ends, the node is
// killed and the cgroup is removed.
func limitCPU(b *testing.B, n *e2e.Node, percent int) {
	quota, length := strconv.Itoa(quotaPeriodMicros*percent/100), strconv.Itoa(quotaPeriodMicros)
	parent, limits := "/sys/fs/cgroup", [][2]string{{"cpu.max", quota + " " + length}}
	if _, err := os.Stat(parent + "/cpu/cpu.cfs_quota_us"); err == nil { // cgroup v1
		parent, limits = parent+"/cpu", [][2]string{{"cpu.cfs_period_us", length}, {"cpu.cfs_quota_us", quota}}
	}
	dir, err := os.MkdirTemp(parent, "cartwheel-bench-")
	if err != nil {
		b.Skipf("needs permission to create a cgroup: %v", err)
	}
	b.Cleanup(func() {
		n.Kill()
		e2e.Eventually(b, e2e.ShortTimeout, "the cgroup is removed", func() error { return os.Remove(dir) })
	})
	if _, err := os.Stat(filepath.Join(dir, limits[0][0])); err != nil {
		b.Skipf("needs the cpu controller below %s: %v", parent, err)
	}
	for _, file := range append(limits, [2]string{"cgroup.procs", strconv.Itoa(n.Pid())}) {
		e2e.WriteFile(b, filepath.Join(dir, file[0]), file[1])
	}
}
