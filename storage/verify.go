package storage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// Verify names tables that are to be read from the disk. A Scan cannot do that: the page cache and the
// memtable answer it, and they may be sound for months while the disk is not.
type Verify struct {
	// The tables are divided into Parts parts, at least 1. Part 0 first makes a table of the memtable. So
	// after all parts, each record of before was read, or a compaction has written it anew.
	Part, Parts int
	// Keep makes a copy of each corrupt table in the directory "damaged" before the table is replaced, because
	// no other member has its records. A table that cannot be copied stays.
	Keep bool
	// Wait is called before each read. Its error ends the work.
	Wait func(bytes int) error
}

const (
	directAlign = 4 << 10   // of offset, length and memory of a direct read
	directBytes = 256 << 10 // the least that is read at once
	// replaceTries bounds the seconds that a damaged table waits for room, or for other compactions.
	replaceTries = 60
)

// errIndex is damage with which no compaction may read a table. The next start sets the table aside.
var errIndex = errors.New("restart the node to replace the table")

// Verify compares tables on the disk with their checksums, and replaces corrupt ones. Records that cannot be read go to
// Observer.RecordCorrupt. It returns how many tables were corrupt, and how many of these are left.
// It blocks, and must have returned before Close is called.
func (s *Store) Verify(ctx context.Context, v Verify) (damaged, left int, err error) {
	db, mended := any(s.db).(compactor)
	if mended && v.Part == 0 && !s.flush(db) {
		return 0, 0, cmp.Or(s.Fenced(), ErrClosed)
	}
	for _, t := range s.db.Tables() {
		if t.ID%uint64(v.Parts) != uint64(v.Part) {
			continue
		}
		path := table.NewFilename(t.ID, s.cfg.Dir)
		err := verifyTable(path, v.Wait)
		if err == nil || !s.hasTable(t.ID) { // a compaction empties the files that it has replaced
			continue
		}
		switch {
		case errors.Is(err, fs.ErrNotExist): // the mapping still has its content
			err = fmt.Errorf("the table file is missing: %w", errIndex)
		case errors.Is(err, errIndex): // reads use the index unchecked, and may have missed records
			s.doubtAll(fmt.Sprintf("(index of table %d)", t.ID))
		case !errors.Is(err, ErrCorrupt):
			return damaged, left, fmt.Errorf("verify %s: %w", path, err)
		}
		damaged++
		s.stats.corrupt.Add(1)
		replaced := false
		if mended && !errors.Is(err, errIndex) {
			neighbours, err := s.corruptNeighbours(t, v.Wait)
			if err != nil {
				return damaged, left, err
			}
			replaced = (!v.Keep || s.keepTables(append(neighbours, t.ID))) && s.replaceTable(ctx, db, t)
			// A neighbour that is still there is counted when its own turn comes.
			damaged += len(slices.DeleteFunc(neighbours, s.hasTable))
		}
		if !replaced {
			left++
		}
		s.log.Error("a table file is corrupt", "file", path, "err", err, "replaced", replaced)
	}
	return damaged, left, ctx.Err()
}

// corruptNeighbours verifies the tables that a compaction of t would rewrite along with it, and returns
// the IDs of the corrupt ones. After the compaction, a scrub could no longer count them.
func (s *Store) corruptNeighbours(t badger.TableInfo, wait func(int) error) (ids []uint64, err error) {
	tables, below := s.db.Tables(), math.MaxInt
	for _, o := range tables {
		if o.Level > t.Level {
			below = min(below, o.Level)
		}
	}
	for _, o := range tables {
		// The tables of level 0 overlap, and are compacted together.
		overlaps := t.Level == 0 || y.CompareKeys(o.Left, t.Right) <= 0 && y.CompareKeys(t.Left, o.Right) <= 0
		if o.ID == t.ID || !overlaps || o.Level != below && o.Level != t.Level {
			continue
		}
		path := table.NewFilename(o.ID, s.cfg.Dir)
		switch err := verifyTable(path, wait); {
		case err == nil || !s.hasTable(o.ID):
		case errors.Is(err, ErrCorrupt), errors.Is(err, fs.ErrNotExist):
			ids = append(ids, o.ID)
		default:
			return nil, fmt.Errorf("verify %s: %w", path, err)
		}
	}
	return ids, nil
}

