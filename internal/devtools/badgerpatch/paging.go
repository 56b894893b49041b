package main

// pagingPatches announce each access to a table's mapping to storage/internal/diskwait.
var pagingPatches = []patch{
	{
		name: "load-pages",
		reason: "A page fault holds one of Go's processors until the disk responds, so a few cold reads stop the whole " +
			"process. Each page of a block also takes a disk operation of its own. A page fault whose read fails slowly may never end.",
		tests: []string{"TestColdReadsCauseNoMajorFaults", "TestFailedLoadIsNotTouched", "TestEvictionDuringALoadCausesNoFault"},
		edits: []edit{
			{"options.go", "\t\tDataKey:              dk,\n", "\t\tDataKey:              dk,\n\t\tPagers:               db.pagerSource(),\n"},
			{"options.go", "func buildTableOptions(", `func (db *DB) pagerSource() table.PagerSource {
	source, _ := db.opt.Logger.(table.PagerSource)
	return source
}

func buildTableOptions(`},
			{"table/table.go", "type Options struct {\n", "type Options struct {\n\tPagers PagerSource // may be nil\n\n"},
			{"table/table.go", "type Table struct {\n", "type Table struct {\n\tpager  Pager // may be nil\n\tlayout indexLayout\n\n"},
			{"table/table.go", "\tvar bo fb.BlockOffset\n\ty.AssertTrue(index.Offsets(&bo, 0))\n",
				"\tt.findLayout(index)\n\n\tvar bo fb.BlockOffset\n\ty.AssertTrue(index.Offsets(&bo, 0))\n"},
			{"table/table.go", "initIndex() (*fb.BlockOffset, error) {\n", `initIndex() (*fb.BlockOffset, error) {
	if t.opt.Pagers != nil && t.Fd != nil && !t.shouldDecrypt() {
		t.pager = t.opt.Pagers.NewPager(t.Fd, t.Data)
	}
`},

			// These are the accesses to blocks, to the index and to the bloom filter.
			{"table/table.go", "\treturn t.Bytes(off, sz)\n", "\tif t.pager != nil {\n\t\tt.mustSucceed(t.pager.Load(off, sz))\n\t}\n\treturn t.Bytes(off, sz)\n"},
			{"table/iterator.go", "\t\treturn y.CompareKeys(ko.KeyBytes(), key) > 0\n\t})\n",
				"\t\treturn y.CompareKeys(ko.KeyBytes(), key) > 0\n\t})\n\titr.t.loadBlockPair(idx, key)\n"},
			{"table/table.go", "offsets(ko *fb.BlockOffset, i int) bool {\n",
				"offsets(ko *fb.BlockOffset, i int) bool {\n\tif t.pager != nil && !t.pager.IsIndexInMemory(t.indexStart) {\n\t\tt.loadTogether(func() { t.loadIndexEntry(i) })\n\t}\n"},
			{"table/table.go", "\"DoesNotHave_ALL\", 1)\n",
				"\"DoesNotHave_ALL\", 1)\n\tif t.pager != nil && !t.pager.IsIndexInMemory(t.indexStart) {\n\t\tt.loadTogether(func() { t.loadFilterBits(hash) })\n\t}\n"},

			// An iterator can stay in one block for minutes.
			{"table/iterator.go", "\tbpos int\n", "\tbpos int\n\tepoch uint32 // in which the current block was last known to be in memory\n"},
			{"table/iterator.go", "\titr.bi.next()\n", "\titr.reloadBlock()\n\titr.bi.next()\n"},
			{"table/iterator.go", "\titr.bi.prev()\n", "\titr.reloadBlock()\n\titr.bi.prev()\n"},
			{"table/iterator.go", "\tret.Decode(itr.bi.val)\n", "\titr.reloadBlock()\n\tret.Decode(itr.bi.val)\n"},
			{"table/iterator.go", "func (itr *Iterator) reset() {\n", `// reloadBlock loads the current block again if it may have been evicted.
func (itr *Iterator) reloadBlock() {
	pager, block := itr.t.pager, itr.bi.block
	if pager == nil || block == nil {
		return
	}
	if epoch := pager.Epoch(); epoch != itr.epoch {
		itr.t.mustLoad(block.offset, len(block.data))
		itr.epoch = epoch
	}
}

func (itr *Iterator) reset() {
`},

			{"table/table.go", "// KeySplits splits the table ", `// Pager brings ranges of a table's file into memory. It accepts any range.
type Pager = interface {
	Load(offset, size int) (failedAt int, ok bool)
	IsInMemory(offset, size int) bool
	IsIndexInMemory(indexStart int) bool
	Epoch() uint32
}

// PagerSource is an optional interface of the logger.
type PagerSource interface {
	NewPager(file *os.File, data []byte) Pager
}

// failedLoad is the address of a byte that could not be loaded.
type failedLoad uintptr

func (failedLoad) Error() string   { return "the disk cannot read a page of a table" }
func (f failedLoad) Addr() uintptr { return uintptr(f) }

// mustSucceed takes the result of a load. After a failure, it panics as an access to the page would,
// but without waiting for the disk again.
func (t *Table) mustSucceed(failedAt int, ok bool) {
	if !ok {
		panic(failedLoad(uintptr(unsafe.Pointer(unsafe.SliceData(t.Data))) + uintptr(failedAt)))
	}
}

func (t *Table) mustLoad(offset, size int) { t.mustSucceed(t.pager.Load(offset, size)) }

// loadTogether runs a series of loads. It repeats a series that has outlasted its epoch, because the
// earlier pages can be evicted while a later load waits.
func (t *Table) loadTogether(loadAll func()) {
	const maxPasses = 3
	for range maxPasses {
		epoch := t.pager.Epoch()
		loadAll()
		if t.pager.Epoch() == epoch {
			return
		}
	}
}

// indexLayout locates the parts of the index, which is a FlatBuffer, in the file.
type indexLayout struct {
	rootSize     int
	entries      int // the vector of references to the entries
	filter       int
	filterBits   uint32
	filterProbes uint32
}

func (t *Table) findLayout(index *fb.TableIndex) {
	if t.pager == nil {
		return
	}

	const entriesField = 4
	root := index.Table()
	t.layout.rootSize = int(root.Vector(flatbuffers.UOffsetT(root.Offset(entriesField))))
	t.layout.entries = t.indexStart + t.layout.rootSize
	if filter := index.BloomFilterBytes(); len(filter) > 1 {
		t.layout.filter = cap(t.Data) - cap(filter)
		t.layout.filterBits = uint32(8 * (len(filter) - 1))
		t.layout.filterProbes = uint32(filter[len(filter)-1])
		t.layout.rootSize = min(t.layout.rootSize, t.layout.filter-t.indexStart)
	}
}

// loadInt loads and returns an integer of the index. It returns 0 for an offset outside the index.
func (t *Table) loadInt(offset int) int {
	if offset < t.indexStart || offset > len(t.Data)-4 {
		return 0
	}
	t.mustLoad(offset, 4)
	return int(flatbuffers.GetInt32(t.Data[offset:]))
}

// loadIndexEntry loads all that is needed to read the position and the first key of block i.
func (t *Table) loadIndexEntry(i int) {
	const maxEntrySize, maxVtableSize, keyField = 20, 10, 4
	t.mustLoad(t.indexStart, t.layout.rootSize)

	reference := t.layout.entries + 4*i
	entry := reference + t.loadInt(reference)
	t.mustLoad(entry, maxEntrySize)

	vtable := entry - t.loadInt(entry)
	t.mustLoad(vtable, maxVtableSize)

	reference = entry + int(uint16(t.loadInt(vtable+keyField)))
	key := reference + t.loadInt(reference)
	t.mustLoad(key+4, int(uint16(t.loadInt(key))))
}

// loadFilterBits loads the chunks of the bloom filter that a search for hash probes.
func (t *Table) loadFilterBits(hash uint32) {
	const chunk = 64
	step := hash>>17 | hash<<15
	for i := range t.layout.filterProbes {
		bit := (hash + i*step) % t.layout.filterBits
		t.mustLoad(t.layout.filter+int(bit/8)/chunk*chunk, chunk)
		if t.Data[t.layout.filter+int(bit/8)]>>(bit%8)&1 == 0 {
			return
		}
	}
}

// loadBlockPair loads the blocks idx-1 and idx in one operation if block idx starts with a version of
// key. A seek then needs both blocks, because the earlier block may end with a newer version.
// A failure is reported when its block is read.
func (t *Table) loadBlockPair(idx int, key []byte) {
	if t.pager == nil || idx == 0 || idx >= t.offsetsLength() {
		return
	}
	var first, second fb.BlockOffset
	if !t.offsets(&second, idx) || !y.SameKey(second.KeyBytes(), key) {
		return
	}

	secondLen := second.Len() // The entry can be evicted while the other entry is loaded.
	if t.offsets(&first, idx-1) {
		t.pager.Load(int(first.Offset()), int(first.Len()+secondLen))
	}
}

// KeySplits splits the table `},
			{"table/table.go", "\t\"google.golang.org/protobuf/proto\"\n",
				"\tflatbuffers \"github.com/google/flatbuffers/go\"\n\t\"google.golang.org/protobuf/proto\"\n"},
		},
	},
}
