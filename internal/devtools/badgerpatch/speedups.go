package main

// arenaAllocation is code that occurs three times in Badger.
const arenaAllocation = `	n := s.n.Add(l)
	y.AssertTruef(int(n) <= len(s.buf),
		"Arena too small, toWrite:%d newTotal:%d limit:%d",
		l, n, len(s.buf))
`

// speedups save work and change no result. docs/internals/badger-patches.md records the measured gain of each.
var speedups = []patch{
	{
		name:   "skip-older-tables",
		reason: "A get searches every table that has the key, even if the table has nothing newer than the version already found.",
		tests:  []string{"TestGetSkipsOlderTables"},
		edits: []edit{
			{"levels.go", "h.get(key) // Calls", "h.get(key, maxVs.Version) // Calls"},
			{"level_handler.go", "levelHandler) get(key []byte) (", "levelHandler) get(key []byte, foundVersion uint64) ("},
			{"level_handler.go", "\t\tif th.DoesNotHave(hash) {\n", "\t\tif th.MaxVersion() <= max(foundVersion, maxVs.Version) || th.DoesNotHave(hash) {\n"},
		},
	},
	{
		name:   "value-copies",
		reason: "A get copies its value twice more than necessary.",
		tests:  []string{"TestGetCopiesItsValueOnce"},
		edits: []edit{
			// The value is already a copy, or is in a memtable and never changes.
			{"txn.go", "\titem.vptr = y.SafeCopy(item.vptr, vs.Value)\n", "\titem.vptr = vs.Value\n"},
			{"iterator.go", "\t\treturn y.SafeCopy(dst, item.val), item.err\n\t}\n", `		return y.SafeCopy(dst, item.val), item.err
	}
	if item.meta&bitValuePointer == 0 {
		return y.SafeCopy(dst, item.vptr), nil
	}
`},
		},
	},
	{
		name:   "inline-commit",
		reason: "A commit passes through two other goroutines.",
		tests:  []string{"TestCommitWritesOnItsOwnGoroutine"},
		edits: []edit{
			{"db.go", "\tdb.writeCh <- req // Handled in doWrites.\n", `	if err := db.writeRequests([]*request{req}); err != nil {
		db.opt.Errorf("writeRequests: %v", err)
	}
`},
			{"db.go", "(entries []*Entry) (*request, error) {\n",
				"(entries []*Entry) (*request, error) {\n\tdb.commitLock.Lock()\n\tdefer db.commitLock.Unlock()\n"},
			{"db.go", "\twriteCh   chan *request\n", "\twriteCh chan *request\n\tcommitLock sync.Mutex\n"},
			{"db.go", "\tclosedCase:\n",
				"\tclosedCase:\n\t\tdb.commitLock.Lock() // Close must wait for a commit in flight.\n\t\tdefer db.commitLock.Unlock()\n"},
		},
	},
	{
		name:   "log-encoding",
		reason: "Encoding an entry of the log allocates memory.",
		tests:  []string{"TestLogEntriesAreEncodedWithoutAllocating"},
		edits: []edit{
			{"memtable.go", "\thash := crc32.New(y.CastagnoliCrcTable)\n", `	if !lf.encryptionEnabled() {
		buf.Grow(maxHeaderSize + len(e.Key) + len(e.Value) + crc32.Size)
		b := buf.AvailableBuffer()
		b = append(append(b[:h.Encode(b[:maxHeaderSize])], e.Key...), e.Value...)
		return buf.Write(binary.BigEndian.AppendUint32(b, crc32.Checksum(b, y.CastagnoliCrcTable)))
	}
	hash := crc32.New(y.CastagnoliCrcTable)
`},
		},
	},
	{
		name:   "memtable-arena",
		reason: "A memtable's bounds checks allocate memory, and its values lie between the keys that a search compares.",
		tests:  []string{"TestMemTableInsertDoesNotAllocate"},
		edits: []edit{
			{"skl/arena.go", "\tn   atomic.Uint32\n", "\tn, values atomic.Uint32\n"},
			{"skl/arena.go", "\treturn int64(s.n.Load())\n}\n", `	return int64(s.n.Load()) + int64(s.values.Load())
}

// allocate reserves l bytes at one end of the arena, and returns the total that is reserved at that end.
// Nodes and keys grow from the front (s.n), and values grow from the back (s.values).
func (s *Arena) allocate(end *atomic.Uint32, l uint32) uint32 {
	n := end.Add(l)
	if s.size() > int64(len(s.buf)) {
		y.AssertTruef(false, "Arena too small, toWrite:%d newTotal:%d limit:%d", l, s.size(), len(s.buf))
	}
	return n
}
`},
			{"skl/arena.go", "nodeAlign)\n" + arenaAllocation, "nodeAlign)\n\tn := s.allocate(&s.n, l)\n"},
			{"skl/arena.go", "len(key))\n" + arenaAllocation, "len(key))\n\tn := s.allocate(&s.n, l)\n"},
			{"skl/arena.go", "EncodedSize()\n" + arenaAllocation + "\tm := n - l\n", "EncodedSize()\n\tm := uint32(len(s.buf)) - s.allocate(&s.values, l)\n"},
		},
	},
	{
		name:   "flush-old-versions",
		reason: "A flush writes versions that no reader can see.",
		tests:  []string{"TestFlushLeavesOldVersionsOut"},
		edits: []edit{
			{"db.go", "buildL0Table(itr, nil, bopts)", "buildL0Table(itr, nil, bopts, db.orc.discardAtOrBelow())"},
			{"db.go", "bopts table.Options) *table.Builder {\n", "bopts table.Options, discardTs uint64) *table.Builder {\n\tvar prevKey []byte\n"},
			{"db.go", "\t\tvs := iter.Value()\n\t\tvar vp valuePointer\n", `		if y.SameKey(prevKey, iter.Key()) && y.ParseTs(prevKey) <= discardTs {
			continue
		}
		prevKey = iter.Key()
		vs := iter.Value()
		var vp valuePointer
`},
		},
	},
	{
		name:   "scan-read-ahead",
		reason: "The store turns off the kernel's read-ahead for tables, so a scan would wait for each page separately.",
		tests:  []string{"TestScansReadAhead"},
		edits: []edit{
			{"table/iterator.go", "\t\"sort\"\n", "\t\"sort\"\n\n\t\"golang.org/x/sys/unix\"\n"},
			{"table/iterator.go", "func (itr *Iterator) next() {\n", `// readAhead asks the kernel to prefetch a chunk of the table for each
// chunk boundary that block idx crosses, so that the prefetching stays one chunk ahead of a scan.
func (t *Table) readAhead(idx int) {
	const chunk = 128 << 10 // Linux may truncate a larger request.
	defer func() { _ = recover() }() // A corrupt index is reported when the block is read.
	var b fb.BlockOffset
	if idx >= t.offsetsLength() || !t.offsets(&b, idx) {
		return
	}
	from, to := int(b.Offset()), int(b.Offset()+b.Len())
	for at := (from/chunk + 2) * chunk; at <= to+chunk && at < len(t.Data); at += chunk {
		_ = unix.Madvise(t.Data[at:min(at+chunk, len(t.Data))], unix.MADV_WILLNEED) // After an error, the pages are faulted in one by one.
	}
}

func (itr *Iterator) next() {
`},
			{"table/iterator.go", "\t\titr.bpos++\n\t\titr.bi.data = nil\n", "\t\titr.bpos++\n\t\titr.bi.data = nil\n\t\titr.t.readAhead(itr.bpos)\n"},
		},
	},
	{
		name: "cold-blocks",
		reason: "A block that is not in memory is read by one page fault per page, and each fault blocks a CPU for all " +
			"goroutines.",
		tests: []string{"TestTableFetchesBlocksWhileTheyAreCold"},
		needs: "scan-read-ahead",
		edits: []edit{
			{"table/iterator.go", "\t\"io\"\n", "\t\"io\"\n\t\"os\"\n\t\"runtime\"\n\t\"time\"\n\t\"unsafe\"\n"},
			// The system calls would slow down reads from memory. A table therefore makes them only after a slow read, and only
			// while it keeps missing blocks.
			{"table/table.go", "\tsmallest, biggest []byte",
				"\tprefetchBudget atomic.Int32 // number of seeks that will still prefetch their block\n\tsmallest, biggest []byte"},
			{"table/iterator.go", "itr.t.block(blockIdx, itr.useCache())", "itr.t.seekBlock(blockIdx, itr.useCache())"},
			{"table/iterator.go", "func (itr *Iterator) seekHelper(", `// seekBlock returns the block for a seek, which read-ahead does not
// cover. After a slow read, the next seek prefetches its block.
// Each block that was not in memory extends the prefetching.
func (t *Table) seekBlock(idx int, useCache bool) (*Block, error) {
	const slowRead, budgetAfterSlowRead, budgetAfterMiss = 40 * time.Microsecond, 1, 16
	if t.prefetchBudget.Load() > 0 {
		if t.prefetchBudget.Add(-1); t.prefetchBlock(idx) {
			t.prefetchBudget.Store(budgetAfterMiss)
		}
	}
	start := time.Now()
	block, err := t.block(idx, useCache)
	if runtime.GOOS == "linux" && time.Since(start) > slowRead && t.prefetchBudget.Load() <= 0 {
		t.prefetchBudget.Store(budgetAfterSlowRead)
	}
	return block, err
}

// prefetchBlock reads block idx from the disk if any of its pages is not in memory, and reports whether that
// was the case. It ignores errors, because the pages are then faulted in when the block is read.
func (t *Table) prefetchBlock(idx int) bool {
	const populateRead = 22 // MADV_POPULATE_READ of Linux 5.14
	defer func() { _ = recover() }() // A corrupt index is reported when the block is read.
	var b fb.BlockOffset
	if idx >= t.offsetsLength() || !t.offsets(&b, idx) {
		return false
	}
	to := min(int(b.Offset())+int(b.Len()), len(t.Data))
	pages := t.Data[min(int(b.Offset()), to)&^(os.Getpagesize()-1) : to]
	resident := make([]byte, (len(pages)+os.Getpagesize()-1)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(unsafe.SliceData(pages))), uintptr(len(pages)), uintptr(unsafe.Pointer(unsafe.SliceData(resident))))
	if errno != 0 || bytes.IndexByte(resident, 0) < 0 {
		return false
	}
	_, _ = unix.Madvise(pages, unix.MADV_WILLNEED), unix.Madvise(pages, populateRead)
	return true
}

func (itr *Iterator) seekHelper(`},
		},
	},
}
