package disks

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
)

// The tests in this file check the test disk itself, without a node.

const (
	sectorSize  = 4096
	fileSectors = 256
)

var fileContents = bytes.Repeat([]byte("a"), fileSectors*sectorSize)

// newDiskWithFile returns a disk with one durable file that is not in the page cache.
func newDiskWithFile(t testing.TB, cfg testdisk.Config) (*testdisk.Disk, string) {
	disk := testdisk.New(t, cfg)
	path := filepath.Join(disk.Dir, "file")
	must(t, os.WriteFile(path, fileContents, 0o600))

	disk.Evict(t)
	disk.ResetCounts(t)
	return disk, path
}

// transfer reads a sector, or overwrites it with zeros. It bypasses the page cache.
func transfer(call func(*os.File, []byte, int64) (int, error), path string, sector int64) error {
	file, err := os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	aligned, err := unix.Mmap(-1, 0, sectorSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_SHARED)
	if err != nil {
		return err
	}
	_, err = call(file, aligned, sector*sectorSize)
	return errors.Join(err, unix.Munmap(aligned))
}

func readSector(path string, sector int64) error { return transfer((*os.File).ReadAt, path, sector) }
func zeroSector(path string, sector int64) error { return transfer((*os.File).WriteAt, path, sector) }

func expectIOError(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, unix.EIO) {
		t.Fatalf("got %v, want an I/O error", err)
	}
}

func awaitReadsInFlight(t *testing.T, disk *testdisk.Disk, want int64) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, "the reads reach the disk", func() error {
		if counts := disk.Counts(t); counts.ReadsInFlight < want {
			return fmt.Errorf("the counts are %+v", counts)
		}
		return nil
	})
}

func TestDiskFails(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		disk, path := newDiskWithFile(t, cfg)

		disk.FailReads(t)
		expectIOError(t, readSector(path, 0))
		must(t, zeroSector(path, 0))
		disk.Resume(t)
		must(t, readSector(path, 0))

		disk.Fail(t)
		expectIOError(t, readSector(path, 0))
		expectIOError(t, zeroSector(path, 0))
		disk.Remount(t)
		must(t, readSector(path, 0))
	})
}

func TestDiskDelaysItsErrors(t *testing.T) {
	t.Parallel()
	disk, path := newDiskWithFile(t, testdisk.Config{ErrorLatency: errorLatency})
	disk.FailReads(t)

	start := time.Now()
	expectIOError(t, readSector(path, 0))
	if took := time.Since(start); took < errorLatency { // A slow machine cannot fail a lower bound.
		t.Errorf("the error took only %v", took)
	}
}

func TestDiskKeepsBadSectorUntilOverwritten(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		disk, path := newDiskWithFile(t, cfg)
		disk.BreakSectors(t, path, 7*sectorSize, sectorSize)
		disk.Remount(t)

		must(t, readSector(path, 6))
		expectIOError(t, readSector(path, 7))
		must(t, readSector(path, 8))

		must(t, zeroSector(path, 7))
		must(t, readSector(path, 7))
	})
}

func TestDiskCountsPausedReads(t *testing.T) {
	const readers = 32
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		disk, path := newDiskWithFile(t, cfg)
		disk.Pause(t)

		// The kernel could merge the reads of adjacent sectors.
		var reads errgroup.Group
		for i := range int64(readers) {
			reads.Go(func() error { return readSector(path, 2*i) })
		}
		awaitReadsInFlight(t, disk, readers)
		disk.Resume(t)
		must(t, reads.Wait())

		counts := disk.Counts(t)
		if counts.Reads < readers || counts.MaxReadsInFlight < readers || counts.ReadsInFlight >= readers {
			t.Errorf("after %d concurrent reads, the counts are %+v", readers, counts)
		}
	})
}

