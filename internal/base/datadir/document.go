package datadir

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"

	"cartwheel/internal/base/dirsync"

	"golang.org/x/sys/unix"
)

// maxNameBytes bounds a document's name. It is well below the limits of file systems.
const maxNameBytes = 64

// sumAttribute is a file attribute with the CRC-32C of the saved document. One flipped bit in a
// ring document would give partitions other owners, and one in a property would spread to all
// nodes. The checksum is not part of the content, since other programs read and write these files,
// too. So such files have none, nor have logs and copied files.
const sumAttribute = "user.cartwheel.crc32c"

func checksum(data []byte) []byte {
	return binary.BigEndian.AppendUint32(nil, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
}

// read returns the content of a file. sound is false if it differs from what was saved; without a
// checksum it is true.
func read(path string) (data []byte, sound bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer f.Close()
	if data, err = io.ReadAll(f); err != nil {
		return nil, false, err
	}
	sum := make([]byte, crc32.Size)
	n, err := unix.Fgetxattr(int(f.Fd()), sumAttribute, sum)
	return data, err != nil || bytes.Equal(sum[:n], checksum(data)), nil
}

// Save stores data as the document name, atomically and durably. It blocks for two syncs. A name
// has 1 to 64 characters of a-z, 0-9, '.', '_' and '-', and begins with a letter or digit. It is
// neither cartwheel.json, ballast nor a sub-directory. After an error the old content is still there, or the
// new content is there but might not survive a power cut.
func (d *Dir) Save(name string, data []byte) error {
	if err := d.check(name); err != nil {
		return err
	}
	return d.withBallast(len(data), func() error { return d.write(name, data) })
}

// Append adds data to the end of the document name, durably, and makes the document if there is
// none. It blocks for one sync, or two. It is not atomic: after an error or a power cut any part of
// data may be there. It must not run beside a Save of the same document. Data can be appended only
// to a document that was never saved, or last saved empty: any other has a checksum, which would no
// longer match.
func (d *Dir) Append(name string, data []byte) error {
	if err := d.check(name); err != nil {
		return err
	}
	var f *os.File
	err := d.withBallast(len(data), func() (err error) {
		f, err = os.OpenFile(filepath.Join(d.path, name), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		return err
	})
	if err != nil {
		return fmt.Errorf("append to metadata file %s: %w", name, err)
	}
	info, err := f.Stat()
	if err == nil {
		err = d.withBallast(len(data), func() error {
			n, err := f.Write(data)
			data = data[n:] // a second attempt must not repeat what was written
			return err
		})
	}
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("append to metadata file %s: %w", name, err)
	}
	if info.Size() == 0 { // the file may be new, and its directory entry not durable
		return syncDir(d.path)
	}
	return nil
}

// Load returns the document name; the slice is the caller's. The error is fs.ErrNotExist if the
// document was never saved, and ErrDamaged if it is not what was saved.
func (d *Dir) Load(name string) ([]byte, error) {
	if err := d.check(name); err != nil {
		return nil, err
	}
	data, sound, err := read(filepath.Join(d.path, name))
	if err != nil {
		return nil, fmt.Errorf("load metadata file: %w", err)
	}
	if !sound {
		return nil, fmt.Errorf("%w: %s does not match its checksum; check the disk, then move the file out of the data directory "+
			"(docs/reference/data-directory.md describes the effect for each file)", ErrDamaged, filepath.Join(d.path, name))
	}
	return data, nil
}

func (d *Dir) check(name string) error {
	if d.closed.Load() {
		return ErrClosed
	}
	if !validName(name) {
		return fmt.Errorf("datadir: %q is not a valid name for a metadata file", name)
	}
	return nil
}

// validName accepts only names that need no escaping anywhere, cannot leave the directory and
// cannot collide with its own files: LOCK has capitals, and temporary files begin with a dot.
func validName(name string) bool {
	const chars = "abcdefghijklmnopqrstuvwxyz0123456789._-"
	return name != "" && len(name) <= maxNameBytes && name != identityFile && name != ballastFile &&
		!strings.ContainsRune("._-", rune(name[0])) &&
		!strings.ContainsFunc(name, func(r rune) bool { return !strings.ContainsRune(chars, r) })
}

// write replaces the file name. It syncs the data before the rename: otherwise a power cut could
// leave the new name with old or no content. It syncs the directory after it: otherwise the rename
// itself could be lost.
func (d *Dir) write(name string, data []byte) error {
	f, err := os.CreateTemp(d.path, tempPrefix+name+"-*")
	if err != nil {
		return fmt.Errorf("save metadata file %s: %w", name, err)
	}
	if len(data) > 0 { // an empty document may become a log, which has no checksum
		_ = unix.Fsetxattr(int(f.Fd()), sumAttribute, checksum(data), 0) // some file systems have no attributes
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err == nil {
		err = os.Rename(f.Name(), filepath.Join(d.path, name))
	}
	if err != nil {
		os.Remove(f.Name()) // if this fails, the next Open removes the file
		return fmt.Errorf("save metadata file %s: %w", name, err)
	}
	return syncDir(d.path)
}

// syncDir makes the entries of a directory durable.
func syncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync directory: %w", err)
	}
	err = f.Sync()
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if dirsync.Unsupported(err) {
		return fmt.Errorf("the file system of %s cannot sync directories (%w), so a crash could lose acknowledged writes; "+
			"put the data directory on a local file system, such as ext4 or XFS", path, err)
	}
	if err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}
