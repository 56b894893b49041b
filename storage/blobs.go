package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/blob"
)

// A blob file goes through these steps. A crash between any two of them leaves at most an unused file, which the sweep
// of the next process deletes (see blob_sweep.go).
//
//  1. The batch writer writes the file, and syncs the file and its directory.
//  2. It commits the reference.
//  3. A later batch replaces or deletes the reference, and retires the file.
//  4. When no snapshot from before that commit is open, the file is deleted.

const (
	blobDir = "blobs"
	// blobBytesKey names the metadata entry with the total size of the blob files that records refer to.
	blobBytesKey = "blob bytes"
	// maxBlobDeletions limits how many files one deletion takes, and thereby how long the batch writer waits for it.
	maxBlobDeletions = maxBatchOps
)

// A batch must fit into one group of files.
const _ uint = blob.MaxGroup - maxBatchOps

// blobStore is the state of the store's blob files.
type blobStore struct {
	dir   *blob.Dir
	inUse atomic.Bool  // whether the directory may exist, so that older versions must not open the database
	bytes atomic.Int64 // total size of the files that records refer to

	hasWarned bool // whether a file could not be written; only the batch writer uses this field

	mu      sync.Mutex
	retired []retiredBlob // oldest first; as long as the files, which the free-space reserve limits

	deleting sync.WaitGroup
	sweeping sync.WaitGroup
	isSwept  atomic.Bool // whether every unused file has been deleted or is in retired
}

// retiredBlob is a file that only snapshots before the timestamp unusedAt can refer to.
type retiredBlob struct {
	id       blob.ID
	unusedAt uint64
}

// HasBlobFiles reports whether the store has or had blob files, which versions before 0.6.0 cannot read. Only
// Config.RemoveBlobFiles makes the result false again.
func (s *Store) HasBlobFiles() bool { return s.blobs.inUse.Load() }

// loadBlobState finds out during Open whether the store has blob files, and loads their total size. If their
// directory is missing, it reports that the store has lost data, and creates an empty directory.
func (s *Store) loadBlobState(txn *badger.Txn) error {
	path := filepath.Join(s.cfg.Dir, blobDir)
	// A corrupt counter only makes the statistics too low.
	bytes, _, _ := readMetadata(txn, blobBytesKey)
	_, err := os.Stat(path)
	s.blobs.dir = blob.NewDir(path, err == nil || bytes > 0, randomRunID())
	switch {
	case err == nil:
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("look for blob files: %w", err)
	case bytes == 0:
		return nil
	default:
		s.stats.corrupt.Add(1)
		s.log.Error("the directory with the large values is missing; they will be fetched from other replicas, or must be "+
			"restored from a backup if there are none", "dir", path)
		s.reportStoreCorrupt("")
		// The new directory keeps the next start from reporting the same loss. The total size stays, because the records
		// still refer to the lost files until they are repaired.
		if err := os.Mkdir(path, 0o700); err != nil {
			return fmt.Errorf("replace the missing directory of blob files: %w", err)
		}
	}
	s.blobs.inUse.Store(true)
	s.blobs.bytes.Store(int64(bytes))
	return nil
}

// reserveBlobs chooses the records that get a blob file, and sets their encoded.blobID. It returns the group of those
// files and their number. The group is nil if there are none.
func (s *Store) reserveBlobs(records []*batchRecord) (group *blob.Group, files int, err error) {
	// Without syncs, a power failure could keep a reference and lose its file, after the previous file has been deleted.
	if s.cfg.MinBlobBytes == 0 || s.cfg.RemoveBlobFiles || s.cfg.Durability != Fsync {
		return nil, 0, nil
	}
	var large []*batchRecord
	for _, r := range records {
		// Hints stay in the database, because they are usually deleted before a compaction would rewrite them.
		if r.key.Hint == "" && r.size >= s.cfg.MinBlobBytes {
			large = append(large, r)
		}
	}
	if len(large) == 0 || !s.blobs.inUse.Load() && !s.cfg.AllowBlobFiles() {
		return nil, 0, nil
	}
	s.blobs.inUse.Store(true)
	if group, err = s.blobs.dir.NewGroup(len(large)); err != nil {
		return nil, 0, s.tolerateUnwrittenBlob(err)
	}
	for i, r := range large {
		r.encoded.blobID = group.ID(i)
	}
	return group, len(large), nil
}

// countBlobBytes adds n to the total size of the blob files, and returns the entry that stores the new total.
func (s *Store) countBlobBytes(n int64) entry {
	// The total can be too low after corruption.
	total := max(0, s.blobs.bytes.Load()+n)
	s.blobs.bytes.Store(total)
	key := metadataKeyspace.appendKey(nil, Key{Name: blobBytesKey})
	return entry{key: key, value: encodeMetadata(key, uint64(total))}
}

