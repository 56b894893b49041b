package main

// corruptionPatches limit the effect of corrupt tables, and report the corruption to the store.
var corruptionPatches = []patch{
	{
		name: "corrupt-block",
		reason: "A corrupt block crashes the process, or silently ends its table, so that a compaction drops all " +
			"later records.",
		tests: []string{"TestCorruptBlockDoesNotAffectOthers", "TestUnreadableTableDoesNotAffectOthers", "TestFlakyBlockIsReportedAgain",
			"TestDroppedBlockIsQuarantined"},
		edits: []edit{
			{"db.go", "// Open returns a new DB object.\n", `// corruptBlockHandler returns the logger's CorruptBlock method, or nil if the logger has none.
func (db *DB) corruptBlockHandler() func(id uint64, block int, from, to []byte, cause error) {
	if l, ok := db.opt.Logger.(interface {
		CorruptBlock(id uint64, block int, from, to []byte, cause error)
	}); ok {
		return l.CorruptBlock
	}
	return nil
}

// Open returns a new DB object.
`},
			{"table/table.go", "\t// ZSTDCompressionLevel is the ZSTD compression level used for compressing blocks.\n\tZSTDCompressionLevel int\n",
				`	// ZSTDCompressionLevel is the ZSTD compression level used for compressing blocks.
	ZSTDCompressionLevel int

	// OnCorruptBlock, if not nil, is called with the table's id and the block's index when a block is corrupt
	// or unreadable. The block's keys were in the range [from, to), where an unknown bound is nil.
	// Once a table has had a corrupt block, each read of an intact block is reported too, with a nil cause.
	OnCorruptBlock func(id uint64, block int, from, to []byte, cause error)
`},
			{"options.go", "\t\tDataKey:              dk,\n", "\t\tDataKey:              dk,\n\t\tOnCorruptBlock:       db.corruptBlockHandler(),\n"},
			{"table/table.go", "func (t *Table) block(idx int, useCache bool) (*Block, error) {\n",
				`func (t *Table) block(idx int, useCache bool) (*Block, error) {
	b, intact, err := t.parseBlock(idx, useCache)
	if intact && !t.hadCorruption.Load() {
		return b, nil
	}
	// Corruption can be intermittent. A block that is intact again must not extend past the table's biggest
	// key, which may have been determined without that block. The block is also reported as intact, so that
	// the store treats its next corruption as new.
	t.hadCorruption.Store(true)
	var from, to []byte
	// If the index has a wrong offset for the block, its keys for the block cannot be trusted either.
	if idx >= t.offsetsLength() || t.hasValidOffset(idx) {
		from, to = t.blockRange(idx)
	}
	if err == nil {
		lower, upper := from, to
		if intact { // The corruption may be in the index, so its bounds are not used.
			lower, upper = t.smallest, nil
		}
		if err = t.validateEntries(b, lower, upper); err != nil {
			b.decrRef()
		}
	}
	if t.opt.OnCorruptBlock != nil {
		cause := err
		if cause == nil && !intact {
			cause = errors.New("the checksum is wrong, and the entries are in order")
		}
		t.opt.OnCorruptBlock(t.id, idx, from, to, cause)
	}
	if err != nil {
		t.HasSkippedBlock.Store(true)
		return nil, err
	}
	return b, nil
}

// hasValidChecksum reports whether the block matches its checksum. It first compares the checksum in its
// protobuf encoding, which avoids decoding it.
func (b *Block) hasValidChecksum() bool {
	var sum [1 + binary.MaxVarintLen64]byte
	sum[0] = 2 << 3
	n := binary.PutUvarint(sum[1:], uint64(crc32.Checksum(b.data, y.CastagnoliCrcTable)))
	return bytes.Equal(b.checksum, sum[:1+n]) || b.verifyCheckSum() == nil
}

// blockRange returns the first keys of block idx and of the next block, according to the index.
// For the last block, to is nil.
func (t *Table) blockRange(idx int) (from, to []byte) {
	var ko fb.BlockOffset
	if t.offsets(&ko, idx) {
		from = ko.KeyBytes()
	}
	if idx+1 < t.offsetsLength() && t.offsets(&ko, idx+1) {
		to = ko.KeyBytes()
	}
	return from, to
}

// validateEntries returns nil if the entries of a possibly corrupt block can be decoded, are sorted, and lie
// within [from, to) and the table's bounds. Reading such a block cannot hide the records of other blocks.
func (t *Table) validateEntries(b *Block, from, to []byte) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = errors.New("its entries cannot be told apart")
		}
	}()
	var it blockIterator
	it.data, it.entryOffsets = b.data[:b.entriesIndexStart], b.entryOffsets
	var last []byte
	for it.seekToFirst(); it.Valid(); it.next() {
		var v y.ValueStruct
		v.Decode(it.val)
		if len(it.key) <= 8 || y.ParseTs(it.key) > t.MaxVersion() || y.CompareKeys(it.key, from) < 0 ||
			t.biggest != nil && y.CompareKeys(it.key, t.biggest) > 0 ||
			last != nil && y.CompareKeys(it.key, last) <= 0 || to != nil && y.CompareKeys(it.key, to) >= 0 {
			return errors.New("its entries are not in order")
		}
		last = append(last[:0], it.key...)
	}
	if last == nil {
		return errors.New("it has no entries")
	}
	return nil
}

// parseBlock reads a block that may be corrupt, and reports whether its checksum is valid. Tables are
// memory-mapped, so an unreadable sector causes a fault. The fault would crash the process, so parseBlock
// turns it into a panic and returns an error.
func (t *Table) parseBlock(idx int, useCache bool) (b *Block, intact bool, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch recover().(type) {
		case nil:
		default:
			b, intact, err = nil, false, errors.New("its parts cannot be told apart")
		}
	}()
	if idx < t.offsetsLength() && !t.hasValidOffset(idx) {
		return nil, false, errors.New("the index does not say where it is")
	}
	b, err = t.readBlock(idx, useCache)
	return b, err == nil && b.hasValidChecksum(), err
}

func (t *Table) readBlock(idx int, useCache bool) (*Block, error) {
`},
			{"table/table.go", "\t\"fmt\"\n", "\t\"fmt\"\n\t\"hash/crc32\"\n"},
			{"table/table.go", "\t\"path/filepath\"\n", "\t\"path/filepath\"\n\t\"runtime/debug\"\n"},
			{"table/table.go", "type Table struct {\n", "type Table struct {\n\thadCorruption atomic.Bool // set by the first corrupt block\n\n"},
			// The store can save a table before a compaction erases the blocks that it has skipped.
			{"table/table.go", "type Table struct {\n", "type Table struct {\n\tHasSkippedBlock atomic.Bool\n"},
			{"levels.go", "\tchangeSet := buildChangeSet(&cd, newTables)\n", `	if store, ok := s.kv.opt.Logger.(interface{ QuarantineTable(id uint64) }); ok {
		for _, t := range cd.allTables() {
			if t.HasSkippedBlock.Load() {
				store.QuarantineTable(t.ID())
			}
		}
	}
	changeSet := buildChangeSet(&cd, newTables)
`},
			// A block also counts as corrupt if its position in the index is wrong.
			{"table/table.go", "// block function return ", `// hasValidOffset reports whether the index has a plausible position for block idx. The first
// block must start the table, and the last block must end where the index starts. Any other block must be
// adjacent to one of its neighbours. One is enough, because the other neighbour's entry may be corrupt.
func (t *Table) hasValidOffset(idx int) bool {
	var b, other fb.BlockOffset
	t.offsets(&b, idx)
	start, end := b.Offset(), b.Offset()+b.Len() // The entry can be evicted while a neighbour is loaded.

	switch idx {
	case 0:
		return start == 0
	case t.offsetsLength() - 1:
		return int(end) == t.indexStart
	}
	return t.offsets(&other, idx-1) && other.Offset()+other.Len() == start ||
		t.offsets(&other, idx+1) && end == other.Offset()
}

// block function return `},
			// A table may have no readable block.
			{"table/table.go", "\tif !it2.Valid() {\n" +
				"\t\treturn y.Wrapf(it2.err, \"failed to initialize biggest for table %s\", t.Filename())\n\t}\n\tt.biggest = y.Copy(it2.Key())\n",
				"\tt.biggest = t.smallest\n\tif it2.Valid() {\n\t\tt.biggest = y.Copy(it2.Key())\n\t}\n"},
			{"table/iterator.go", "\t\titr.next()\n\t} else {\n\t\titr.prev()\n\t}\n}\n", `		itr.next()
	} else {
		itr.prev()
	}
	itr.skipUnreadableBlocks()
}

// skipUnreadableBlocks advances the iterator, in its direction, past blocks that cannot be read.
func (itr *Iterator) skipUnreadableBlocks() {
	for itr.err != nil && itr.err != io.EOF {
		itr.bi.data = nil
		if itr.opt&REVERSED == 0 {
			itr.bpos++
			itr.next()
		} else {
			itr.bpos--
			itr.prev()
		}
	}
}
`},
			{"table/iterator.go", "\t} else {\n\t\titr.seekToLast()\n\t}\n", "\t} else {\n\t\titr.seekToLast()\n\t}\n\titr.skipUnreadableBlocks()\n"},
			{"table/iterator.go", "\t} else {\n\t\titr.seekForPrev(key)\n\t}\n", "\t} else {\n\t\titr.seekForPrev(key)\n\t}\n\titr.skipUnreadableBlocks()\n"},
			// A level continues after a table whose remaining blocks are unreadable.
			{"table/iterator.go", "\t}\n\ts.cur.Rewind()\n", "\t}\n\ts.cur.Rewind()\n\ts.skipExhaustedTables()\n"},
			{"table/iterator.go", "\ts.cur.Seek(key)\n", "\ts.cur.Seek(key)\n\ts.skipExhaustedTables()\n"},
			{"table/iterator.go", "\ts.cur.Next()\n",
				"\ts.cur.Next()\n\ts.skipExhaustedTables()\n}\n\nfunc (s *ConcatIterator) skipExhaustedTables() {\n"},
		},
	},
	{
		name: "corrupt-index",
		reason: "An index is verified only when its table is opened. If a bit flips later, a get silently returns an older " +
			"version, and the store assigns a dot twice.",
		tests: []string{"TestCorruptIndexHidesNoRecordSilently"},
		needs: []string{"corrupt-block"},
		edits: []edit{
			// Reads recover from this panic. In a compaction, the panic stops the process before any record is dropped.
			{"table/table.go", "\treturn t.fetchIndex().Offsets(ko, i)\n", `	if !t.fetchIndex().Offsets(ko, i) {
		panic("the index of a table has no blocks")
	}
	return true
`},
			// The checksums of a bloom filter take 1/32 of its size on the heap.
			{"table/table.go", "\thasBloomFilter bool\n", "\thasBloomFilter bool\n\tbloom checksummedFilter\n"},
			{"table/table.go", "\tt.hasBloomFilter = ", "\tt.bloom = newChecksummedFilter(index.BloomFilterBytes())\n\tt.hasBloomFilter = "},
			{"table/table.go", "\tindex := t.fetchIndex()\n\tbf := index.BloomFilterBytes()\n\tmayContain := y.Filter(bf).MayContain(hash)\n",
				"\tmayContain := t.bloom.mayContain(hash)\n"},
			{"table/table.go", "// readTableIndex reads ", `// filterChunkSize is the number of bytes of a bloom filter that one checksum covers.
const filterChunkSize = 64

// checksummedFilter is a y.Filter with an in-memory checksum for each chunk.
type checksummedFilter struct {
	bits   []byte
	sums   []uint16
	probes uint8
}

func newChecksummedFilter(filter []byte) (f checksummedFilter) {
	if last := len(filter) - 1; last > 0 && filter[last] <= 30 {
		f = checksummedFilter{filter[:last], make([]uint16, (last+filterChunkSize-1)/filterChunkSize), filter[last]}
	}
	for i := range f.sums {
		f.sums[i] = f.checksum(i)
	}
	return f
}

func (f *checksummedFilter) checksum(chunk int) uint16 {
	return uint16(crc32.Checksum(f.bits[chunk*filterChunkSize:min((chunk+1)*filterChunkSize, len(f.bits))], y.CastagnoliCrcTable))
}

// mayContain probes the same bits as y.Filter. A zero bit rules out the key only if its chunk still
// matches its checksum, so that a flipped bit cannot hide a key.
func (f *checksummedFilter) mayContain(hash uint32) bool {
	step := hash>>17 | hash<<15
	for i := range uint32(f.probes) {
		bit := (hash + i*step) % uint32(8*len(f.bits))
		if chunk := int(bit / 8 / filterChunkSize); f.bits[bit/8]>>(bit%8)&1 == 0 && f.checksum(chunk) == f.sums[chunk] {
			return false
		}
	}
	return true
}

// readTableIndex reads `},
			// The index only selects where a search starts, and the keys in the blocks decide where it ends. The return
			// statement disables the rest of the function, so that this edit does not have to quote it.
			{"table/iterator.go", "\tif idx == 0 {\n\t\t// The smallest key", `	itr.seekHelper(max(idx-1, 0), key)
	for itr.err == nil && itr.bpos > 0 && itr.bi.idx == 0 && y.CompareKeys(itr.bi.key, key) > 0 {
		itr.seekHelper(itr.bpos-1, key)
	}
	for itr.err == io.EOF && itr.bpos+1 < itr.t.offsetsLength() {
		itr.seekHelper(itr.bpos+1, key)
	}
	return
	if idx == 0 {
		// The smallest key`},
		},
	},
}
