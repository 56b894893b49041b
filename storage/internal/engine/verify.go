package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/salvage"
	"cartwheel/storage/internal/sector"
)

const (
	directAlign     = 4 << 10   // alignment of the offset, length and buffer of a direct read
	DirectReadBytes = 256 << 10 // minimum size of a read
	// maxReplaceAttempts limits how often, at one attempt per second, the rewrite of a corrupt
	// table is tried while it waits for disk space or for other compactions.
	maxReplaceAttempts = 60
)

// errCorruptIndex marks a table that no compaction may read, because its index is corrupt or its
// file is missing. The next start quarantines the table.
var errCorruptIndex = errors.New("restart the node to replace the table")

// Verify implements storage.Store.Verify for the data that is in tables.
func (e *Engine) Verify(ctx context.Context, part, parts int, keep bool, wait func(int) error) (corrupt, left int, err error) {
	tables, err := e.listTables()
	if err != nil {
		return 0, 0, err
	}
	for _, t := range tables {
		if t.ID%uint64(parts) != uint64(part) {
			continue
		}
		path := table.NewFilename(t.ID, e.Dir)
		err := e.verifyTable(path, wait)
		if err == nil {
			continue
		}
		current, listErr := e.listTables()
		switch {
		case listErr != nil:
			return corrupt, left, listErr
		case !slices.ContainsFunc(current, func(c badger.TableInfo) bool { return c.ID == t.ID }):
			continue // A compaction truncates the files that it has replaced.
		case errors.Is(err, fs.ErrNotExist): // The memory mapping still has the content.
			err = fmt.Errorf("the table file is missing: %w", errCorruptIndex)
		case errors.Is(err, errCorruptIndex): // Reads use the index unchecked, and may have missed records.
			e.Lost(fmt.Sprintf("(index of table %d)", t.ID))
		case !errors.Is(err, codec.ErrCorrupt):
			return corrupt, left, fmt.Errorf("verify %s: %w", path, err)
		case e.patched == nil:
			e.reportCorruptTable(t)
			err = fmt.Errorf("%w; %w", err, errCorruptTable)
		}
		corrupt++
		e.Corruptions.Add(1)
		replaced := false
		if e.patched != nil && !errors.Is(err, errCorruptIndex) {
			neighbours, err := e.findCorruptNeighbors(t, wait)
			if err != nil {
				return corrupt, left, err
			}
			replaced = (!keep || e.quarantineTables(append(neighbours, t.ID))) && e.replaceTable(ctx, t)
			// A neighbor that still exists is counted when it is verified itself.
			corrupt += len(slices.DeleteFunc(neighbours, e.HasTable))
		}
		if !replaced {
			left++
		}
		e.Log.Error("a table file is corrupt", "file", path, "err", err, "replaced", replaced)
	}
	return corrupt, left, ctx.Err()
}

// listTables lists the tables without the panic that a corrupt index causes in an unpatched Badger.
func (e *Engine) listTables() ([]badger.TableInfo, error) {
	if checker := e.blocks.Load(); checker != nil {
		return checker.Tables()
	}
	return e.db.Tables(), nil
}

// findCorruptNeighbors verifies the tables that a compaction of t would rewrite along with it, and
// returns the IDs of the corrupt ones. After the compaction, a scrub could no longer count them.
func (e *Engine) findCorruptNeighbors(t badger.TableInfo, wait func(int) error) (ids []uint64, err error) {
	tables, below := e.db.Tables(), math.MaxInt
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
		path := table.NewFilename(o.ID, e.Dir)
		switch err := e.verifyTable(path, wait); {
		case err == nil || !e.HasTable(o.ID):
		case errors.Is(err, codec.ErrCorrupt), errors.Is(err, fs.ErrNotExist):
			ids = append(ids, o.ID)
		default:
			return nil, fmt.Errorf("verify %s: %w", path, err)
		}
	}
	return ids, nil
}

