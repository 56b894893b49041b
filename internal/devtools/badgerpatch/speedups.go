package main

// speedups save work and change no result. docs/design/badger-patches.md records the measured gain of each.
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
		name:   "memtable-filter",
		reason: "A memtable has no bloom filter, so a get searches its skip list for every new key, and for every key that is only in the tables.",
		tests:  []string{"TestMemTableFilterRulesOutOnlyMissingKeys"},
		edits: []edit{
			{"skl/skl.go", "\tOnClose func()\n", "\tOnClose func()\n\tfilter  []atomic.Uint64 // a bloom filter of the keys without their versions\n"},
			{"skl/skl.go", "head: head, arena: arena}", "head: head, arena: arena, filter: make([]atomic.Uint64, 1+arenaSize/1024)}"},
			{"skl/skl.go", "\ts.arena = nil\n", "\ts.arena = nil\n\ts.filter = nil\n"},
			{"skl/skl.go", "func (s *Skiplist) getHeight() ", `// filterBits returns the bits of a key. They are all in one word, so that they cost one cache miss.
func (s *Skiplist) filterBits(key []byte) (word *atomic.Uint64, bits uint64) {
	hash := z.MemHash(y.ParseKey(key))
	return &s.filter[hash>>18%uint64(len(s.filter))], 1<<(hash&63) | 1<<(hash>>6&63) | 1<<(hash>>12&63)
}

// MayContain returns false only if no version of the key has been put.
func (s *Skiplist) MayContain(key []byte) bool {
	word, bits := s.filterBits(key)
	return word.Load()&bits == bits
}

func (s *Skiplist) getHeight() `},
			{"skl/skl.go", "Put(key []byte, v y.ValueStruct) {\n", "Put(key []byte, v y.ValueStruct) {\n\tword, bits := s.filterBits(key)\n\tword.Or(bits)\n"},
			{"skl/skl.go", "Get(key []byte) y.ValueStruct {\n", `Get(key []byte) y.ValueStruct {
	if !s.MayContain(key) {
		return y.ValueStruct{}
	}
`},
		},
	},
	{
		name:   "narrow-iterator",
		reason: "An iterator's prefix cannot change, so a list would need a new iterator for each partition.",
		tests:  []string{"TestNamesReuseTheirIterator"},
		edits: []edit{
			{"iterator.go", "func hasPrefix(it *Iterator) bool {\n", `// Narrow replaces the prefix with one that starts with the original prefix. A Seek must follow.
func (it *Iterator) Narrow(prefix []byte) { it.opt.Prefix = prefix }

func hasPrefix(it *Iterator) bool {
`},
		},
	},
	{
		name:   "scan-read-ahead",
		reason: "The store turns off the kernel's read-ahead for tables, so a scan would wait for each page separately.",
		tests:  []string{"TestScansReadAhead"},
		needs:  []string{"load-pages"},
		edits: []edit{
			{"table/iterator.go", "\t\"sort\"\n", "\t\"sort\"\n\n\t\"golang.org/x/sys/unix\"\n"},
			{"table/iterator.go", "func (itr *Iterator) next() {\n", `// readAhead is called when a scan enters block idx. A sorted list returns to each
// table with new iterators, so a long scan is recognized by the pages that it has left in memory.
func (t *Table) readAhead(idx int) {
	const chunk = 128 << 10 // Linux may truncate a larger request.
	const window = 32 << 10 // On a network volume, this costs no more than one block.
	defer func() { _ = recover() }() // A corrupt or unreadable index is reported when the block is read.
	var b fb.BlockOffset
	if idx >= t.offsetsLength() || !t.offsets(&b, idx) {
		return
	}
	from, to := int(b.Offset()), int(b.Offset()+b.Len())
	isLongScan := func() bool { return t.pager == nil || from >= window && t.pager.IsInMemory(from-window, window) }

	if t.pager != nil && !t.pager.IsInMemory(from, to-from) {
		size := window
		if isLongScan() {
			size = chunk
		}
		t.pager.Load(from, max(size, to-from))
	}

	// The kernel prefetches a chunk for each boundary that the block crosses, and so stays one chunk ahead.
	for at := (from/chunk + 2) * chunk; at <= to+chunk && at < len(t.Data) && isLongScan(); at += chunk {
		_ = unix.Madvise(t.Data[at:min(at+chunk, len(t.Data))], unix.MADV_WILLNEED) // After an error, the pages are faulted in one by one.
	}
}

func (itr *Iterator) next() {
`},
			{"table/iterator.go", "\t\titr.bpos++\n\t\titr.bi.data = nil\n", "\t\titr.bpos++\n\t\titr.bi.data = nil\n\t\titr.t.readAhead(itr.bpos)\n"},

			// An export scans the other replicas with gets in key order.
			{"table/table.go", "t.pager.Load(off, sz)", "t.loadWithReadAhead(off, sz)"},
			{"table/table.go", "t.pager.Load(int(first.Offset()),", "t.loadWithReadAhead(int(first.Offset()),"},
			{"table/table.go", "func (t *Table) read(", `// loadWithReadAhead loads a block. It also loads the following blocks if the pages in memory end
// exactly at this block, which is rare after random reads. Only a failure in the block itself counts.
func (t *Table) loadWithReadAhead(offset, size int) (failedAt int, ok bool) {
	const history, window, probeStep = 16 << 10, 48 << 10, 8 << 10
	if t.pager.IsInMemory(offset, size) {
		return 0, true
	}

	isSequential := offset >= history && t.pager.IsInMemory(offset-history, history)
	for ahead := probeStep; isSequential && ahead <= window; ahead += probeStep {
		isSequential = !t.pager.IsInMemory(offset+size+ahead, 1)
	}

	blockEnd := offset + size
	if isSequential {
		size += window
	}
	failedAt, ok = t.pager.Load(offset, size)
	return failedAt, ok || failedAt >= blockEnd
}

func (t *Table) read(`},
		},
	},
}
