package main

// spaceChecks let the store decide whether the disk has room for a compaction (storage/compactionspace.go).
// Without them Badger starts compactions on a full disk, and a compaction that fails stops all writes
// until the process restarts.
var spaceChecks = []edit{
	{"db.go", "// Size returns the size of lsm and value log files in bytes.", `// spaceGuard is an optional interface of the logger.
type spaceGuard interface {
	// StartCompaction reports whether a compaction that reads so many bytes may start. If so, wrote is
	// called with the size of each new table, and done is called once at the end.
	StartCompaction(input int64) (wrote func(int64), done func(), ok bool)
	// DiskFull reports whether a table could not be written only because the disk is full.
	DiskFull(err error) bool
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
	{"levels.go", "type compactDef struct {\n", "type compactDef struct {\n\twrote func(int64)\n\n"},
	{"levels.go", "\tspan.SetAttributes(attribute.String(\"Compaction\", ", `	if guard, guarded := s.kv.opt.Logger.(spaceGuard); guarded {
		var input int64
		for _, t := range cd.allTables() {
			input += t.Size()
		}
		wrote, done, ok := guard.StartCompaction(input)
		if !ok {
			return errFillTables
		}
		defer done()
		cd.wrote = wrote
	}
	span.SetAttributes(attribute.String("Compaction", `},
	{"levels.go", "\t\t\tres <- tbl\n", "\t\t\tif cd.wrote != nil {\n\t\t\t\tcd.wrote(tbl.Size())\n\t\t\t}\n\t\t\tres <- tbl\n"},

	// A flush waits while level 0 is at its limit, which lasts as long as the compaction is vetoed. Close and Open
	// both wait for a place in the queue of flushes, so neither may depend on that compaction.
	{"db.go", "\t// Stop writes next.\n", "\tdb.lc.levels[0].signalL0Drained()\n\n\t// Stop writes next.\n"},
	{"db.go", "\tisClosed ", "\tlogsQueued atomic.Bool\n\tisClosed "},
	{"db.go", "\t// We do increment nextTxnTs below.", "\tdb.logsQueued.Store(true)\n\t// We do increment nextTxnTs below."},
	{"levels.go", "\tfor l0.numTablesLocked() >= ", "\tfor s.kv.logsQueued.Load() && l0.numTablesLocked() >= "},

	// The index repeats the first key of each block. With long keys a table would be twice as large as its memtable,
	// and the reserve allows for a quarter more. So a block is at least eight times as large as its first key.
	{"table/builder.go", "\treturn estimatedSize > uint32(b.opts.BlockSize)\n",
		"\treturn estimatedSize > uint32(b.opts.BlockSize) && b.curBlock.end >= 8*len(b.curBlock.baseKey)\n"},
}
