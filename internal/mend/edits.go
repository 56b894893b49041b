package main

import "slices"

// edit replaces a text of a source file of Badger by another one.
type edit struct {
	file     string // below the module's root, with slashes
	old, new string // old stands there exactly once
}

// collectTables is a text of Badger's compaction that moves.
const collectTables = `	var newTables []*table.Table
	var wg sync.WaitGroup
	wg.Add(1)
	go func() {
		defer wg.Done()
		for t := range res {
			newTables = append(newTables, t)
		}
	}()
`

// edits are all that is changed.
var edits = slices.Concat(corrections, speedups, indexChecks, spaceChecks)

// corrections mend faults. docs/internals/badger-patches.md describes these for Badger's maintainers; the
// package document of storage says what the store makes of it.
var corrections = []edit{
	// How the store knows that it runs on the mended source.
	{"db.go", "// Open returns a new DB object.\n", `// Mended tells users of this copy that it is one.
func (db *DB) Mended() {}

// damaged returns who wants to know of damaged blocks, or nil.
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

	// A compaction whose tables cannot all be written must fail. The error was evaluated when its table
	// had not been begun; and whoever saw it first took it away from the one who decides.
	{"levels.go", "\t\t\tdefer inflightBuilders.Done(err)\n", "\t\t\tdefer func() { inflightBuilders.Done(err) }()\n"},
	{"y/y.go", "\t\tt.errCh <- err\n", `		select {
		case t.errCh <- err:
		default: // there are others
		}
`},
	{"y/y.go", "\t\tcase err := <-t.errCh:\n\t\t\tif err != nil {\n", `		case err := <-t.errCh:
			if err != nil {
				select {
				case t.errCh <- err: // for Finish
				default:
				}
`},
	// A compaction that fails while its parts are still being started waits for those that run. Their tables are collected
	// from the beginning, or their writers would keep the places that the other parts wait for.
	{"levels.go", collectTables, ""},
	{"levels.go", "\tres := make(chan *table.Table, 3)\n", "\tres := make(chan *table.Table, 3)\n\tvar unstarted error\n" + collectTables},
	{"levels.go", "subcompaction: %+v\", err)\n\t\t\treturn nil, nil, err\n", "subcompaction: %+v\", err)\n\t\t\tunstarted = err\n\t\t\tbreak\n"},
	{"levels.go", "\terr := inflightBuilders.Finish()\n", "\terr := errors.Join(unstarted, inflightBuilders.Finish())\n"},
	// A table is written through its descriptor: through its mapping each page is a fault, and a full disk ends the process.
	// One that could not be written is not left behind, mapped.
	{"table/table.go", "import (\n", "import (\n\t\"bufio\"\n"},
	{"table/table.go", `	written := bd.Copy(mf.Data)
	y.AssertTrue(written == len(mf.Data))
	if err := z.Msync(mf.Data); err != nil {
		return nil, y.Wrapf(err, "while calling msync on %s", fname)
`, `	out := bufio.NewWriterSize(mf.Fd, 256<<10) // it keeps its first error for Flush
	for _, b := range bd.blockList {
		out.Write(b.data[:b.end])
	}
	for _, part := range [][]byte{bd.index, bd.checksum} {
		out.Write(part)
		out.Write(y.U32ToBytes(uint32(len(part))))
	}
	if err = out.Flush(); err == nil {
		err = mf.Fd.Sync()
	}
	if err != nil {
		_ = mf.Delete()
		return nil, y.Wrapf(err, "while writing %s", fname)
`},

	// A compaction that failed would be tried again 20 times a second, and write all its tables each time. It
	// reports an error instead, which fails the store, and keeps its tables reserved. A compaction that met a full
	// disk is the exception: it has changed nothing, and the spaceGuard delays the next attempt until there is room.
	{"levels.go", "\tnewTables, decr, err := s.compactBuildTables(l, cd)\n\tif err != nil {\n",
		"\tnewTables, decr, err := s.compactBuildTables(l, cd)\n\tif err != nil {\n" +
			"\t\tif guard, ok := s.kv.opt.Logger.(spaceGuard); !ok || !guard.DiskFull(err) {\n\t\t\ts.rest(err)\n\t\t}\n"},
	// If the manifest takes no change, nobody knows which tables it names: old and new ones stay.
	{"levels.go", "\tif err := s.kv.manifest.addChanges(changeSet.Changes, s.kv.opt); err != nil {\n\t\treturn err\n",
		"\tif err := s.kv.manifest.addChanges(changeSet.Changes, s.kv.opt); err != nil {\n" +
			"\t\tdecr = func() error { return nil }\n\t\ts.rest(err)\n\t\treturn err\n"},
	{"levels.go", "func tablesToString(", `// rest reports that a compaction has failed and waits until the database is closed.
func (s *levelsController) rest(err error) {
	s.kv.opt.Errorf("a compaction failed, and its tables stay as they were: %v", err)
	s.levels[0].Lock()
	s.resting = true
	s.levels[0].Unlock()
	s.levels[0].signalL0Drained()
	<-s.kv.closers.compactors.HasBeenClosed()
}

func tablesToString(`},
	// Level 0 will not shrink after that. A flush that waited for it would keep the database from closing.
	{"levels.go", "type levelsController struct {\n", "type levelsController struct {\n\tresting bool // under the lock of level 0\n\n"},
	{"levels.go", "\t\tif s.kv.IsClosed() || s.kv.flushStopped() {\n", "\t\tif s.resting || s.kv.IsClosed() || s.kv.flushStopped() {\n"},

	// A change of the manifest that has failed may be in the file all the same. So no other follows it, and its table stays.
	{"manifest.go", "type manifestFile struct {\n", "type manifestFile struct {\n\tfailed error // under appendLock\n\n"},
	{"manifest.go", "func (mf *manifestFile) addChanges(changesParam []*pb.ManifestChange, opt Options) error {\n",
		`func (mf *manifestFile) failure() error {
	mf.appendLock.Lock()
	defer mf.appendLock.Unlock()
	return mf.failed
}

func (mf *manifestFile) addChanges(changesParam []*pb.ManifestChange, opt Options) (err error) {
`},
	{"manifest.go", "\tif err := applyChangeSet(&mf.manifest, &changes, opt); err != nil {\n", `	if mf.failed != nil {
		return mf.failed
	}
	defer func() { mf.failed = err }()
	if err := applyChangeSet(&mf.manifest, &changes, opt); err != nil {
`},
	{"levels.go", "\t\t}, s.kv.opt)\n\t\tif err != nil {\n", "\t\t}, s.kv.opt)\n\t\tif err != nil {\n\t\t\tt.IncrRef()\n"},
	{"db.go", "func (db *DB) handleMemTableFlush(mt *memTable, dropPrefixes [][]byte) error {\n",
		`func (db *DB) handleMemTableFlush(mt *memTable, dropPrefixes [][]byte) error {
	if err := db.manifest.failure(); err != nil {
		return err // each try would leave a table
	}
`},
	{"levels.go", "func (s *levelsController) doCompact(id int, p compactionPriority) error {\n",
		`func (s *levelsController) doCompact(id int, p compactionPriority) error {
	if s.kv.manifest.failure() != nil {
		return errFillTables // each try would leave its tables
	}
`},

	// The next log is made before the full memtable is given away: if that fails, reads go on.
	{"db.go", "\tif !db.mt.isFull() {\n\t\treturn nil\n\t}\n", `	if !db.flushSoon.Swap(false) && !db.mt.isFull() {
		return nil
	}
	next, err := db.newMemTable()
	if err != nil {
		return y.Wrapf(err, "cannot create new mem table")
	}
`},
	{"db.go", "\t\t\tdb.mt, err = db.newMemTable()\n" +
		"\t\t\tif err != nil {\n\t\t\t\treturn y.Wrapf(err, \"cannot create new mem table\")\n\t\t\t}\n",
		"\t\t\tdb.mt = next\n"},
	{"db.go", "\t\t\tif db.IsClosed() {\n\t\t\t\treturn errNoRoom\n",
		"\t\t\tif db.IsClosed() {\n\t\t\t\tnext.DecrRef()\n\t\t\t\treturn errNoRoom\n"},

	// A table that cannot be written is tried again for ever. Who closes the database does not wait for that:
	// the logs stay, and have all of it.
	{"db.go", "\t\t\t\tdb.opt.Errorf(\"error flushing memtable to disk: %v, retrying\", err)\n",
		`				db.opt.Errorf("error flushing memtable to disk: %v, retrying", err)
				select {
				case db.flushFailed <- err:
				default:
				}
				if db.IsClosed() || db.flushStopped() {
					for range db.flushChan {
					}
					return
				}
`},
	// Nor does Open wait, where a crash has left more logs than the queue of flushes takes.
	{"db.go", "\tflushChan chan *memTable", "\tflushFailed chan error\n\tflushChan chan *memTable"},
	{"db.go", "\tdb := &DB{\n", "\tdb := &DB{\n\t\tflushFailed: make(chan error, 1),\n"},
	{"db.go", "\t\t\tdb.flushChan <- mt\n", `			select {
			case db.flushChan <- mt:
			case err = <-db.flushFailed:
				return db, y.Wrapf(err, "while flushing the logs")
			}
`},

	// The store asks for a flush and for compactions, so that the space of deleted records comes back
	// (storage/reclaim.go). Badger's second compactor makes them when it has nothing else to do.
	{"db.go", "type DB struct {\n", "type DB struct {\n\tflushSoon atomic.Bool\n\tcompactSoon atomic.Pointer[compactionPriority]\n\n"},
	{"db.go", "func arenaSize(", `// FlushSoon lets the next commit begin a new memtable.
func (db *DB) FlushSoon() { db.flushSoon.Store(true) }

// Flushing reports whether a memtable is on its way to level 0.
func (db *DB) Flushing() bool {
	db.lock.RLock()
	defer db.lock.RUnlock()
	return len(db.imm) > 0
}

// CompactSoon asks for one compaction of a level that reads at most room bytes. It replaces a wish that still waits.
// Below level 0 a table other than 0 is rewritten in its place. pace gets the size of each entry that is read.
func (db *DB) CompactSoon(level int, table uint64, room int64, pace func(int)) <-chan bool {
	done := make(chan bool, 1)
	db.compactSoon.Store(&compactionPriority{level: level, table: table, room: room, pace: pace, done: done})
	return done
}

func arenaSize(`},
	{"levels.go", "type compactionPriority struct {\n",
		"type compactionPriority struct {\n\ttable uint64\n\troom int64\n\tpace func(int)\n\tdone chan<- bool\n"},
	{"levels.go", "\t\t\t} else {\n\t\t\t\trunOnce()\n", `			} else if !runOnce() && id == 1 {
				if p := s.kv.compactSoon.Swap(nil); p != nil {
					p.done <- run(*p)
				}
`},
	{"levels.go", "// Remove the ranges from compaction status.\n", `// Remove the ranges from compaction status.
	if p.done != nil {
		for _, t := range cd.allTables() {
			if p.room -= t.Size(); p.room < 0 {
				return errFillTables
			}
		}
	}
`},
	// The table is the lower input, so that readers see it replaced in one step.
	{"levels.go", "func (s *levelsController) fillTables(cd *compactDef) bool {\n", `func (s *levelsController) fillTables(cd *compactDef) bool {
	if cd.p.table != 0 {
		cd.thisLevel.RLock()
		defer cd.thisLevel.RUnlock()
		for _, t := range cd.thisLevel.tables {
			if t.ID() == cd.p.table {
				cd.nextLevel, cd.bot = cd.thisLevel, []*table.Table{t}
				cd.thisRange, cd.nextRange = getKeyRange(t), getKeyRange(t)
				return s.cstatus.compareAndAdd(thisAndNextLevelRLocked{}, *cd)
			}
		}
		return false
	}
`},
	// A compaction that the store asked for takes one goroutine instead of five, at the store's pace.
	{"levels.go", "\tif thisLevel.level == nextLevel.level {\n", "\tif thisLevel.level == nextLevel.level || cd.p.pace != nil {\n"},
	{"levels.go", "\t\tfor ; it.Valid(); it.Next() {\n", `		for ; it.Valid(); it.Next() {
			if cd.p.pace != nil {
				cd.p.pace(len(it.Key()) + len(it.Value().Value))
			}
`},
	// A version that is only kept for a reader counts as stale, as markers do. So the store finds its table later.
	{"levels.go", "\t\t\tif !y.SameKey(it.Key(), lastKey) {\n", "\t\t\tolder := y.SameKey(it.Key(), lastKey)\n\t\t\tif !older {\n"},
	{"levels.go", "\t\t\tcase isExpired:\n", "\t\t\tcase isExpired, older:\n"},
	// A table ends when it overlaps ten tables below, but Badger looks only at each 5000th key. So many markers of
	// large values span gigabytes, and one compaction would have to rewrite them. A compaction that the store asked
	// for checks every key, so that the store can split a table whose compaction does not fit on the disk.
	{"levels.go", "if rangeCheck%5000 == 0 {", "if rangeCheck%5000 == 0 || it.Value().Meta&bitDelete != 0 || cd.p.pace != nil {"},

	// A damaged block is reported and costs no more than itself. It was the end of the table for who reads it,
	// or of the process.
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
	// A table may have no block that can be read.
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

	// There is no compaction within level 0. It drops markers whose values lie in tables that it leaves out, and it builds
	// one table of any size in memory, beginning with 256 MiB.
	{"levels.go", "\treturn s.fillTablesL0ToL0(cd)\n", "\treturn false\n"},
	// After one by an earlier version, or a salvage, the first tables of level 0 are not the oldest. So all go down together.
	{"levels.go", "\tif len(cd.dropPrefixes) > 0 {\n\t\t// Use all tables", "\tif true {\n\t\t// Use all tables"},
	// The compaction gets a list of its own. Badger appends to it, and would overwrite the tables that were flushed since.
	{"levels.go", "\t\tout = top\n", "\t\tout = append(out, top...)\n"},
	// A log goes with its flush, not with its last reader. A replay would put its values above newer markers.
	{"db.go", "\t\t\tmt.DecrRef() // Return memory.\n", `			if deleteLog := mt.sl.OnClose; deleteLog != nil {
				mt.sl.OnClose = nil
				deleteLog()
			}
			mt.DecrRef() // Return memory.
`},

	// A level does not end with a table whose remaining blocks cannot be read.
	{"table/iterator.go", "\t}\n\ts.cur.Rewind()\n", "\t}\n\ts.cur.Rewind()\n\ts.pass()\n"},
	{"table/iterator.go", "\ts.cur.Seek(key)\n", "\ts.cur.Seek(key)\n\ts.pass()\n"},
	{"table/iterator.go", "\ts.cur.Next()\n", "\ts.cur.Next()\n\ts.pass()\n}\n\nfunc (s *ConcatIterator) pass() {\n"},
	// A damaged last key may reach into the next table, and the database would not open.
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

	// A block with a large value gets room for its trailer, too. It would double for those few bytes.
	{"table/builder.go", "\t\t\tsz = bb.end + need\n", "\t\t\tsz = bb.end + need + padding\n"},
	// Each table is built in memory, and each part of a compaction takes a processor from the requests. So a compaction has one
	// part for four processors, or just one beside small memtables. One table more may wait for the disk, not eight.
	{"levels.go", "\t\"sort\"\n", "\t\"runtime\"\n\t\"sort\"\n"},
	{"levels.go", "\twidth := int(math.Ceil(float64(len(cd.bot)) / 5.0))\n", `	parts := min(5, runtime.GOMAXPROCS(0)/4)
	if parts < 2 || s.kv.opt.MemTableSize < 8<<20 {
		return
	}
	width := (len(cd.bot) + parts - 1) / parts
`},
	{"levels.go", "y.NewThrottle(8 + len(cd.splits))", "y.NewThrottle(1 + len(cd.splits))"},
	// An allocator takes two to six times the size of its table, and keeps that in the pool. Large tables, and all beside small
	// memtables, have none: their blocks are ordinary garbage.
	{"table/builder.go", "\t\talloc: opts.AllocPool.Get(sz, \"TableBuilder\"),\n", ""},
	{"table/builder.go", "\tb.alloc.Tag = \"Builder\"\n", `	if opts.AllocPool != nil && opts.TableSize <= 8<<20 {
		b.alloc = opts.AllocPool.Get(sz, "Builder")
	}
`},
	{"db.go", "\tdb.syncChan = opt.syncChan\n", `	db.syncChan = opt.syncChan
	if opt.MemTableSize < 8<<20 {
		db.allocPool.Release()
		db.allocPool = nil
	}
`},
}
