package blob

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/internal/salvage"
)

// A blob file goes through these steps. A crash between any two of them leaves at most an unused file, which the sweep
// of the next process deletes (see StartSweep).
//
//  1. The batch writer or the blob writer writes the file, and syncs the file and its directory.
//  2. The batch writer commits the reference.
//  3. A later batch replaces or deletes the reference, and retires the file.
//  4. When no snapshot from before that commit is open, the file is deleted.

const (
	DirName = "blobs"
	// blobBytesKey names the metadata entry with the total size of the blob files that records refer to.
	blobBytesKey = "blob bytes"
	// maxBlobDeletions limits how many files one deletion takes, and thereby how long the batch writer waits for it.
	maxBlobDeletions = MaxGroup
)

// Files is the state of the store's blob files.
type Files struct {
	DB                *engine.Engine
	FoundCorruptBlock *atomic.Bool
	Fail              func(error)       // fails the store
	Watch             func(wait func()) // calls wait under the store's watchdog

	Dir   *Dir
	InUse atomic.Bool  // whether the directory may exist
	Bytes atomic.Int64 // total size of the files that records refer to

	hasWarned atomic.Bool // whether a file could not be written

	mu      sync.Mutex
	retired []retiredBlob // oldest first; as long as the files, which the free-space reserve limits

	deleting sync.WaitGroup
	Sweeping sync.WaitGroup
	isSwept  atomic.Bool // whether every unused file has been deleted or is in retired

	hasLeftFiles atomic.Bool // see tolerateUndeleted
}

// retiredBlob is a file that only snapshots before the timestamp unusedAt can refer to.
type retiredBlob struct {
	id       ID
	unusedAt uint64
}

// Load finds out during Open whether the store has blob files, and loads their total size. If their
// directory is missing, it reports that the store has lost data, and creates an empty directory.
func (b *Files) Load(txn engine.Snapshot) error {
	path := filepath.Join(b.DB.Dir, DirName)
	// A corrupt counter only makes the statistics too low.
	bytes, _, _ := txn.ReadMetadata(blobBytesKey)
	_, err := os.Stat(path)
	b.Dir = NewDir(path, err == nil || bytes > 0, codec.RandomRunID())
	b.Dir.sectors = b.DB.Sectors
	b.Dir.disk = b.DB.Disk
	b.Dir.threads = b.DB.OtherThreads
	switch {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("look for blob files: %w", err)
	case bytes == 0:
		return nil
	default:
		b.DB.Corruptions.Add(1)
		b.DB.Log.Error("the directory with the large values is missing; they will be fetched from other replicas, or must be "+
			"restored from a backup if there are none", "dir", path)
		b.DB.Lost("")
		// The new directory keeps the next start from reporting the same loss. The total size stays, because the records
		// still refer to the lost files until they are repaired.
		if err := os.Mkdir(path, 0o700); err != nil {
			return fmt.Errorf("replace the missing directory of blob files: %w", err)
		}
	}
	b.InUse.Store(true)
	b.Bytes.Store(int64(bytes))
	return nil
}

// CountBytes adds n to the total size of the blob files, and returns the entry that stores the new total.
func (b *Files) CountBytes(n int64) engine.Entry {
	// The total can be too low after corruption.
	total := max(0, b.Bytes.Load()+n)
	b.Bytes.Store(total)
	return engine.MetadataEntry(blobBytesKey, uint64(total))
}

// Retire schedules the deletion of a file to which no snapshot at or after unusedAt refers.
func (b *Files) Retire(id ID, unusedAt uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retired = append(b.retired, retiredBlob{id, unusedAt})
}

// CountRetired returns the number of files that wait for their deletion.
func (b *Files) CountRetired() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.retired)
}

// takeDeletable removes and returns the first retired files that no snapshot at or after oldestSnapshot can refer to.
func (b *Files) takeDeletable(oldestSnapshot uint64) []retiredBlob {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for n < min(len(b.retired), maxBlobDeletions) && b.retired[n].unusedAt <= oldestSnapshot {
		n++
	}
	taken := b.retired[:n:n]
	b.retired = b.retired[n:]
	return taken
}

// StartDeletion starts a goroutine that deletes the retired files that no reader needs any more. Deleting a file can
// take as long as writing it, so the next batch does not wait for that goroutine. StartDeletion first waits for the
// previous deletion, which keeps writes from outrunning deletions.
//
// It does nothing once the store has failed, and most errors fail the store. It must run on the batch writer's goroutine, or
// while that goroutine is not running.
func (b *Files) StartDeletion() {
	if b.CountRetired() == 0 || b.DB.Failed() != nil {
		return
	}
	oldest, _ := b.DB.Snapshots.TimestampRange()
	files := b.takeDeletable(oldest)
	if len(files) == 0 {
		return
	}
	b.AwaitDeletion()
	b.deleting.Go(func() {
		// With Durability OS, a power failure could otherwise bring back the reference to a deleted file.
		err := b.DB.SyncAll()
		for i := 0; err == nil && i < len(files); i++ {
			err = b.tolerateUndeleted(b.Dir.Remove(files[i].id))
		}
		if err != nil {
			b.Fail(fmt.Errorf("delete an unused blob file: %w", err))
		}
	})
}

