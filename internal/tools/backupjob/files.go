package backupjob

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"cartwheel/internal/data/backup/archive"
)

const (
	manifestFile   = "manifest.cwb"
	unfinishedFile = "unfinished.cwb"
	partSuffix     = ".part" // of a file while it is written
)

func partitionFile(dir string, p int) string { return filepath.Join(dir, fmt.Sprintf("%05d.cwb", p)) }

// IsBackupDir reports whether a directory holds a finished backup. It does not verify the backup.
func IsBackupDir(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, manifestFile))
	return err == nil
}

// readFile opens an archive. Errors name the file.
func readFile(path string, read func(*archive.Reader) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r, err := archive.NewReader(f)
	if err == nil {
		err = read(r)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// contents is what a whole file has.
type contents struct {
	archive.Header
	objects, bytes int64
	checksum       uint32
}

// verify reads a file to its end.
func verify(path string) (c contents, err error) {
	err = readFile(path, func(r *archive.Reader) error {
		err := r.Blocks(func(b archive.Block) error {
			c.objects += int64(b.Count)
			c.bytes += int64(len(b.Packed))
			return nil
		})
		c.Header, c.checksum = r.Header, r.Checksum()
		return err
	})
	return c, err
}

// writeFile makes a file that has its name only once it is whole and on the disk.
func writeFile(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path+partSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}

func writeHeader(path string, h archive.Header) error {
	return writeFile(path, func(f io.Writer) error {
		w, err := archive.NewWriter(f, h)
		if err != nil {
			return err
		}
		return w.Close()
	})
}

// discard removes an unfinished backup that has the files of all partitions.
func discard(dir string, partitions int) error {
	for p := range partitions {
		if err := os.Remove(partitionFile(dir, p)); err != nil {
			return err
		}
	}
	return os.Remove(filepath.Join(dir, unfinishedFile))
}

// linkFile gives a file a second name, or copies it where that is not possible.
func linkFile(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return writeFile(to, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}