// retire schedules the deletion of a file to which no snapshot at or after unusedAt refers.
func (b *blobStore) retire(id blob.ID, unusedAt uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.retired = append(b.retired, retiredBlob{id, unusedAt})
}

// countRetired returns the number of files that wait for their deletion.
func (b *blobStore) countRetired() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.retired)
}

// takeDeletable removes and returns the first retired files that no snapshot at or after oldestSnapshot can refer to.
func (b *blobStore) takeDeletable(oldestSnapshot uint64) []retiredBlob {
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

// startBlobDeletion starts a goroutine that deletes the retired files that no reader needs any more. Deleting a file can
// take as long as writing it, so the next batch does not wait for that goroutine. startBlobDeletion first waits for the
// previous deletion, which keeps writes from outrunning deletions.
//
// It does nothing once the store has failed, and an error fails the store. It must run on the batch writer's goroutine, or
// while that goroutine is not running.
func (s *Store) startBlobDeletion() {
	if s.blobs.countRetired() == 0 || s.Failed() != nil {
		return
	}
	oldest, _ := s.snapshots.timestampRange()
	files := s.blobs.takeDeletable(oldest)
	if len(files) == 0 {
		return
	}
	s.awaitBlobDeletion()
	s.blobs.deleting.Go(func() {
		// With Durability OS, a power failure could otherwise bring back the reference to a deleted file.
		err := s.syncAll()
		for i := 0; err == nil && i < len(files); i++ {
			err = s.blobs.dir.Remove(files[i].id)
		}
		if err != nil {
			s.markFailed(fmt.Errorf("delete an unused blob file: %w", err), false)
		}
	})
}

// awaitBlobDeletion waits for the goroutine of startBlobDeletion. The watchdog notices if that takes too long.
func (s *Store) awaitBlobDeletion() {
	s.committing.start(s.openedAt)
	defer s.committing.stop()
	s.blobs.deleting.Wait()
}

// requestBlobDeletion makes an idle batch writer start the deletion of retired files. A busy batch writer does that after
// each batch.
func (s *Store) requestBlobDeletion() {
	if s.blobs.countRetired() == 0 {
		return
	}
	select {
	case s.tasks <- s.startBlobDeletion:
	default:
	}
}

// errBlobInaccessible is wrapped by the error of a read that could not open a blob file although the file may be intact,
// for example because it belongs to another user. Such an error fails the store (see isUnavailable).
var errBlobInaccessible = errors.New("storage: cannot read a blob file")

// readBlob reads and verifies the file of the record with the database key. It returns the file's content, and the
// encoded record within that content.
func (s *Store) readBlob(key []byte, ref blobRef) (content, record []byte, err error) {
	content, err = s.blobs.dir.Read(ref.id, ref.size)
	if errors.Is(err, blob.ErrLost) {
		return nil, nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errBlobInaccessible, err)
	}
	id, record, err := unsealBlob(key, content)
	if err == nil && id != ref.id {
		err = fmt.Errorf("%w: the file holds another version of the record", ErrCorrupt)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("blob file %s: %w", s.blobs.dir.Path(ref.id), err)
	}
	return content, record, nil
}

// EvictBlobFiles removes the blob files of a partition from the page cache, so that the next Scan of the partition checks
// what the disk holds. It calls wait with the size of each database entry that it reads, and stops at wait's first error.
func (s *Store) EvictBlobFiles(partition uint16, wait func(bytes int) error) error {
	if !s.blobs.inUse.Load() {
		return nil
	}
	for next, more := "", true; more; {
		var ids []blob.ID
		var bytes int
		err := s.Names(false, func(n *Names) error {
			// Each snapshot is short, because it delays the deletion of files.
			for more = n.Seek(partition, next); more && bytes < mib && len(ids) < maxBatchOps; more = n.Next() {
				if ref := n.blobRef(); ref.isSet() {
					ids = append(ids, ref.id)
				}
				bytes += len(n.key) + int(n.it.Item().ValueSize())
			}
			if more {
				next = string(n.Name())
			}
			return n.Err()
		})
		if errors.Is(err, ErrCorrupt) {
			return nil // The corruption has been reported, and the Scan will stop at the same place.
		}
		for _, id := range ids {
			err = errors.Join(err, s.blobs.dir.Evict(id))
		}
		if err := errors.Join(err, wait(bytes)); err != nil {
			return err
		}
	}
	return nil
}