// tolerateUndeleted returns nil if an I/O error has prevented a deletion, which needs reads too.
// Nothing is lost, and the sweep of the next start deletes the file.
func (b *Files) tolerateUndeleted(err error) error {
	if !disk.IsIOError(err) {
		return err
	}

	if !b.hasLeftFiles.Swap(true) {
		b.DB.Log.Warn("could not delete an unused blob file; such files take up disk space until the next start", "err", err)
	}
	return nil
}

// AwaitDeletion waits for the goroutine of StartDeletion. The watchdog notices if that takes too long.
func (b *Files) AwaitDeletion() { b.Watch(b.deleting.Wait) }

// ErrInaccessible is wrapped by the error of a read that could not open a blob file although the file may be intact,
// for example because it belongs to another user. Such an error fails the store (see isUnavailable).
var ErrInaccessible = errors.New("storage: cannot read a blob file")

// Read reads and verifies the file of the record with the database key. It returns the file's content, and the
// encoded record within that content.
func (b *Files) Read(key []byte, ref Ref) (content, record []byte, err error) {
	content, err = b.Dir.Read(ref.ID, ref.Size)
	if errors.Is(err, ErrLost) {
		return nil, nil, fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
	} else if errors.Is(err, engine.ErrUnreadable) {
		return nil, nil, err
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrInaccessible, err)
	}
	id, record, err := unsealBlob(key, content)
	if err == nil && id != ref.ID {
		err = fmt.Errorf("%w: the file holds another version of the record", codec.ErrCorrupt)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("blob file %s: %w", b.Dir.Path(ref.ID), err)
	}
	return content, record, nil
}

// TolerateUnwritten returns nil if err only means that a record must be stored in the database instead of a blob
// file. It logs the first such error.
func (b *Files) TolerateUnwritten(err error) error {
	if !errors.Is(err, ErrNotWritten) {
		return err
	}
	if !b.hasWarned.Swap(true) {
		b.DB.Log.Warn("storing large values in the database instead of blob files, which is slower", "err", err)
	}
	return nil
}

// A crash can leave blob files to which no record refers. The sweep looks up the record of every file of an earlier
// process, and deletes the files that are certainly unused. A clean shutdown leaves engine.SweptMarkerFile, so that the next
// process can skip the sweep.
const (
	// The sweep pauses for sweepPause after every sweepStep files.
	sweepStep  = 100
	sweepPause = 100 * time.Millisecond
)

// Use says whether a record refers to a blob file.
type Use uint8

const (
	// UseUnknown is the result if the record is corrupt or outdated. The file may be the only copy of a value, so it is kept.
	UseUnknown Use = iota
	Used
	Unused
	// Damaged is the result if the file is torn or corrupt, so that it does not show which record may use it.
	Damaged
)

// FindUse looks up whether a record refers to a blob file at the snapshot of txn. k is set if the file is used.
func (b *Files) FindUse(txn engine.Snapshot, id ID, size int64) (use Use, k codec.Key, err error) {
	if size == 0 { // A crash has interrupted the write.
		return Unused, codec.Key{}, nil
	}
	key, err := b.readBlobKey(id, size)
	if err != nil {
		return UseUnknown, codec.Key{}, err
	}
	k, _, ok := codec.RecordKeyspace.ParseKey(key)
	if !ok {
		return Damaged, codec.Key{}, nil
	}
	ref, err := b.lookUpBlobRef(txn, codec.RecordKeyspace, k)
	if ref.IsSet() && ref.ID == id {
		return Used, k, nil
	}

	quarantined, quarantineErr := b.lookUpBlobRef(txn, codec.QuarantineKeyspace, k)
	switch err = errors.Join(err, quarantineErr); {
	case errors.Is(err, engine.ErrUnreadable):
		return UseUnknown, codec.Key{}, err
	case err != nil || quarantined.ID == id || b.FoundCorruptBlock.Load(): // A corrupt block may hide the reference.
		return UseUnknown, codec.Key{}, nil
	case ref.IsSet() && !b.Dir.Has(ref.ID):
		// The database has lost recent commits, and refers to a replaced file. This file may hold the newer value.
		return UseUnknown, codec.Key{}, nil
	}
	// Only the checksum shows that the key in the file is right.
	switch _, _, err := b.Read(key, Ref{id, size}); {
	case errors.Is(err, codec.ErrCorrupt):
		return Damaged, codec.Key{}, nil
	case err != nil:
		return UseUnknown, codec.Key{}, err
	}
	return Unused, codec.Key{}, nil
}

