package testdisk

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// readAhead is the usual 128 KiB, in units of 512 bytes. Its default depends on the kernel.
	readAhead = 256

	busyTimeout = time.Minute
)

// mkfsOptions make a block as large as a sector, and avoid writing large ranges of zeros.
var mkfsOptions = map[FileSystem][]string{
	Ext4: {"-q", "-F", "-b", "4096", "-E", "lazy_itable_init=1,lazy_journal_init=1"},
	XFS:  {"-q", "-s", "size=4096"},
}

// mountOptions keep a new file system from writing in the background.
var mountOptions = map[FileSystem]string{Ext4: "noinit_itable"}

// device is a loop device with its server and its mount.
type device struct {
	*serverProcess
	loop       *os.File
	dir        string
	fileSystem FileSystem
	isMounted  bool
}

func openDevice(dir string, cfg Config) (*device, error) {
	if errNotIsolated != nil {
		return nil, errNotIsolated
	}

	d := &device{dir: dir, fileSystem: cfg.FileSystem}
	if err := d.setUp(cfg); err != nil {
		return nil, errors.Join(err, d.close())
	}
	return d, nil
}

func (d *device) setUp(cfg Config) error {
	image, err := os.Create(filepath.Join(d.dir, "image"))
	if err != nil {
		return err
	}
	defer image.Close()

	if err := format(image, cfg); err != nil {
		return err
	}
	if err := d.attach(image); err != nil {
		return err
	}
	if err := os.Remove(image.Name()); err != nil {
		return err
	}

	if err := unix.IoctlSetInt(int(d.loop.Fd()), unix.BLKRASET, readAhead); err != nil {
		return fmt.Errorf("set the read-ahead: %w", err)
	}
	if _, err := d.send(command{EnableWriteCache: cfg.WriteCache, ErrorLatency: cfg.ErrorLatency}); err != nil {
		return err
	}
	return d.mount()
}

func format(image *os.File, cfg Config) error {
	if err := image.Truncate(cfg.Size); err != nil {
		return err
	}

	mkfs := exec.Command("mkfs."+string(cfg.FileSystem), mkfsOptions[cfg.FileSystem]...)
	mkfs.Args = append(mkfs.Args, image.Name())
	output, err := mkfs.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}
	if err != nil {
		return fmt.Errorf("run %s: %w: %s", mkfs, err, output)
	}
	return nil
}

// attach mounts the server's file over the image, just long enough to give it to a loop device.
func (d *device) attach(image *os.File) (err error) {
	fuse, err := openUnpolled("/dev/fuse", 0)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}

	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=%d,group_id=%d,allow_other,max_read=%d",
		fuse.Fd(), unix.S_IFREG, os.Getuid(), os.Getgid(), maxOperationSize)
	if err := unix.Mount("testdisk", image.Name(), "fuse", 0, options); err != nil {
		return errors.Join(fmt.Errorf("%w: mount a FUSE file: %w", errUnavailable, err), fuse.Close())
	}
	defer func() { err = errors.Join(err, unix.Unmount(image.Name(), unix.MNT_DETACH)) }()

	// Only the server may keep the connection open, so that its death releases all who wait for it.
	d.serverProcess, err = startServer(fuse, image)
	if err := errors.Join(err, fuse.Close()); err != nil {
		return err
	}

	served, err := openUnpolled(image.Name(), unix.O_DIRECT)
	if err != nil {
		return err
	}
	defer served.Close()

	// The kernel takes the file to be empty until it has asked for the size.
	if _, err := served.Stat(); err != nil {
		return err
	}

	// Another process may take a free loop device first.
	return retryWhileBusy(func() error { return d.claimLoop(served) })
}

func (d *device) claimLoop(backing *os.File) error {
	control, err := openUnpolled("/dev/loop-control", 0)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}
	defer control.Close()

	number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
	if err != nil {
		return fmt.Errorf("find a free loop device: %w", err)
	}
	loop, err := openUnpolled(fmt.Sprintf("/dev/loop%d", number), 0)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnavailable, err)
	}

	// Without direct I/O, a loop device performs one operation at a time.
	config := unix.LoopConfig{Fd: uint32(backing.Fd()), Size: sectorSize}
	config.Info.Flags = unix.LO_FLAGS_DIRECT_IO | unix.LO_FLAGS_AUTOCLEAR
	if err := unix.IoctlLoopConfigure(int(loop.Fd()), &config); err != nil {
		return errors.Join(fmt.Errorf("configure %s: %w", loop.Name(), err), loop.Close())
	}

	d.loop = loop
	return nil
}

func (d *device) mount() error {
	// The device has a page cache of its own, in which ext4 keeps its metadata.
	if err := unix.IoctlSetInt(int(d.loop.Fd()), unix.BLKFLSBUF, 0); err != nil {
		return fmt.Errorf("empty the cache of %s: %w", d.loop.Name(), err)
	}

	err := unix.Mount(d.loop.Name(), d.dir, string(d.fileSystem), unix.MS_NOATIME, mountOptions[d.fileSystem])
	if errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("%w: the kernel does not support %s", errUnavailable, d.fileSystem)
	}
	if err != nil {
		return fmt.Errorf("mount %s: %w", d.dir, err)
	}

	d.isMounted = true
	return nil
}

func (d *device) unmount() error {
	// A child process holds copies of the test's open files between its fork and its exec.
	if err := retryWhileBusy(func() error { return unix.Unmount(d.dir, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", d.dir, err)
	}

	d.isMounted = false
	return nil
}

func (d *device) setFrozen(isFrozen bool) error {
	const freeze, thaw = 0xc0045877, 0xc0045878 // FIFREEZE and FITHAW
	if !d.isMounted {
		return errors.New("the disk is not mounted") // The request would reach the machine's file system.
	}

	request := uint(thaw)
	if isFrozen {
		request = freeze
	}
	return withFile(d.dir, func(fd int) error { return unix.IoctlSetInt(fd, request, 0) })
}

// close releases as much as setUp has acquired.
func (d *device) close() (err error) {
	if d.isMounted {
		err = d.unmount()
	}
	if d.loop != nil {
		err = errors.Join(err, d.loop.Close())
	}
	if d.serverProcess != nil {
		d.stop()
	}
	return err
}

// openUnpolled opens a file for reading and writing, and keeps the file out of Go's poller.
func openUnpolled(path string, flags int) (*os.File, error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC|flags, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return os.NewFile(uintptr(fd), path), nil
}

func retryWhileBusy(try func() error) error {
	deadline := time.Now().Add(busyTimeout)
	for {
		err := try()
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(10 * time.Millisecond) // The kernel has no event for this condition.
	}
}