// quarantineTables copies corrupt tables to salvage.QuarantineDir, and reports whether that has succeeded.
// A hard link would not work, because Badger truncates a table before it deletes the file.
// quarantineTables fails while the store is low on space.
func (e *Engine) quarantineTables(ids []uint64) bool {
	for _, id := range ids {
		path := table.NewFilename(id, e.Dir)
		err := e.copyTableOnce(id)
		if err != nil && e.HasTable(id) {
			e.Log.Error("cannot replace a corrupt table, because saving a quarantine copy of it failed", "file", path, "err", err)
			return false
		}
	}
	return true
}

// replaceTable rewrites t with a manual compaction, and reports whether t is gone. If the page
// cache still has valid copies of the blocks, nothing is lost. Otherwise the compaction finds the
// corruption and calls reportCorruptBlock.
func (e *Engine) replaceTable(ctx context.Context, t badger.TableInfo) bool {
	for try := 0; try < maxReplaceAttempts && e.HasTable(t.ID); try++ {
		if !e.RunCompaction(ctx, t.Level, t.ID) && (ctx.Err() != nil || !e.Sleep(MonitorInterval)) {
			break
		}
	}
	return !e.HasTable(t.ID)
}

// verifyTable reads a table file, bypassing the page cache where possible, and verifies its index
// and blocks. It stops at the first corruption with an error that wraps ErrCorrupt. wait is called
// before each read.
func (e *Engine) verifyTable(path string, wait func(int) error) error {
	f, err := os.OpenFile(path, os.O_RDONLY|disk.OpenDirect, 0)
	if errors.Is(err, syscall.EINVAL) { // This file system does not support direct I/O.
		f, err = os.Open(path)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	r := directReader{sectors: e.Sectors, file: f, wait: wait}
	index, err := r.readIndex()
	if errors.Is(err, codec.ErrCorrupt) {
		return fmt.Errorf("%w; %w", err, errCorruptIndex)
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
		if !salvage.IsValidBlock(block) {
			return fmt.Errorf("%w: block %d does not match its checksum", codec.ErrCorrupt, i)
		}
	}
	return nil
}

// directReader reads a file in large, aligned pieces, as direct I/O requires.
type directReader struct {
	sectors   *sector.Tracker
	file      *os.File
	wait      func(int) error
	bufOffset int64 // offset of buf in the file
	buf       []byte
}

// read returns n bytes of the file, starting at offset at. The slice is valid until the next call.
func (r *directReader) read(at, n int64) ([]byte, error) {
	if at < r.bufOffset || at+n > r.bufOffset+int64(len(r.buf)) {
		r.bufOffset = at / directAlign * directAlign
		size := max(DirectReadBytes, int(at+n-r.bufOffset+directAlign-1)/directAlign*directAlign)
		if cap(r.buf) < size {
			r.buf = make([]byte, size) // Go aligns an allocation of this size to a page.
		}
		if err := r.wait(size); err != nil {
			return nil, err
		}
		// At the end of the file, ReadAt returns both bytes and an error.
		got, err := r.sectors.ReadAt(r.file, r.buf[:size], r.bufOffset)
		if r.buf = r.buf[:got]; at+n > r.bufOffset+int64(got) {
			if errors.Is(err, sector.ErrBad) {
				err = fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
			}
			return nil, err
		}
	}
	return r.buf[at-r.bufOffset:][:n], nil
}

// readIndex reads and verifies the table's index. The error wraps ErrCorrupt if the footer or the
// index is corrupt.
func (r *directReader) readIndex() (*fb.TableIndex, error) {
	info, err := r.file.Stat()
	if err != nil {
		return nil, err
	}
	n := min(info.Size(), salvage.MaxTableFooterBytes)
	last, err := r.read(info.Size()-n, n)
	if err != nil {
		return nil, err
	}
	end, err := salvage.ParseTableFooter(bytes.Clone(last), info.Size())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
	}
	index, err := r.read(end.Index, end.Length)
	if err != nil {
		return nil, err
	}
	parsed, err := salvage.ParseTableIndex(bytes.Clone(index), end.Sum)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", codec.ErrCorrupt, err)
	}
	return parsed, nil
}
