package backupjob

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/data/backup/archive"
)

const (
	manifestFile   = "manifest.cwb"
	unfinishedFile = "unfinished.cwb"
	partSuffix     = ".part" // appended to a file's name while it is being written
)

func partitionFile(dir string, p int) string { return fileIn(dir, fmt.Sprintf("%05d.cwb", p)) }

// fileIn returns the path of a file in dir. filepath.Join would remove "link/..", and so name a file in another directory.
func fileIn(dir, name string) string { return strings.TrimSuffix(dir, "/") + "/" + name }

// IsBackupDir reports whether a directory holds a finished backup. It does not verify the backup.
func IsBackupDir(dir string) bool {
	_, err := os.Stat(fileIn(dir, manifestFile))
	return err == nil
}

// createBackupDir durably creates dir unless it exists. It does not create the parent directories,
// because a missing parent may be a disk that is not mounted.
func createBackupDir(dir string) error {
	err := os.Mkdir(dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}

	err = fsync.Path(dir + "/..")
	if fsync.Unsupported(err) || errors.Is(err, fs.ErrPermission) { // The parent may be write-only.
		return nil
	}
	return err
}

// readArchive opens the archive at path and passes it to read. Its errors include the path.
func readArchive(path string, read func(*archive.Reader) error) error {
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

// archiveSummary describes an archive that has been read to its end.
type archiveSummary struct {
	archive.Header
	objects, bytes int64
	checksum       uint32
}

// verifyArchive reads an archive to its end, and returns an error if it is corrupt or truncated.
func verifyArchive(path string) (c archiveSummary, err error) {
	err = readArchive(path, func(r *archive.Reader) error {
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

// writeFileAtomic writes and syncs a temporary file, and then renames it to path. The caller must
// sync the directory.
func writeFileAtomic(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path+partSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = fsync.File(f)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return os.Rename(f.Name(), path)
}

// writeHeaderFile atomically writes an archive that has only a header, such as the manifest.
func writeHeaderFile(path string, h archive.Header) error {
	return writeFileAtomic(path, func(f io.Writer) error {
		w, err := archive.NewWriter(f, h)
		if err != nil {
			return err
		}
		return w.Close()
	})
}

// removeUnfinishedBackup deletes the partition files and the marker of an unfinished backup. It
// fails if the file of any partition is missing.
func removeUnfinishedBackup(dir string, partitions int) error {
	for p := range partitions {
		if err := os.Remove(partitionFile(dir, p)); err != nil {
			return err
		}
	}
	return os.Remove(fileIn(dir, unfinishedFile))
}

// linkOrCopy creates a hard link to a file, or a copy if linking fails.
func linkOrCopy(from, to string) error {
	from, err := filepath.EvalSymlinks(from) // A link to a relative symbolic link would lead elsewhere.
	if err != nil {
		return err
	}
	if os.Link(from, to) == nil {
		return nil
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return writeFileAtomic(to, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}
