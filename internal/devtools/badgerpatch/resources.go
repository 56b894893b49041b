package main

// resourcePatches limit the disk space and the memory that Badger uses.
var resourcePatches = []patch{
	{
		name: "compaction-space",
		reason: "Badger starts compactions regardless of free space, so their output can fill the disk. The store needs to delay " +
			"them, and to measure the disk and the tables while they run (storage/internal/engine/compact.go).",
		tests: []string{"TestCompactionsWaitForDiskSpace", "TestCompactionDoesNotDistortTheFreeSpace"},
		edits: []edit{
			{"db.go", "// Size returns the size of lsm and value log files in bytes.", `// spaceGuard is an optional interface of the logger.
type spaceGuard interface {
	// StartCompaction reports whether a compaction that reads input bytes may start. If so, the compaction
	// calls grew with the size of each new table, then with the negative size of each old table, and finally calls done.
	StartCompaction(input int64) (grew func(int64), done func(), ok bool)
}

// MemTableBytes returns the size of the data that is not in tables yet.
func (db *DB) MemTableBytes() (n int64) {
	db.lock.RLock()
	defer db.lock.RUnlock()
	for _, mt := range db.imm {
		n += mt.sl.MemSize()
	}
	if db.mt != nil {
		n += db.mt.sl.MemSize()
	}
	return n
}

// Size returns the size of lsm and value log files in bytes.`},
			{"levels.go", "type compactDef struct {\n", "type compactDef struct {\n\tgrew func(int64)\n\n"},
			{"levels.go", "\tspan.SetAttributes(attribute.String(\"Compaction\", ", `	if guard, guarded := s.kv.opt.Logger.(spaceGuard); guarded {
		var input int64
		for _, t := range cd.allTables() {
			input += t.Size()
		}
		grew, done, ok := guard.StartCompaction(input)
		if !ok {
			return errFillTables
		}
		defer done()
		cd.grew = grew
	}
	span.SetAttributes(attribute.String("Compaction", `},
			{"levels.go", "\t\t\tres <- tbl\n", "\t\t\tif cd.grew != nil {\n\t\t\t\tcd.grew(tbl.Size())\n\t\t\t}\n\t\t\tres <- tbl\n"},
			// Levels sees either the input or the output of a compaction. The extra references keep the slow deletion of the
			// files outside the lock.
			{"levels.go", "\tcstatus compactStatus\n", "\tcstatus compactStatus\n\treplaceMu sync.Mutex\n"},
			{"levels.go", "\tresult := make([]LevelInfo, ", "\ts.replaceMu.Lock()\n\tdefer s.replaceMu.Unlock()\n\tresult := make([]LevelInfo, "},
			{"levels.go", `	if err := nextLevel.replaceTables(cd.bot, newTables); err != nil {
		return err
	}
	if err := thisLevel.deleteTables(cd.top); err != nil {
`, `	oldTables := cd.allTables()
	for _, t := range oldTables {
		t.IncrRef()
	}
	s.replaceMu.Lock()
	err = errors.Join(nextLevel.replaceTables(cd.bot, newTables), thisLevel.deleteTables(cd.top))
	s.replaceMu.Unlock()
	for _, t := range oldTables {
		if cd.grew != nil {
			cd.grew(-t.Size())
		}
		err = errors.Join(err, t.DecrRef())
	}
	if err != nil {
`},
		},
	},
	{
		name:   "stalled-flush",
		reason: "Close and Open wait forever for a flush that stalls because level 0 is full and cannot be compacted.",
		tests:  []string{"TestVetoedCompactionBlocksNeitherCloseNorOpen"},
		edits: []edit{
			{"db.go", "\t// Stop writes next.\n", "\tdb.lc.levels[0].signalL0Drained()\n\n\t// Stop writes next.\n"},
			{"db.go", "\tisClosed ", "\tlogsQueued atomic.Bool\n\tisClosed "},
			{"db.go", "\t// We do increment nextTxnTs below.", "\tdb.logsQueued.Store(true)\n\t// We do increment nextTxnTs below."},
			{"levels.go", "\tfor l0.numTablesLocked() >= ", "\tfor s.kv.logsQueued.Load() && l0.numTablesLocked() >= "},
		},
	},
	{
		name: "long-keys",
		reason: "The index repeats the first key of each block, so long keys make a table twice as large as the free-space " +
			"reserve assumes.",
		tests: []string{"TestTableWithLongKeysFitsItsEstimate"},
		edits: []edit{
			{"table/builder.go", "\treturn estimatedSize > uint32(b.opts.BlockSize)\n",
				"\treturn estimatedSize > uint32(b.opts.BlockSize) && b.curBlock.end >= 8*len(b.curBlock.baseKey)\n"},
		},
	},
	{
		name:   "compaction-goroutines",
		reason: "A compaction builds up to 13 tables in memory with five goroutines, however small the machine is.",
		tests:  []string{"TestCompactionHasOnePartPerFourCPUs"},
		edits: []edit{
			{"levels.go", "\t\"sort\"\n", "\t\"runtime\"\n\t\"sort\"\n"},
			{"levels.go", "\twidth := int(math.Ceil(float64(len(cd.bot)) / 5.0))\n", `	parts := min(5, runtime.GOMAXPROCS(0)/4)
	if parts < 2 || s.kv.opt.MemTableSize < 8<<20 {
		return
	}
	width := (len(cd.bot) + parts - 1) / parts
`},
			{"levels.go", "y.NewThrottle(8 + len(cd.splits))", "y.NewThrottle(1 + len(cd.splits))"},
		},
	},
	{
		name:   "builder-pool",
		reason: "Each table is built with an allocator of two to six times its size, and a pool keeps these allocators.",
		tests:  []string{"TestTableBuildersAllocateOnDemand"},
		edits: []edit{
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
		},
	},
}
