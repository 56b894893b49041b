package main

// unreadablePatches handle tables that the disk cannot read. A memory fault or a failed load (see
// pagingPatches) travels as a panic to the caller of Badger or to the top of a compaction.
var unreadablePatches = []patch{
	{
		name: "unreadable-block",
		reason: "An I/O error in a table crashes the process, or counts as corruption, so that a compaction drops " +
			"records that are intact.",
		tests: []string{"TestCompactionKeepsUnreadableInput", "TestUnreadableTablesAreNotLost", "TestUnreadableSector"},
		needs: []string{"corrupt-block"},
		edits: []edit{
			// The store decides whether a block is lost.
			{"table/table.go", "\t// OnCorruptBlock, if not nil,", `	// Faults, if not nil, examines the memory faults of this table.
	Faults FaultHandler

	// OnCorruptBlock, if not nil,`},
			{"options.go", "\t\tDataKey:              dk,\n", "\t\tDataKey:              dk,\n\t\tFaults:               db.faultHandler(),\n"},
			{"table/table.go", "\tb, intact, err := t.parseBlock(idx, useCache)\n", "\tb, intact, err := t.parseUnlessUnreadable(idx, useCache)\n"},
			{"table/table.go", "\t\tswitch recover().(type) {\n\t\tcase nil:\n",
				"\t\tswitch cause := recover().(type) {\n\t\tcase nil:\n\t\tcase Fault:\n\t\t\tb, intact, err = nil, false, cause\n"},
			{"table/table.go", "// hasValidChecksum reports whether", `// Fault is the value of a panic that the access to an unreadable page has caused.
type Fault interface {
	error
	Addr() uintptr
}

// FaultHandler examines a fault at an offset of the table with the given id. It may block.
type FaultHandler interface {
	UnreadableBlock(id uint64, offset int64) (isReadable, isLost bool)
	UnreadableIndex(id uint64, offset int64)
}

func (t *Table) offsetOf(address uintptr) int64 {
	return int64(address - uintptr(unsafe.Pointer(unsafe.SliceData(t.Data))))
}

// FindInIndex returns the offset in the file for an address of the table's index.
func (t *Table) FindInIndex(address uintptr) (offset int64, ok bool) {
	offset = t.offsetOf(address)
	return offset, int64(t.indexStart) <= offset && offset < int64(t.tableSize)
}

// parseUnlessUnreadable is like parseBlock, but panics with a Fault unless the block is readable or
// lost. An error would not do, because iterators skip a block after an error.
func (t *Table) parseUnlessUnreadable(idx int, useCache bool) (*Block, bool, error) {
	const maxAttempts = 3
	for attempt := 1; ; attempt++ {
		b, intact, err := t.parseBlock(idx, useCache)
		fault, isFault := err.(Fault)
		if !isFault {
			return b, intact, err
		}

		if _, isInIndex := t.FindInIndex(fault.Addr()); isInIndex || t.opt.Faults == nil {
			panic(fault)
		}
		isReadable, isLost := t.opt.Faults.UnreadableBlock(t.id, t.offsetOf(fault.Addr()))
		if isLost {
			return nil, false, errors.New("the disk cannot read it")
		}
		if !isReadable || attempt == maxAttempts {
			panic(fault)
		}
	}
}

// passOnFault continues a recovered panic if it is a Fault, which must not count as corruption.
func passOnFault(cause any) {
	if fault, ok := cause.(Fault); ok {
		panic(fault)
	}
}

// hasValidChecksum reports whether`},
			{"db.go", "// corruptBlockHandler returns", `func (db *DB) faultHandler() table.FaultHandler {
	handler, _ := db.opt.Logger.(table.FaultHandler)
	return handler
}

// ReportFault passes a fault to the logger if the address lies in the index of a table.
func (db *DB) ReportFault(address uintptr) {
	for _, level := range db.lc.levels {
		if id, offset, ok := level.findInIndexes(address); ok && db.faultHandler() != nil {
			db.faultHandler().UnreadableIndex(id, offset)
		}
	}
}

func (s *levelHandler) findInIndexes(address uintptr) (id uint64, offset int64, ok bool) {
	s.RLock()
	defer s.RUnlock()

	for _, t := range s.tables {
		if offset, ok := t.FindInIndex(address); ok {
			return t.ID(), offset, true
		}
	}
	return 0, 0, false
}

// corruptBlockHandler returns`},

			// A page can be evicted after its checksum was verified, so any later access can fail too.
			{"table/table.go", "\t\t\terr = errors.New(\"its entries cannot", "\t\t\tpassOnFault(r)\n\t\t\terr = errors.New(\"its entries cannot"},
			{"table/iterator.go", "\t\t\tvar debugBuf bytes.Buffer\n", "\t\t\tpassOnFault(r)\n\t\t\tvar debugBuf bytes.Buffer\n"},
			{"table/table.go", "func (t *Table) initBiggestAndSmallest() error {\n",
				"func (t *Table) initBiggestAndSmallest() (failure error) {\n\tdefer debug.SetPanicOnFault(debug.SetPanicOnFault(true))\n"},
			{"table/table.go", "\t\t\t// Use defer for printing info", `			if _, ok := r.(Fault); ok {
				failure = errors.New("the disk cannot read the table")
				return
			}
			// Use defer for printing info`},

			// An interrupted get releases its tables.
			{"level_handler.go", "\ttables, decr := s.getTableForKey(key)\n", `	tables, decr := s.getTableForKey(key)
	isInterrupted := true
	defer func() {
		if isInterrupted {
			_ = decr() // The panic is the more important error.
		}
	}()
`},
			{"level_handler.go", "\treturn maxVs, decr()\n", "\tisInterrupted = false\n\treturn maxVs, decr()\n"},

			// Listing the tables must not touch their files.
			{"table/table.go", "type cheapIndex struct {\n", "type cheapIndex struct {\n\tStaleDataSize uint32\n"},
			{"table/table.go", "\tt._cheap = &cheapIndex{\n", "\tt._cheap = &cheapIndex{\n\t\tStaleDataSize: index.StaleDataSize(),\n"},
			{"table/table.go", "t.fetchIndex().StaleDataSize()", "t.cheapIndex().StaleDataSize"},

			// An interrupted compaction deletes its output. It then waits for about as long as it has
			// worked, so that its attempts leave room on the disk.
			{"levels.go", "\t\"math/rand\"\n", "\t\"math/rand\"\n\t\"runtime/debug\"\n"},
			{"levels.go", "\tnewIterator := func() []y.Iterator {\n", "\tvar hadFault atomic.Bool\n\tnewIterator := func() []y.Iterator {\n"},
			{"levels.go", "\t\t\tdefer inflightBuilders.Done(nil)\n", `			defer inflightBuilders.Done(nil)
			defer s.recoverFault(&hadFault)
			debug.SetPanicOnFault(true)
`},
			{"levels.go", "\t\taddKeys(builder)\n", "\t\tfillOrClose(builder, addKeys)\n"},
			{"levels.go", "\twg.Wait() // Wait for all tables to be picked up.\n", `	wg.Wait() // Wait for all tables to be picked up.
	if hadFault.Load() && err == nil {
		_ = decrRefs(newTables) // The next start deletes a table that is left.
		return nil, nil, errUnreadableInput
	}
`},
			{"levels.go", "\tnewTables, decr, err := s.compactBuildTables(l, cd)\n", `	newTables, decr, err := s.compactBuildTables(l, cd)
	if err == errUnreadableInput {
		select {
		case <-time.After(min(max(time.Second, time.Since(timeStart)), 10*time.Second)):
		case <-s.kv.closers.compactors.HasBeenClosed():
		}
		return err
	}
`},
			{"levels.go", "\tif err := s.runCompactDef(id, l, cd); err != nil {\n\t\t// This compaction couldn't",
				"\tif err := s.runCompactDef(id, l, cd); err == errUnreadableInput {\n" +
					"\t\treturn errFillTables // The store has logged the fault.\n\t} else if err != nil {\n\t\t// This compaction couldn't"},
			{"levels.go", "func buildChangeSet(", `var errUnreadableInput = errors.New("the disk cannot read the input of the compaction")

// recoverFault must be deferred by each goroutine that reads the input of a compaction.
func (s *levelsController) recoverFault(hadFault *atomic.Bool) {
	switch cause := recover().(type) {
	case nil:
	case table.Fault:
		hadFault.Store(true)
		s.kv.ReportFault(cause.Addr())
	default:
		panic(cause)
	}
}

// fillOrClose calls fill, and releases the builder's memory if fill panics.
func fillOrClose(builder *table.Builder, fill func(*table.Builder)) {
	isInterrupted := true
	defer func() {
		if isInterrupted {
			builder.Close()
		}
	}()

	fill(builder)
	isInterrupted = false
}

func buildChangeSet(`},
		},
	},
	{
		name: "manifest-read",
		reason: "An append to the manifest makes the kernel read the file's last page. If that read fails, " +
			"the store fails, although the disk accepts writes.",
		tests: []string{"TestFlushOutlastsAnUnreadableManifest"},
		edits: []edit{
			{"manifest.go", "\t\tif _, err := mf.fp.Write(buf); err != nil {\n\t\t\treturn err\n", `		if _, err := mf.fp.Write(buf); err != nil {
			// A rewrite needs no page of the old file, and replaces a partial append.
			opt.Warningf("could not append to the manifest, so it is written again: %v", err)
			if rewriteErr := mf.rewrite(); rewriteErr != nil {
				return errors.Join(err, rewriteErr)
			}
`},
		},
	},
}
