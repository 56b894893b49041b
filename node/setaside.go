package node

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/vclock"
)

// asideDir has the values that sifting took out of the store, as backups that "cartwheel restore" reads.
const asideDir = "set-aside"

// aside is the file to which this process adds. It belongs to the goroutine that sifts.
type aside struct {
	n       *Node
	path    string // "" before the first values, and after an error
	end     int64  // where the next bytes go: over the end mark
	pending bytes.Buffer
	archive *archive.Writer
}

// add returns when the values are on the disk. The file is a whole archive after each call.
func (a *aside) add(items []cluster.Item) (err error) {
	if _, gone := os.Stat(a.path); gone != nil {
		err = a.begin()
	}
	if err == nil {
		err = a.write(items)
	}
	if err != nil {
		a.path = ""
	}
	return err
}

func (a *aside) begin() (err error) {
	dir, now := filepath.Join(a.n.dir.Path(), asideDir), time.Now().UTC()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, now.Format("2006-01-02-150405")+"-*.cwb")
	if err != nil {
		return err
	}
	if err := errors.Join(file.Close(), syncDir(dir), syncDir(a.n.dir.Path())); err != nil {
		return err
	}
	a.path, a.end = file.Name(), 0
	a.pending.Reset()
	a.n.log.Warn("quarantining values that no other replica has; they were most likely deleted and their tombstones reaped", "file", a.path)
	a.archive, err = archive.NewWriter(&a.pending, archive.Header{Cluster: a.n.cluster().Ring.Realm(), Time: now})
	return err
}

func (a *aside) write(items []cluster.Item) error {
	for _, item := range items {
		if err := a.archive.Add(item.Name, unrelated(item.Object)); err != nil {
			return err
		}
	}
	mark, err := a.archive.Flush()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(a.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(append(a.pending.Bytes(), mark...), a.end)
	a.end += int64(a.pending.Len())
	a.pending = bytes.Buffer{}
	return errors.Join(err, file.Sync(), file.Close())
}

// unrelated returns the values under the dots of a new actor. The clock of their record also covers the siblings that stay in
// the store, so a restore would take those for replaced.
func unrelated(o vclock.Object) vclock.Object {
	values, dot := slices.Clone(o.Siblings), vclock.Dot{Actor: vclock.Actor{Run: rand.Uint64() | 1, Epoch: 1}}
	for i := range values {
		dot.Counter++
		values[i].Dot = dot
	}
	return vclock.Object{Clock: vclock.Clock{dot}, Siblings: values}
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("sync a directory: %w", err)
	}
	return errors.Join(dir.Sync(), dir.Close())
}
