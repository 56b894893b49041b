package recovery

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// QuarantineDir is the subdirectory of the data directory that holds quarantined values.
const QuarantineDir = "set-aside"

// Quarantine keeps the values that revalidation removes from the store, in backup archives that
// "cartwheel restore" can read. It is not safe for concurrent use.
type Quarantine struct {
	dataDir string
	view    func() *cluster.View
	log     *slog.Logger

	path    string       // the current archive; "" before the first values and after an error
	offset  int64        // position of the archive's end marker, which the next write overwrites
	pending bytes.Buffer // output of archive that is not in the file yet
	archive *archive.Writer
}

// NewQuarantine returns a Quarantine in dataDir. It creates no file until values are added, and view
// must return a view by then.
func NewQuarantine(dataDir string, view func() *cluster.View, log *slog.Logger) *Quarantine {
	return &Quarantine{dataDir: dataDir, view: view, log: log}
}

// Add durably appends values to the current archive, which is complete and readable after each
// call. It starts a new archive if the last call failed or the file has been removed.
func (q *Quarantine) Add(items []cluster.Item) (err error) {
	if _, statErr := os.Stat(q.path); statErr != nil {
		err = q.createArchive()
	}
	if err == nil {
		err = q.appendItems(items)
	}
	if err != nil {
		q.path = ""
	}
	return err
}

// createArchive creates a new file, and makes it the current archive.
func (q *Quarantine) createArchive() (err error) {
	dir, now := filepath.Join(q.dataDir, QuarantineDir), time.Now().UTC()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, now.Format("2006-01-02-150405")+"-*.cwb")
	if err != nil {
		return err
	}
	if err := errors.Join(file.Close(), fsync.Path(dir), fsync.Path(q.dataDir)); err != nil {
		return err
	}
	q.path, q.offset = file.Name(), 0
	q.pending.Reset()
	q.log.Warn("quarantining values that no other replica has; they were most likely deleted and their tombstones reaped", "file", q.path)
	q.archive, err = archive.NewWriter(&q.pending, archive.Header{Cluster: q.view().Ring.Realm(), Time: now})
	return err
}

// appendItems writes the items and a new end marker to the current archive, and syncs the file.
func (q *Quarantine) appendItems(items []cluster.Item) error {
	for _, item := range items {
		if err := q.archive.Add(item.Name, withFreshDots(item.Object)); err != nil {
			return err
		}
	}
	endMarker, err := q.archive.Flush()
	if err != nil {
		return err
	}
	file, err := os.OpenFile(q.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(append(q.pending.Bytes(), endMarker...), q.offset)
	q.offset += int64(q.pending.Len())
	q.pending = bytes.Buffer{}
	return errors.Join(err, fsync.File(file), file.Close())
}

// withFreshDots returns the values of o under the dots of a new random actor. The original clock also
// covers the siblings that stay in the store, so restoring it would discard those siblings.
//
// A linearizable key keeps its form, because a restore never merges it.
func withFreshDots(o vclock.Object) vclock.Object {
	if register.Is(o) {
		return o
	}
	values, dot := slices.Clone(o.Siblings), vclock.Dot{Actor: vclock.Actor{Run: rand.Uint64() | 1, Epoch: 1}}
	for i := range values {
		dot.Counter++
		values[i].Dot = dot
	}
	return vclock.Object{Clock: vclock.Clock{dot}, Siblings: values}
}
