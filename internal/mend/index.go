package main

// indexChecks keep a table's index from hiding a key. Badger verifies an index once, but it is mapped, and may come from the disk
// again and again. A get would then find an older version, and the store would mint a dot a second time.
var indexChecks = []edit{
	// Damage is a panic, which reads recover from. It still ends the process in a compaction, before that drops anything.
	{"table/table.go", "\treturn t.fetchIndex().Offsets(ko, i)\n", `	if !t.fetchIndex().Offsets(ko, i) {
		panic("the index of a table has no blocks")
	}
	return true
`},

	// A bloom filter is believed only where it has the checksum that it had at first. These take 1/32 of the filter, on the heap.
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

	// The keys of the index only say where a search begins. It ends by the keys of the blocks, which have checksums.
	// The return cuts off how Badger ended it, so that this edit need not quote all of that.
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

	// A block counts as damaged if the index has another one in its place. parseBlock asks.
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
}