// readBlobKey returns the unverified database key at the start of a blob file, or nil if the file is corrupt.
func (b *Files) readBlobKey(id ID, size int64) ([]byte, error) {
	header, err := b.Dir.Read(id, min(size, maxBlobHeaderBytes))
	if errors.Is(err, ErrLost) || err == nil && len(header) < codec.SealBytes {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	_, key, _, _ := Split(header[codec.SealBytes:]) // The key of a malformed header is nil.
	return key, nil
}

// lookUpBlobRef returns the blob reference in the entry of k in a keyspace, which is zero if there is no entry or no
// reference.
func (b *Files) lookUpBlobRef(txn engine.Snapshot, in *codec.Keyspace, k codec.Key) (ref Ref, err error) {
	defer engine.RecoverRead(&err)
	item, err := txn.LookUp(in.AppendKey(nil, k))
	if errors.Is(err, engine.ErrNotFound) {
		return Ref{}, nil
	} else if err != nil {
		return Ref{}, err
	}

	value, err := item.ValueCopy()
	if err != nil {
		return Ref{}, err
	}
	return RefIn(codec.RecordKey(k), value) // A quarantined value is still sealed under the record's key.
}

// StartSweep starts the goroutine of the sweep, unless the last process has left no unused files.
func (b *Files) StartSweep(previousRun uint64) {
	marker, err := os.ReadFile(filepath.Join(b.DB.Dir, engine.SweptMarkerFile))
	switch {
	case !b.InUse.Load(), err == nil && string(marker) == sweptMarker(previousRun) && b.DB.Corruptions.Load() == 0:
		b.isSwept.Store(true)
	case b.DB.HasQuarantinedFiles():
		// A quarantined table may hold references to files that now seem unused.
		b.DB.Log.Warn("unused blob files are kept until you delete the quarantined files and restart the node",
			"quarantine", filepath.Join(b.DB.Dir, salvage.QuarantineDir))
	default:
		b.Sweeping.Go(b.sweepBlobs)
	}
}

// sweptMarker returns the content of engine.SweptMarkerFile. Versions whose sweep keeps torn files write
// only the run. Any version sweeps if it finds other content than it would have written.
func sweptMarker(run uint64) string { return strconv.FormatUint(run, 10) + " no torn files" }

// sweepBlobs retires the unused files of earlier processes. It stops when the store closes or fails.
func (b *Files) sweepBlobs() {
	var files, unused, unknown, torn int
	damaged := map[ID]bool{}
	err := b.Dir.WalkEarlier(func(id ID, size int64) error {
		if files++; files%sweepStep == 0 {
			isBehind := func() bool { return b.CountRetired() >= maxBlobDeletions }
			if !b.DB.Sleep(sweepPause) || !b.DB.SleepWhile(isBehind) {
				return engine.ErrClosed
			}
		}
		at, err := b.DB.Snapshots.Acquire()
		if err != nil {
			return err
		}
		defer b.DB.Snapshots.Release(at)
		use, _, err := b.FindUse(b.DB.At(at), id, size)
		switch use {
		case Unused:
			unused++
			b.Retire(id, at) // An older snapshot may still refer to the file.
		case UseUnknown:
			unknown++
		case Damaged:
			unknown++
			if len(damaged) < maxDamagedFiles {
				damaged[id] = true
			}
		}
		return err
	})

	isComplete := len(damaged) < maxDamagedFiles
	if err == nil {
		torn, err = b.retireTorn(damaged)
	}
	switch {
	case err == nil:
		b.isSwept.Store(isComplete)
		b.DB.Log.Info("checked which blob files are in use", "files", files, "unused", unused, "torn", torn, "kept_as_corrupt", unknown-torn)
	case !errors.Is(err, engine.ErrClosed):
		b.DB.Log.Warn("could not check which blob files are in use; unused files take up disk space until the next start", "err", err)
	}
}

// Close deletes the retired files, and writes engine.SweptMarkerFile if no unused file can be left. The committer, the sweep
// and all readers must have stopped.
func (b *Files) Close(run uint64) {
	for b.CountRetired() > 0 && b.DB.Failed() == nil {
		b.StartDeletion()
		b.AwaitDeletion()
	}
	if !b.InUse.Load() || !b.isSwept.Load() || b.hasLeftFiles.Load() || b.DB.Failed() != nil || b.DB.Corruptions.Load() > 0 {
		return
	}
	// The marker needs no sync, because a missing or incomplete marker only causes a sweep.
	if err := os.WriteFile(filepath.Join(b.DB.Dir, engine.SweptMarkerFile), []byte(sweptMarker(run)), 0o600); err != nil {
		b.DB.Log.Warn("could not record that all blob files are in use; the next start will check them", "err", err)
	}
}
