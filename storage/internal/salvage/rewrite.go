package salvage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"cartwheel/storage/internal/guard"
	"cartwheel/storage/internal/lsm"
	"cartwheel/storage/internal/sector"
)

// bridgeTableID is the id of the table that BridgeLevel0 adds. Badger's own ids start at 1.
const bridgeTableID = 0

// BridgeLevel0 makes the next compaction take all of level 0, even if some tables there lack the anchor (see guard.Anchor).
// Such tables come from earlier releases and from repairs. BridgeLevel0 adds a table that spans all keys, and which Badger
// sorts before those tables, both by id and by first key. The MANIFEST must be intact or, in a new directory, missing.
func (v Salvager) BridgeLevel0() error {
	data, err := v.Sectors.ReadFile(filepath.Join(v.Dir, badger.ManifestFilename))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("read the table manifest: %w", err)
	}
	levels, err := v.readIntactManifest(data)
	if _, isBridged := levels[bridgeTableID]; err != nil || isBridged {
		return err
	}
	needsBridge := false
	for id, level := range levels {
		if level > 0 {
			continue
		}
		t, err := v.inspectTable(table.NewFilename(id, v.Dir))
		if err != nil {
			return err
		}
		needsBridge = needsBridge || t.anchor == 0
	}
	if !needsBridge {
		return nil
	}
	const afterAllKeys, deleteMarker = "\xff\xff\xff\xff", 1
	b := table.NewTableBuilder(table.Options{BlockSize: lsm.TableBlockBytes, BloomFalsePositive: lsm.BloomFalsePositive})
	defer b.Close()
	b.Add(y.KeyWithTs([]byte(guard.Anchor), 1), y.ValueStruct{}, 0)
	b.Add(y.KeyWithTs([]byte(afterAllKeys), 1), y.ValueStruct{Meta: deleteMarker}, 0)
	if err := v.writeAtomically(table.IDToFilename(bridgeTableID), b.Finish()); err != nil {
		return err
	}
	levels[bridgeTableID] = 0
	return v.writeAtomically(badger.ManifestFilename, NewManifest(levels))
}

var errCorruptBlocks = errors.New("the table has corrupt blocks")

// VerifyBlocks returns an error unless a table matches all its checksums. It reads through the page cache, as Badger does.
func (v Salvager) VerifyBlocks(path string) error { return v.visitBlocks(path, func([]byte) {}) }

// visitBlocks calls visit for each valid block of a table. If there are other blocks, its error wraps errCorruptBlocks.
func (v Salvager) visitBlocks(path string, visit func(block []byte)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	index, corruption, err := v.readTableIndex(f)
	if err := errors.Join(corruption, err); err != nil {
		return fmt.Errorf("verify %s: %w", path, err)
	}
	var at fb.BlockOffset
	var block []byte
	corrupt := 0
	for i := range index.OffsetsLength() {
		index.Offsets(&at, i)
		block = slices.Grow(block[:0], int(at.Len()))[:at.Len()]
		switch _, err := v.Sectors.ReadAt(f, block, int64(at.Offset())); {
		case err == nil && IsValidBlock(block):
			visit(block)
		case err == nil, errors.Is(err, sector.ErrBad):
			corrupt++
		default:
			return err
		}
	}
	if corrupt > 0 {
		return fmt.Errorf("verify %s: %w (%d of %d)", path, errCorruptBlocks, corrupt, index.OffsetsLength())
	}
	return nil
}

// dropCorruptBlocks rewrites the named table without its corrupt blocks, if it has any. It then reports the loss and
// quarantines the original file. isGone is set if no block was left.
func (v Salvager) dropCorruptBlocks(name string) (isGone bool, err error) {
	path := filepath.Join(v.Dir, name)
	if err = v.VerifyBlocks(path); !errors.Is(err, errCorruptBlocks) {
		return false, err
	}
	v.ReportLoss(name, err)
	b := table.NewTableBuilder(table.Options{BlockSize: lsm.TableBlockBytes, BloomFalsePositive: lsm.BloomFalsePositive})
	defer b.Close()
	if err := v.visitBlocks(path, func(block []byte) { copyEntries(b, block) }); err != nil && !errors.Is(err, errCorruptBlocks) {
		return false, err
	}
	if b.Empty() {
		return true, v.MoveToQuarantine(name)
	}
	return false, v.replaceFile(name, b.Finish())
}

// copyEntries adds the entries of a valid block to b. Each key shares a prefix with the block's first key.
//
//	block = entries | offset of each entry (4) | number of entries (4) | checksum | checksum length (4)
//	entry = length of the shared prefix (2) | length of the rest (2) | rest of the key | value
func copyEntries(b *table.Builder, block []byte) {
	countAt := len(block) - 4 - int(binary.BigEndian.Uint32(block[len(block)-4:])) - 4
	count := int(binary.BigEndian.Uint32(block[countAt:]))
	offsetsAt := countAt - 4*count
	offset := func(i int) int {
		if i == count {
			return offsetsAt
		}
		return int(binary.NativeEndian.Uint32(block[offsetsAt+4*i:]))
	}
	firstKey := block[4:]
	for i := range count {
		entry := block[offset(i):offset(i+1)]
		shared := binary.NativeEndian.Uint16(entry)
		valueAt := 4 + int(binary.NativeEndian.Uint16(entry[2:]))
		var value y.ValueStruct
		value.Decode(entry[valueAt:])
		b.Add(slices.Concat(firstKey[:shared], entry[4:valueAt]), value, 0)
	}
}