func TestDiskEvictsMappedFile(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		disk, path := newDiskWithFile(t, cfg)
		file, err := os.Open(path)
		must(t, err)
		defer file.Close()
		mapped, err := unix.Mmap(int(file.Fd()), 0, len(fileContents), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
		must(t, err)
		defer func() { must(t, unix.Munmap(mapped)) }()

		// The kernel may skip pages that it has only just read.
		e2e.Eventually(t, e2e.ShortTimeout, "the whole file is evicted", func() error {
			disk.Evict(t, os.Getpid())
			disk.ResetCounts(t)

			if !bytes.Equal(mapped, fileContents) {
				t.Fatal("the file has changed")
			}
			if counts := disk.Counts(t); counts.ReadBytes < int64(len(fileContents)) {
				return fmt.Errorf("a part of the file has stayed in memory: %+v", counts)
			}
			return nil
		})
	})
}

func TestDiskLosesUnflushedWrites(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, cfg testdisk.Config) {
		cfg.WriteCache = true
		disk, path := newDiskWithFile(t, cfg)

		// The file system may flush the cache by itself just before the power cut.
		e2e.Eventually(t, e2e.ShortTimeout, "a power cut loses some sectors", func() error {
			must(t, os.WriteFile(path, fileContents, 0o600))
			disk.Remount(t)
			for sector := range int64(fileSectors / 2) {
				must(t, zeroSector(path, sector))
			}
			disk.CutPower(t)
			disk.Remount(t)

			contents, err := os.ReadFile(path)
			must(t, err)
			if !bytes.HasSuffix(contents, fileContents[len(fileContents)/2:]) {
				t.Fatal("flushed sectors were lost")
			}
			if kept := bytes.Count(contents, []byte{0}) / sectorSize; kept == 0 || kept == fileSectors/2 {
				return fmt.Errorf("%d of %d writes were kept", kept, fileSectors/2)
			}
			return nil
		})
	})
}

// The test runs itself in a child process, which is killed while it waits for its paused disk.
func TestKilledTestLeavesNoDisk(t *testing.T) {
	if os.Getenv(victimEnv) != "" {
		disk, path := newDiskWithFile(t, testdisk.Config{})
		disk.Pause(t)

		var read errgroup.Group
		read.Go(func() error { return readSector(path, 0) })
		awaitReadsInFlight(t, disk, 1)

		var stat unix.Stat_t
		must(t, unix.Stat(disk.Dir, &stat))
		device := uint64(stat.Dev)
		fmt.Printf("/sys/dev/block/%d:%d/diskseq\n", unix.Major(device), unix.Minor(device))
		t.Fatalf("the paused read has returned %v", read.Wait())
	}

	// This test is not parallel, because the child would keep the other tests' disks mounted.
	testdisk.New(t, testdisk.Config{}) // skips the test if the child could not get a disk

	victim := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	victim.Env = []string{victimEnv + "=1", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir()}
	output, err := victim.StdoutPipe()
	must(t, err)
	must(t, victim.Start())

	// A loop device gets a new sequence number when it is detached, which a mount would prevent.
	var sequenceFile string
	_, err = fmt.Fscanln(output, &sequenceFile)
	must(t, err)
	attached, err := os.ReadFile(sequenceFile)
	must(t, err)

	must(t, victim.Process.Kill())
	e2e.Eventually(t, e2e.ShortTimeout, "the loop device is detached", func() error {
		current, err := os.ReadFile(sequenceFile)
		if bytes.Equal(current, attached) {
			return fmt.Errorf("%s is unchanged", sequenceFile)
		}
		return err
	})
	_ = victim.Wait() // The error is the signal.
}

// BenchmarkDisk shows how closely the standard disk keeps its latency and its IOPS.
func BenchmarkDisk(b *testing.B) {
	for _, readers := range []int{1, 32} {
		b.Run(fmt.Sprintf("readers=%d", readers), func(b *testing.B) {
			disk, path := newDiskWithFile(b, testdisk.Config{})
			disk.SetSpeed(b, testdisk.Standard)
			var reads errgroup.Group
			reads.SetLimit(readers)

			start := time.Now()
			for i := int64(0); b.Loop(); i++ {
				reads.Go(func() error { return readSector(path, 2*i%fileSectors) })
			}
			must(b, reads.Wait())
			b.ReportMetric(float64(disk.Counts(b).Reads)/time.Since(start).Seconds(), "reads/s")
		})
	}
}
