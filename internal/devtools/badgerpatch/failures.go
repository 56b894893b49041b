package main

// collectTables is code that a patch moves to an earlier place in its function.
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

// failurePatches handle files that cannot be written.
var failurePatches = []patch{
	{
		name:   "compaction-write-error",
		reason: "A compaction that cannot write one of its tables loses the error and deletes its input.",
		tests:  []string{"TestFailedCompactionKeepsItsInput", "TestCompactionInParts"},
		edits: []edit{
			{"levels.go", "\t\t\tdefer inflightBuilders.Done(err)\n", "\t\t\tdefer func() { inflightBuilders.Done(err) }()\n"},
			{"y/y.go", "\t\tt.errCh <- err\n", `		select {
		case t.errCh <- err:
		default: // The channel already holds other errors.
		}
`},
			{"y/y.go", "\t\tcase err := <-t.errCh:\n\t\t\tif err != nil {\n", `		case err := <-t.errCh:
			if err != nil {
				select {
				case t.errCh <- err: // Put the error back, so that Finish returns it too.
				default:
				}
`},
			// A compaction that fails while it starts its goroutines waits for those that are running. Their tables must be
			// collected from the start, or the goroutines would block each other.
			{"levels.go", collectTables, ""},
			{"levels.go", "\tres := make(chan *table.Table, 3)\n", "\tres := make(chan *table.Table, 3)\n\tvar startErr error\n" + collectTables},
			{"levels.go", "subcompaction: %+v\", err)\n\t\t\treturn nil, nil, err\n", "subcompaction: %+v\", err)\n\t\t\tstartErr = err\n\t\t\tbreak\n"},
			{"levels.go", "\terr := inflightBuilders.Finish()\n", "\terr := errors.Join(startErr, inflightBuilders.Finish())\n"},
		},
	},
	{
		name: "table-write",
		reason: "Tables are written through a memory mapping, so a full disk raises SIGBUS. A table that could not be synced " +
			"stays on the disk. Commits wait in the disk's queue behind a whole table.",
		tests: []string{"TestTablesAreWrittenThroughADescriptor", "TestFailedTableWriteBackFailsTheStore"},
		edits: []edit{
			{"options.go", "\treturn table.Options{\n",
				"\twriteBack, _ := opt.Logger.(table.WriteBack)\n\treturn table.Options{\n\t\tWriteBack:            writeBack,\n"},
			{"table/table.go", "\t// Open tables in read only mode.\n", "\tWriteBack WriteBack // may be nil\n\n\t// Open tables in read only mode.\n"},
			{"table/table.go", "func CreateTable(", `// WriteBack sends a new table from the page cache to the disk, before the table is synced.
type WriteBack interface {
	WriteBackTable(f *os.File, size int64) error
}

func CreateTable(`},
			{"table/table.go", "import (\n", "import (\n\t\"bufio\"\n"},
			{"table/table.go", `	written := bd.Copy(mf.Data)
	y.AssertTrue(written == len(mf.Data))
	if err := z.Msync(mf.Data); err != nil {
		return nil, y.Wrapf(err, "while calling msync on %s", fname)
`, `	out := bufio.NewWriterSize(mf.Fd, 256<<10) // Flush returns the first write error.
	for _, b := range bd.blockList {
		out.Write(b.data[:b.end])
	}
	for _, part := range [][]byte{bd.index, bd.checksum} {
		out.Write(part)
		out.Write(y.U32ToBytes(uint32(len(part))))
	}
	err = out.Flush()
	if err == nil && builder.opts.WriteBack != nil {
		err = builder.opts.WriteBack.WriteBackTable(mf.Fd, int64(bd.Size))
	}
	if err == nil {
		err = mf.Fd.Sync()
	}
	if err != nil {
		_ = mf.Delete()
		return nil, y.Wrapf(err, "while writing %s", fname)
`},
		},
	},
	{
		name:   "compaction-retry",
		reason: "A failed compaction is retried 20 times per second, and writes all its tables each time.",
		tests:  []string{"TestCloseAfterAStallThatCannotEnd"},
		edits: []edit{
			// A compaction that failed on a full disk may be retried, because compaction-space
			// delays it until there is enough free space.
			{"levels.go", "\tnewTables, decr, err := s.compactBuildTables(l, cd)\n\tif err != nil {\n",
				"\tnewTables, decr, err := s.compactBuildTables(l, cd)\n\tif err != nil {\n" +
					"\t\tif guard, ok := s.kv.opt.Logger.(interface{ DiskFull(error) bool }); !ok || !guard.DiskFull(err) {\n\t\t\ts.haltCompactor(err)\n\t\t}\n"},
			{"levels.go", "func tablesToString(", `// haltCompactor logs a failed compaction, wakes any flush that waits for level 0 to
// shrink, and blocks the calling compactor until the database is closed.
func (s *levelsController) haltCompactor(err error) {
	s.kv.opt.Errorf("a compaction failed, and its tables stay as they were: %v", err)
	s.levels[0].Lock()
	s.compactorHalted = true
	s.levels[0].Unlock()
	s.levels[0].signalL0Drained()
	<-s.kv.closers.compactors.HasBeenClosed()
}

func tablesToString(`},
			// Level 0 no longer shrinks after the failure, so a flush that waited for it would block Close.
			{"levels.go", "type levelsController struct {\n", "type levelsController struct {\n\tcompactorHalted bool // guarded by the lock of level 0\n\n"},
			{"levels.go", "\t\tif s.kv.IsClosed() || s.kv.flushStopped() {\n", "\t\tif s.compactorHalted || s.kv.IsClosed() || s.kv.flushStopped() {\n"},
		},
	},
	{
		name: "manifest-failure",
		reason: "A manifest change whose sync failed may be on the disk anyway. Badger deletes its tables or repeats the change, " +
			"and the database no longer opens.",
		tests: []string{"TestFailedManifestKeepsTheFlushedTable", "TestNoCompactionFollowsAFailedManifest"},
		needs: []string{"compaction-retry"},
		edits: []edit{
			{"levels.go", "\tif err := s.kv.manifest.addChanges(changeSet.Changes, s.kv.opt); err != nil {\n\t\treturn err\n",
				"\tif err := s.kv.manifest.addChanges(changeSet.Changes, s.kv.opt); err != nil {\n" +
					"\t\tdecr = func() error { return nil }\n\t\ts.haltCompactor(err)\n\t\treturn err\n"},
			{"manifest.go", "type manifestFile struct {\n",
				"type manifestFile struct {\n\tchangeErr error // the first failed change; guarded by appendLock\n\n"},
			{"manifest.go", "func (mf *manifestFile) addChanges(changesParam []*pb.ManifestChange, opt Options) error {\n",
				`func (mf *manifestFile) changeError() error {
	mf.appendLock.Lock()
	defer mf.appendLock.Unlock()
	return mf.changeErr
}

func (mf *manifestFile) addChanges(changesParam []*pb.ManifestChange, opt Options) (err error) {
`},
			{"manifest.go", "\tif err := applyChangeSet(&mf.manifest, &changes, opt); err != nil {\n", `	if mf.changeErr != nil {
		return mf.changeErr
	}
	defer func() { mf.changeErr = err }()
	if err := applyChangeSet(&mf.manifest, &changes, opt); err != nil {
`},
			{"levels.go", "\t\t}, s.kv.opt)\n\t\tif err != nil {\n", "\t\t}, s.kv.opt)\n\t\tif err != nil {\n\t\t\tt.IncrRef()\n"},
			{"db.go", "func (db *DB) handleMemTableFlush(mt *memTable, dropPrefixes [][]byte) error {\n",
				`func (db *DB) handleMemTableFlush(mt *memTable, dropPrefixes [][]byte) error {
	if err := db.manifest.changeError(); err != nil {
		return err // Each attempt would leave another table on the disk.
	}
`},
			{"levels.go", "func (s *levelsController) doCompact(id int, p compactionPriority) error {\n",
				`func (s *levelsController) doCompact(id int, p compactionPriority) error {
	if s.kv.manifest.changeError() != nil {
		return errFillTables // Each attempt would leave its new tables on the disk.
	}
`},
		},
	},
	{
		name:   "log-creation",
		reason: "Every read panics after the log of a new memtable could not be created.",
		tests:  []string{"TestReadsContinueAfterLogCreationFails"},
		edits: []edit{
			{"db.go", "isFull() {\n\t\treturn nil\n\t}\n", `isFull() {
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
		},
	},
	{
		name:   "flush-directory",
		reason: "A flush lists its table in the manifest and deletes its log, although the name of the table may not be durable.",
		tests:  []string{"TestSyncOrderOfAFlush"},
		edits: []edit{
			{"db.go", "\t// We own a ref on tbl.\n", `	if store, ok := db.opt.Logger.(interface{ SyncDirectory() error }); ok {
		if err := store.SyncDirectory(); err != nil {
			return errors.Join(err, tbl.DecrRef())
		}
	}
	// We own a ref on tbl.
`},
		},
	},
	{
		name:   "flush-failure",
		reason: "Close and Open wait forever for a flush that keeps failing.",
		tests:  []string{"TestCloseDoesNotWaitForFailingFlush", "TestOpenAfterAStallDoesNotWaitForAFailedFlush"},
		edits: []edit{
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
			{"db.go", "\tflushChan chan *memTable", "\tflushFailed chan error\n\tflushChan chan *memTable"},
			{"db.go", "\tdb := &DB{\n", "\tdb := &DB{\n\t\tflushFailed: make(chan error, 1),\n"},
			{"db.go", "\t\t\tdb.flushChan <- mt\n", `			select {
			case db.flushChan <- mt:
			case err = <-db.flushFailed:
				return db, y.Wrapf(err, "while flushing the logs")
			}
`},
		},
	},
}
