package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"
	"golang.org/x/sys/unix"

	"cartwheel/internal/base/dirsync"
)

// Format is the version of the directory's layout that this program writes. It cannot read a higher
// one.
const Format = 1

const (
	identityFile = "cartwheel.json"
	lockFile     = "LOCK"
	tempPrefix   = ".tmp-"
)

var (
	// ErrClosed is returned by Save and Load after Close.
	ErrClosed = errors.New("datadir: the directory is closed")
	// ErrDamaged is returned by Load for a document that is not as it was saved.
	ErrDamaged = errors.New("datadir: a metadata file is corrupt")
)

// identity is the content of cartwheel.json.
type identity struct {
	Format int    `json:"format"`
	Node   string `json:"node"`
}

// Dir is an open data directory. It is safe for concurrent use and ends with Close.
type Dir struct {
	path   string
	node   string
	lock   *os.File // holds the flock; closing it releases the directory
	closed atomic.Bool

	ballast        sync.Mutex // held while the size of the ballast file changes
	ballastChecked bool       // this process has checked the ballast file for holes; guarded by ballast
}

// Open locks the data directory at path for this process. It creates the directory and the node's
// identity if there is none. The returned error is a sentence for the operator.
func Open(path string) (*Dir, error) {
	given := path
	path, err := filepath.Abs(given)
	if err != nil {
		return nil, fmt.Errorf("find data directory %s: %w", given, err)
	}
	if err := create(path); err != nil {
		return nil, err
	}
	if err := syncDir(path); dirsync.Unsupported(err) { // Other errors, such as a full disk, may be temporary.
		return nil, err
	}
	d := &Dir{path: path}
	if err := d.withBallast(0, func() (err error) { d.lock, err = acquire(path); return err }); err != nil {
		return nil, err
	}
	if err := d.withBallast(0, d.prepare); err != nil {
		d.lock.Close()
		return nil, err
	}
	return d, nil
}

// create makes the directory and its missing parents, durably.
func create(path string) error {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		return fmt.Errorf("data directory %s is not a directory", path)
	}
	if err == nil {
		return nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("data directory %s cannot be used: %w", path, err)
	}
	if target, err := os.Readlink(path); err == nil {
		return fmt.Errorf("data directory %s is a symbolic link to %s, which does not exist; mount the volume or create that directory", path, target)
	}
	parent := filepath.Dir(path)
	if parent != path {
		if err := create(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("data directory %s cannot be created: %w", path, err)
	}
	// The entry of a directory is in its parent.
	return syncDir(parent)
}

// acquire locks the directory. The lock belongs to the open file, so the kernel releases it however
// the process ends. The process id in the file is only for the text of a refusal.
func acquire(path string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(path, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, notWritable(path, err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		owner := make([]byte, 32)
		n, _ := f.ReadAt(owner, 0) // the id may be missing: the text works without it
		f.Close()
		by := "another process"
		if pid := strings.TrimSpace(string(owner[:n])); pid != "" {
			by = "process " + pid
		}
		return nil, fmt.Errorf("data directory %s is in use by %s", path, by)
	}
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		_, err = f.WriteAt(fmt.Appendln(nil, os.Getpid()), 0)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("lock data directory %s: %w", path, err)
	}
	return f, nil
}

// prepare removes temporary files of a crashed process, and reads or makes the identity.
func (d *Dir) prepare() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return fmt.Errorf("read data directory %s: %w", d.path, err)
	}
	foreign := ""
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasPrefix(name, tempPrefix):
			if err := os.Remove(filepath.Join(d.path, name)); err != nil {
				return notWritable(d.path, err)
			}
		case name != lockFile && !ofVolume(name):
			foreign = name
		}
	}
	data, sound, err := read(filepath.Join(d.path, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		if foreign != "" {
			return fmt.Errorf("data directory %s contains files (such as %s) but no %s; use an empty directory, or restore that file",
				d.path, foreign, identityFile)
		}
		return d.initialize()
	}
	if err != nil {
		return fmt.Errorf("read the node identity in data directory %s: %w", d.path, err)
	}
	if err := d.checkWritable(); err != nil {
		return err
	}
	return d.useIdentity(data, sound)
}

// ofVolume reports whether a file comes from the volume, its snapshots or a desktop, and not from a
// program that uses the directory: lost+found, .snapshots, .gitkeep, .DS_Store, @eaDir, #recycle.
// Documents begin with a letter or digit.
func ofVolume(name string) bool {
	first, _ := utf8.DecodeRuneInString(name)
	return name == "lost+found" || !unicode.IsLetter(first) && !unicode.IsDigit(first)
}

// initialize gives the directory a new identity.
func (d *Dir) initialize() error {
	node, err := uuid.NewRandom()
	if err != nil {
		return fmt.Errorf("create the node identity in data directory %s: %w", d.path, err)
	}
	data, err := json.Marshal(identity{Format: Format, Node: node.String()})
	if err != nil {
		return fmt.Errorf("create the node identity in data directory %s: %w", d.path, err)
	}
	d.node = node.String()
	return d.write(identityFile, append(data, '\n'))
}

// useIdentity checks the identity that the directory has, and uses it.
func (d *Dir) useIdentity(data []byte, sound bool) error {
	var id identity
	if err := json.Unmarshal(data, &id); err != nil || id.Format < 1 {
		return fmt.Errorf("data directory %s: %s is corrupt; restore it from a backup", d.path, identityFile)
	}
	if id.Format > Format {
		return fmt.Errorf("data directory %s has format %d, which a newer Cartwheel wrote; this binary supports formats up to %d",
			d.path, id.Format, Format)
	}
	node, err := uuid.Parse(id.Node)
	if err != nil || !sound {
		return fmt.Errorf("data directory %s: %s is corrupt; restore it from a backup", d.path, identityFile)
	}
	d.node = node.String()
	return nil
}

// checkWritable makes a file and removes it, so that a directory that is not writable is noticed at
// the start and not at the first save.
func (d *Dir) checkWritable() error {
	f, err := os.CreateTemp(d.path, tempPrefix+"probe-*")
	if err != nil {
		return notWritable(d.path, err)
	}
	f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return notWritable(d.path, err)
	}
	return nil
}

// Path returns the directory's absolute path.
func (d *Dir) Path() string { return d.path }

// CheckPath returns an error if the path no longer leads to the open directory, for example because a disk was mounted over it.
func (d *Dir) CheckPath() error {
	held, err := d.lock.Stat()
	if err != nil {
		return fmt.Errorf("check data directory %s: %w", d.path, err)
	}
	found, err := os.Stat(filepath.Join(d.path, lockFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(held, found) {
		return fmt.Errorf("data directory %s was mounted, moved or deleted while the node was running; start the node again", d.path)
	}
	return err
}

// Node returns the node's UUID in its canonical text form.
func (d *Dir) Node() string { return d.node }

// Close releases the directory for other processes. It may be called twice.
func (d *Dir) Close() error {
	if d.closed.Swap(true) {
		return nil
	}
	return d.lock.Close()
}

func notWritable(path string, err error) error {
	return fmt.Errorf("data directory %s is not writable: %w", path, err)
}
