package main

// takeFromArena is a text that Badger has three times.
const takeFromArena = `	n := s.n.Add(l)
	y.AssertTruef(int(n) <= len(s.buf),
		"Arena too small, toWrite:%d newTotal:%d limit:%d",
		l, n, len(s.buf))
`

// speedups spare work and change no result. A store is as right without them.
var speedups = []edit{
	// A get passes over each table that has nothing newer than what it has found. It read every version that a key has had.
	{"levels.go", "h.get(key) // Calls", "h.get(key, maxVs.Version) // Calls"},
	{"level_handler.go", "levelHandler) get(key []byte) (", "levelHandler) get(key []byte, found uint64) ("},
	{"level_handler.go", "\t\tif th.DoesNotHave(hash) {\n", "\t\tif th.MaxVersion() <= max(found, maxVs.Version) || th.DoesNotHave(hash) {\n"},

	// A value is copied twice instead of four times. What a get finds is a copy, or lies in a memtable and never changes.
	{"txn.go", "\titem.vptr = y.SafeCopy(item.vptr, vs.Value)\n", "\titem.vptr = vs.Value\n"},
	{"iterator.go", "\t\treturn y.SafeCopy(dst, item.val), item.err\n\t}\n", `		return y.SafeCopy(dst, item.val), item.err
	}
	if item.meta&bitValuePointer == 0 {
		return y.SafeCopy(dst, item.vptr), nil
	}
`},

	// A commit writes on its own goroutine, where its entries are in the processor's cache. It went through two others.
	{"db.go", "\tdb.writeCh <- req // Handled in doWrites.\n", `	if err := db.writeRequests([]*request{req}); err != nil {
		db.opt.Errorf("writeRequests: %v", err)
	}
`},
	{"db.go", "(entries []*Entry) (*request, error) {\n", "(entries []*Entry) (*request, error) {\n\tdb.writing.Lock()\n\tdefer db.writing.Unlock()\n"},
	{"db.go", "\twriteCh   chan *request\n", "\twriteCh chan *request\n\twriting sync.Mutex\n"},
	{"db.go", "\tclosedCase:\n", "\tclosedCase:\n\t\tdb.writing.Lock() // Close waits for a commit, as it did\n\t\tdefer db.writing.Unlock()\n"},
	// An entry of the log is encoded without four allocations.
	{"memtable.go", "\thash := crc32.New(y.CastagnoliCrcTable)\n", `	if !lf.encryptionEnabled() {
		buf.Grow(maxHeaderSize + len(e.Key) + len(e.Value) + crc32.Size)
		b := buf.AvailableBuffer()
		b = append(append(b[:h.Encode(b[:maxHeaderSize])], e.Key...), e.Value...)
		return buf.Write(binary.BigEndian.AppendUint32(b, crc32.Checksum(b, y.CastagnoliCrcTable)))
	}
	hash := crc32.New(y.CastagnoliCrcTable)
`},
	// Values fill a memtable from its end, so that a search finds nodes and keys close together. The checks allocate nothing.
	{"skl/arena.go", "\tn   atomic.Uint32\n", "\tn, values atomic.Uint32\n"},
	{"skl/arena.go", "\treturn int64(s.n.Load())\n}\n", `	return int64(s.n.Load()) + int64(s.values.Load())
}

// take adds l bytes to one end of the arena, and returns how many that has now.
func (s *Arena) take(end *atomic.Uint32, l uint32) uint32 {
	n := end.Add(l)
	if s.size() > int64(len(s.buf)) {
		y.AssertTruef(false, "Arena too small, toWrite:%d newTotal:%d limit:%d", l, s.size(), len(s.buf))
	}
	return n
}
`},
	{"skl/arena.go", "nodeAlign)\n" + takeFromArena, "nodeAlign)\n\tn := s.take(&s.n, l)\n"},
	{"skl/arena.go", "len(key))\n" + takeFromArena, "len(key))\n\tn := s.take(&s.n, l)\n"},
	{"skl/arena.go", "EncodedSize()\n" + takeFromArena + "\tm := n - l\n", "EncodedSize()\n\tm := uint32(len(s.buf)) - s.take(&s.values, l)\n"},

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
