package main

// corruptionPatches limit the effect of corrupt tables, and report the corruption to the store.
var corruptionPatches = []patch{
	{
		name: "corrupt-block",
		reason: "A corrupt or unreadable block crashes the process, or silently ends its table, so that a compaction drops all " +
			"later records.",
		tests: []string{"TestCorruptBlockDoesNotAffectOthers", "TestUnreadableTableDoesNotAffectOthers", "TestUnreadableSector", "TestFlakyBlockIsReportedAgain"},
		edits: []edit{
			{"db.go", "// Open returns a new DB object.\n", `// damaged returns who wants to know of damaged blocks, or nil.
func (db *DB) damaged() func(id uint64, block int, from, to []byte, why error) {
	if l, ok := db.opt.Logger.(interface {
		DamagedBlock(id uint64, block int, from, to []byte, why error)
	}); ok {
		return l.DamagedBlock
	}
	return nil
}

// Open returns a new DB object.
`},
			{"table/table.go", "\t// ZSTDCompressionLevel is the ZSTD compression level used for compressing blocks.\n\tZSTDCompressionLevel int\n",
				`	// ZSTDCompressionLevel is the ZSTD compression level used for compressing blocks.
	ZSTDCompressionLevel int

	// Damaged, if not nil, is told of a block whose checksum is wrong, by the number of the table and that
	// of the block. Its keys were at least from and below to, which is nil if that is not known.
	// From then on it is also told of that table's sound blocks, with a nil why.
	Damaged func(id uint64, block int, from, to []byte, why error)
`},
			{"options.go", "\t\tDataKey:              dk,\n", "\t\tDataKey:              dk,\n\t\tDamaged:              db.damaged(),\n"},
			{"table/table.go", "func (t *Table) block(idx int, useCache bool) (*Block, error) {\n",
				`func (t *Table) block(idx int, useCache bool) (*Block, error) {
	b, intact, err := t.parseBlock(idx, useCache)
	if intact && !t.hurt.Load() {
		return b, nil
	}
	// Damage may come and go. A block that is intact again must not reach beyond the biggest key that was
	// found without it, and is told of as sound, so that its next damage is new.
	t.hurt.Store(true)
	var from, to []byte
	if idx >= t.offsetsLength() || t.inPlace(idx) { // or else its keys in the index are as wrong as its place
		from, to = t.blockRange(idx)
	}
	if err == nil {
		least, below := from, to
		if intact { // the index may be what is damaged
			least, below = t.smallest, nil
		}
		if err = t.inOrder(b, least, below); err != nil {
			b.decrRef()
		}
	}
	if t.opt.Damaged != nil {
		why := err
		if why == nil && !intact {
			why = errors.New("the checksum is wrong, and the entries are in order")
		}
		t.opt.Damaged(t.id, idx, from, to, why)
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

// intact reports whether the checksum of a block is right. It is compared as it is encoded.
func (b *Block) intact() bool {
	var sum [1 + binary.MaxVarintLen64]byte
	sum[0] = 2 << 3
	n := binary.PutUvarint(sum[1:], uint64(crc32.Checksum(b.data, y.CastagnoliCrcTable)))
	return bytes.Equal(b.checksum, sum[:1+n]) || b.verifyCheckSum() == nil
}

// blockRange returns the first key of a block and that of the next one, or nil.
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

// inOrder returns nil if the entries of a damaged block can be read without harm to others.
func (t *Table) inOrder(b *Block, from, to []byte) (err error) {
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

// parseBlock reads a block, which may be damaged. Tables are mapped: where the disk cannot read, there is a fault,
// which ends the process unless it is a panic.
func (t *Table) parseBlock(idx int, useCache bool) (b *Block, intact bool, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			b, intact, err = nil, false, errors.New("the disk cannot read it")
		default:
			b, intact, err = nil, false, errors.New("its parts cannot be told apart")
		}
	}()
	if idx < t.offsetsLength() && !t.inPlace(idx) {
		return nil, false, errors.New("the index does not say where it is")
	}
	b, err = t.readBlock(idx, useCache)
	return b, err == nil && b.intact(), err
}

func (t *Table) readBlock(idx int, useCache bool) (*Block, error) {
`},
			{"table/table.go", "\t\"fmt\"\n", "\t\"fmt\"\n\t\"hash/crc32\"\n"},
			{"table/table.go", "\t\"path/filepath\"\n", "\t\"path/filepath\"\n\t\"runtime/debug\"\n"},
			{"table/table.go", "type Table struct {\n", "type Table struct {\n\thurt atomic.Bool // a block was damaged\n\n"},
			// A block also counts as corrupt if its position in the index is wrong.
			{"table/table.go", "// block function return ", `// inPlace reports whether a block touches its end of the table, or else one of its neighbours. The other one may be damaged.
func (t *Table) inPlace(idx int) bool {
	var b, other fb.BlockOffset
	switch t.offsets(&b, idx); idx {
	case 0:
		return b.Offset() == 0
	case t.offsetsLength() - 1:
		return int(b.Offset()+b.Len()) == t.indexStart
	}
	return t.offsets(&other, idx-1) && other.Offset()+other.Len() == b.Offset() ||
		t.offsets(&other, idx+1) && b.Offset()+b.Len() == other.Offset()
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
	itr.pass()
}

// pass goes on after blocks that cannot be read.
func (itr *Iterator) pass() {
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
			{"table/iterator.go", "\t} else {\n\t\titr.seekToLast()\n\t}\n", "\t} else {\n\t\titr.seekToLast()\n\t}\n\titr.pass()\n"},
			{"table/iterator.go", "\t} else {\n\t\titr.seekForPrev(key)\n\t}\n", "\t} else {\n\t\titr.seekForPrev(key)\n\t}\n\titr.pass()\n"},
			// A level continues after a table whose remaining blocks are unreadable.
			{"table/iterator.go", "\t}\n\ts.cur.Rewind()\n", "\t}\n\ts.cur.Rewind()\n\ts.pass()\n"},
			{"table/iterator.go", "\ts.cur.Seek(key)\n", "\ts.cur.Seek(key)\n\ts.pass()\n"},
			{"table/iterator.go", "\ts.cur.Next()\n", "\ts.cur.Next()\n\ts.pass()\n}\n\nfunc (s *ConcatIterator) pass() {\n"},
		},
	},
	{
		name:   "corrupt-last-key",
		reason: "A corrupt last key can overlap the next table, and then the database does not open.",
		tests:  []string{"TestCorruptLastKeyDoesNotAffectOtherTables"},
		needs:  "corrupt-block",
		edits: []edit{
			{"util.go", "\t\tif y.CompareKeys(s.tables[j-1].Biggest(), ",
				"\t\ts.tables[j-1].EndBefore(s.tables[j].Smallest())\n\t\tif y.CompareKeys(s.tables[j-1].Biggest(), "},
			{"table/table.go", "// Biggest is its ", `// EndBefore gives up the last block if it is damaged and reaches key. Nobody may use the table yet.
func (t *Table) EndBefore(key []byte) {
	if y.CompareKeys(t.biggest, key) < 0 {
		return
	}
	last := t.offsetsLength() - 1
	if _, intact, _ := t.parseBlock(last, false); !intact {
		from, _ := t.blockRange(last)
		t.biggest = y.Copy(from)
	}
}

// Biggest is its `},
		},
	},
	{
		name: "corrupt-index",
		reason: "An index is verified only when its table is opened. If a bit flips later, a get silently returns an older " +
			"version, and the store assigns a dot twice.",
		tests: []string{"TestCorruptIndexHidesNoRecordSilently"},
		needs: "corrupt-block",
		edits: []edit{
			// Reads recover from this panic. In a compaction, the panic stops the process before any record is dropped.
			{"table/table.go", "\treturn t.fetchIndex().Offsets(ko, i)\n", `	if !t.fetchIndex().Offsets(ko, i) {
		panic("the index of a table has no blocks")
	}
	return true
`},
			// The checksums of a bloom filter take 1/32 of its size on the heap.
			{"table/table.go", "\thasBloomFilter bool\n", "\thasBloomFilter bool\n\tbloom checkedFilter\n"},
			{"table/table.go", "\tt.hasBloomFilter = ", "\tt.bloom = checkFilter(index.BloomFilterBytes())\n\tt.hasBloomFilter = "},
			{"table/table.go", "\tindex := t.fetchIndex()\n\tbf := index.BloomFilterBytes()\n\tmayContain := y.Filter(bf).MayContain(hash)\n",
				"\tmayContain := t.bloom.mayContain(hash)\n"},
			{"table/table.go", "// readTableIndex reads ", `const filterPiece = 64

// checkedFilter is a y.Filter with a checksum for each piece.
type checkedFilter struct {
	bits   []byte
	sums   []uint16
	probes uint8
}

func checkFilter(filter []byte) (f checkedFilter) {
	if last := len(filter) - 1; last > 0 && filter[last] <= 30 {
		f = checkedFilter{filter[:last], make([]uint16, (last+filterPiece-1)/filterPiece), filter[last]}
	}
	for i := range f.sums {
		f.sums[i] = f.sum(i)
	}
	return f
}

func (f *checkedFilter) sum(piece int) uint16 {
	return uint16(crc32.Checksum(f.bits[piece*filterPiece:min((piece+1)*filterPiece, len(f.bits))], y.CastagnoliCrcTable))
}

// mayContain looks at the bits that y.Filter looks at.
func (f *checkedFilter) mayContain(hash uint32) bool {
	step := hash>>17 | hash<<15
	for i := range uint32(f.probes) {
		bit := (hash + i*step) % uint32(8*len(f.bits))
		if piece := int(bit / 8 / filterPiece); f.bits[bit/8]>>(bit%8)&1 == 0 && f.sum(piece) == f.sums[piece] {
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
