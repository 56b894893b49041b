package main

// speedups spare work and change no result. A store is as right without them.
var speedups = []edit{
	// A get passes over each table that has nothing newer than what it has found. It read every version that a key has had.
	{"levels.go", "h.get(key) // Calls", "h.get(key, maxVs.Version) // Calls"},
	{"level_handler.go", "levelHandler) get(key []byte) (", "levelHandler) get(key []byte, found uint64) ("},
	{"level_handler.go", "\t\tif th.DoesNotHave(hash) {\n", "\t\tif th.MaxVersion() <= max(found, maxVs.Version) || th.DoesNotHave(hash) {\n"},
	// A table remembers where its bloom filter lies. The way through the index is as dear as the filter.
	{"table/table.go", "\thasBloomFilter bool\n", "\thasBloomFilter bool\n\tbloom []byte\n"},
	{"table/table.go", "\tt.hasBloomFilter = ", "\tt.bloom = index.BloomFilterBytes()\n\tt.hasBloomFilter = "},
	{"table/table.go", "\tindex := t.fetchIndex()\n\tbf := index.BloomFilterBytes()\n", "\tbf := t.bloom\n"},

	// A value is copied twice instead of four times. What a get finds is a copy, or lies in a memtable and never changes.
	{"txn.go", "\titem.vptr = y.SafeCopy(item.vptr, vs.Value)\n", "\titem.vptr = vs.Value\n"},
	{"iterator.go", "\t\treturn y.SafeCopy(dst, item.val), item.err\n\t}\n", `		return y.SafeCopy(dst, item.val), item.err
	}
	if item.meta&bitValuePointer == 0 {
		return y.SafeCopy(dst, item.vptr), nil
	}
`},

	// A flush leaves out the versions that no reader can see, as a compaction does. Keys that are written often fill fewer tables.
	{"db.go", "buildL0Table(itr, nil, bopts)", "buildL0Table(itr, nil, bopts, db.orc.discardAtOrBelow())"},
	{"db.go", "bopts table.Options) *table.Builder {\n", "bopts table.Options, discard uint64) *table.Builder {\n\tvar newer []byte\n"},
	{"db.go", "\t\tvs := iter.Value()\n\t\tvar vp valuePointer\n", `		if y.SameKey(newer, iter.Key()) && y.ParseTs(newer) <= discard {
			continue
		}
		newer = iter.Key()
		vs := iter.Value()
		var vp valuePointer
`},

	// The store tells the kernel not to read ahead in tables. Who walks through one asks for the next pages instead of waiting
	// for each of them.
	{"table/iterator.go", "\t\"sort\"\n", "\t\"os\"\n\t\"runtime\"\n\t\"sort\"\n\t\"time\"\n\t\"unsafe\"\n\n\t\"golang.org/x/sys/unix\"\n"},
	{"table/iterator.go", "func (itr *Iterator) next() {\n", `// readAhead asks for the pieces of the table that follow those which a block begins.
func (t *Table) readAhead(idx int) {
	const piece = 128 << 10 // Linux may cut a longer wish short
	defer func() { _ = recover() }() // a damaged index is reported when the block is read
	var b fb.BlockOffset
	if idx >= t.offsetsLength() || !t.offsets(&b, idx) {
		return
	}
	from, to := int(b.Offset()), int(b.Offset()+b.Len())
	for at := (from/piece + 2) * piece; at <= to+piece && at < len(t.Data); at += piece {
		_ = unix.Madvise(t.Data[at:min(at+piece, len(t.Data))], unix.MADV_WILLNEED) // without it the pages come one by one
	}
}

func (itr *Iterator) next() {
`},
	{"table/iterator.go", "\t\titr.bpos++\n\t\titr.bi.data = nil\n", "\t\titr.bpos++\n\t\titr.bi.data = nil\n\t\titr.t.readAhead(itr.bpos)\n"},

	// A block lies in two pages. As faults these are two reads of the disk, and each keeps a processor from all other goroutines.
	// System calls avoid both, but would add a third to a get from memory. So a table makes them only after a slow read, and for
	// as long as it misses blocks in memory.
	{"table/table.go", "\tsmallest, biggest []byte", "\tcold atomic.Int32 // how many more blocks are fetched\n\tsmallest, biggest []byte"},
	{"table/iterator.go", "itr.t.block(blockIdx, itr.useCache())", "itr.t.seekBlock(blockIdx, itr.useCache())"},
	{"table/iterator.go", "func (itr *Iterator) seekHelper(", `// seekBlock returns a block that was not read ahead.
func (t *Table) seekBlock(idx int, useCache bool) (*Block, error) {
	const slow, afterSlow, afterMiss = 40 * time.Microsecond, 1, 16
	if t.cold.Load() > 0 {
		if t.cold.Add(-1); t.fetch(idx) {
			t.cold.Store(afterMiss)
		}
	}
	began := time.Now()
	block, err := t.block(idx, useCache)
	if runtime.GOOS == "linux" && time.Since(began) > slow && t.cold.Load() <= 0 {
		t.cold.Store(afterSlow)
	}
	return block, err
}

// fetch reads a block from the disk if it is not in memory, and reports that. After an error the pages come as faults.
func (t *Table) fetch(idx int) bool {
	const populateRead = 22 // MADV_POPULATE_READ of Linux 5.14
	defer func() { _ = recover() }() // a damaged index is reported when the block is read
	var b fb.BlockOffset
	if idx >= t.offsetsLength() || !t.offsets(&b, idx) {
		return false
	}
	to := min(int(b.Offset())+int(b.Len()), len(t.Data))
	pages := t.Data[min(int(b.Offset()), to)&^(os.Getpagesize()-1) : to]
	there := make([]byte, (len(pages)+os.Getpagesize()-1)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(unsafe.SliceData(pages))), uintptr(len(pages)), uintptr(unsafe.Pointer(unsafe.SliceData(there))))
	if errno != 0 || bytes.IndexByte(there, 0) < 0 {
		return false
	}
	_, _ = unix.Madvise(pages, unix.MADV_WILLNEED), unix.Madvise(pages, populateRead)
	return true
}

func (itr *Iterator) seekHelper(`},
}