// keepTables copies corrupt tables to damagedDir, and reports whether that has succeeded. A hard link would not do,
// because Badger truncates a table before it deletes the file.
func (s *Store) keepTables(ids []uint64) bool {
	for _, id := range ids {
		path := table.NewFilename(id, s.cfg.Dir)
		err := s.LowOnSpace()
		if err == nil {
			err = s.salvager().keepCopy(filepath.Base(path))
		}
		if err != nil && s.hasTable(id) {
			s.log.Error("cannot replace a corrupt table, because saving a quarantine copy of it failed", "file", path, "err", err)
			return false
		}
	}
	return true
}

// replaceTable has a table written anew. If the page cache still has its blocks, nothing is lost.
// Otherwise the compaction meets the damage, and reports it (lostBlock).
func (s *Store) replaceTable(ctx context.Context, db compactor, t badger.TableInfo) bool {
	for try := 0; try < replaceTries && s.hasTable(t.ID); try++ {
		if !s.compact(ctx, db, t.Level, t.ID) && (ctx.Err() != nil || !s.pause(watchInterval)) {
			break
		}
	}
	return !s.hasTable(t.ID)
}

// verifyTable reads a table up to its first damage, for which the error wraps ErrCorrupt.
func verifyTable(path string, wait func(int) error) error {
	f, err := os.OpenFile(path, os.O_RDONLY|openDirect, 0)
	if errors.Is(err, syscall.EINVAL) { // this file system has no direct reads
		f, err = os.Open(path)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	r := directReader{file: f, wait: wait}
	index, err := r.index()
	if errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("%w; %w", err, errIndex)
	} else if err != nil {
		return err
	}
	var at fb.BlockOffset
	for i := range index.OffsetsLength() {
		index.Offsets(&at, i)
		block, err := r.read(int64(at.Offset()), int64(at.Len()))
		if err != nil {
			return err
		}
		if !soundBlock(block) {
			return fmt.Errorf("%w: block %d does not match its checksum", ErrCorrupt, i)
		}
	}
	return nil
}

// soundBlock reports whether a block matches its checksum, which is encoded as in newestIn.
//
//	entries | checksum | length of checksum (4)
func soundBlock(b []byte) bool {
	end := int64(len(b)) - 4
	sum := end - int64(binary.BigEndian.Uint32(b[end:]))
	if sum <= 0 {
		return false
	}
	crc := crc32.Checksum(b[:sum], castagnoli)
	// Protobuf leaves a field out if it is 0.
	return crc == 0 && sum == end || bytes.Equal(b[sum:end], binary.AppendUvarint([]byte{2 << 3}, uint64(crc)))
}

// directReader reads a file in large, aligned pieces.
type directReader struct {
	file  *os.File
	wait  func(int) error
	from  int64 // where piece begins in the file
	piece []byte
}

// read returns n bytes of the file. They are valid until the next call.
func (r *directReader) read(at, n int64) ([]byte, error) {
	if at < r.from || at+n > r.from+int64(len(r.piece)) {
		r.from = at / directAlign * directAlign
		size := max(directBytes, int(at+n-r.from+directAlign-1)/directAlign*directAlign)
		if cap(r.piece) < size {
			r.piece = make([]byte, size) // Go begins an object of this size at a page
		}
		if err := r.wait(size); err != nil {
			return nil, err
		}
		// At the end of the file there is an error beside the bytes.
		got, err := r.file.ReadAt(r.piece[:size], r.from)
		if r.piece = r.piece[:got]; at+n > r.from+int64(got) {
			if errors.Is(err, syscall.EIO) {
				err = fmt.Errorf("%w: %w", ErrCorrupt, err)
			}
			return nil, err
		}
	}
	return r.piece[at-r.from:][:n], nil
}

// index returns the index of a table, if it is sound.
func (r *directReader) index() (*fb.TableIndex, error) {
	info, err := r.file.Stat()
	if err != nil {
		return nil, err
	}
	n := min(info.Size(), maxTableEnd)
	last, err := r.read(info.Size()-n, n)
	if err != nil {
		return nil, err
	}
	end, err := parseTableEnd(bytes.Clone(last), info.Size())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	index, err := r.read(end.index, end.length)
	if err != nil {
		return nil, err
	}
	if _, err := newestIn(index, end.sum); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return fb.GetRootAsTableIndex(bytes.Clone(index), 0), nil
}
