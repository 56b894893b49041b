package sizebench

import (
	"fmt"
	"os"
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

// evict removes the files of stopped nodes from the page cache.
func evict(b *testing.B, nodes ...*e2e.Node) {
	for _, n := range nodes {
		check(b, Evict(n.Dir))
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
	parent := "/sys/fs/cgroup"
	if _, err := os.Stat(parent + "/cpu/cpu.cfs_quota_us"); err == nil { // cgroup v1
		parent += "/cpu"
	}
	dir, err := os.MkdirTemp(parent, "cartwheel-bench-")
	if err != nil {
		b.Skipf("needs permission to create a cgroup: %v", err)
	}
	b.Cleanup(func() {
		n.Kill()
		e2e.Eventually(b, e2e.ShortTimeout, "the cgroup is removed", func() error { return os.Remove(dir) })
	})
	if err := SetCgroup(dir, "cpu.max="+quota+" "+length, "cpu.cfs_period_us="+length, "cpu.cfs_quota_us="+quota); err != nil {
		b.Skipf("needs the cpu controller below %s: %v", parent, err)
	}
	check(b, SetCgroup(dir, "cgroup.procs="+strconv.Itoa(n.Pid())))
}
