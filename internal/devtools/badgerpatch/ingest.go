package main

// ingestPatches let the store write sorted records once, straight into the last level.
// storage/internal/engine/ingest.go says which versions such records may have.
var ingestPatches = []patch{{
	name: "ingest",
	reason: "An open database has no way to add a table, so each record of a copied partition is written to the log, to " +
		"level 0, and again to every further level.",
	tests: []string{"TestIngestWritesRecordsOnce", "TestIngestWaitsForACompactionIntoItsGap",
		"TestCompactionKeepsTheMarkerOfARecordThatIsBeingIngested"},
	needs: []string{"corrupt-block", "unreadable-block", "compaction-space"},
	edits: []edit{
		{"levels.go", "func (s *levelsController) runCompactDef(", ingestionSource + "func (s *levelsController) runCompactDef("},

		// A compaction writes the range of all its input, but Badger reserves only that of the lower
		// tables. A new table could then be put into a gap which that compaction is about to fill.
		{"levels.go", "\t} else {\n\t\tcd.nextRange = getKeyRange(cd.bot...)\n", "\t} else {\n\t\tcd.nextRange = getKeyRange(cd.allTables()...)\n"},
		{"levels.go", "\t\tcd.nextRange = getKeyRange(cd.bot...)\n\n", "\t\tcd.nextRange = getKeyRange(cd.allTables()...)\n\n"},

		// A delete marker that hides an ingested record must stay until it meets that record. The
		// store's snapshot protects the marker until the table is installed, and the overlap protects
		// it afterwards, so a compaction has to check them in this order.
		{"levels.go", "\tdiscardTs := s.kv.orc.discardAtOrBelow()\n", ""},
		{"levels.go", "\t// Check overlap of the top level with the levels which are not being\n",
			"\tdiscardTs := s.kv.orc.discardAtOrBelow()\n\n\t// Check overlap of the top level with the levels which are not being\n"},
	},
}, {
	name: "table-boundaries",
	reason: "A compaction ends a table only when it is full, so the tables of the last level span several partitions. A copied " +
		"partition then rewrites its neighbours (storage/internal/engine/boundaries.go).",
	tests: []string{"TestIngestRewritesNoOtherPartition"},
	edits: []edit{
		{"levels.go", "\taddKeys := func(builder *table.Builder) {\n", `	store, choosesBoundaries := s.kv.opt.Logger.(interface {
		EndsTable(previous, next []byte, tableBytes, levelBytes int64) bool
	})
	choosesBoundaries = choosesBoundaries && cd.nextLevel.isLastLevel()
	levelBytes := cd.nextLevel.getTotalSize()
	var outputBytes int64

	addKeys := func(builder *table.Builder) {
		var tableBytes int64
`},
		{"levels.go", "\t\t\t\tif builder.ReachedCapacity() {\n", `				if choosesBoundaries && tableBytes > 0 &&
					store.EndsTable(y.ParseKey(lastKey), y.ParseKey(it.Key()), tableBytes, max(levelBytes, outputBytes)) {
					break
				}
				if builder.ReachedCapacity() {
`},
		{"levels.go", "\t\t\tnumKeys++\n", `			numKeys++
			entryBytes := int64(len(it.Key()) + len(vs.Value))
			tableBytes += entryBytes
			outputBytes += entryBytes
`},

		// The tables become smaller, and each would clear 3 MiB for its index. The buffer grows if needed.
		{"table/builder.go", "fbs.NewBuilder(3 << 20)", "fbs.NewBuilder(len(bloom) + 128*len(b.blockList))"},
	},
}}

// ingestionSource implements lsm.Ingestion.
const ingestionSource = `// An Ingestion is a compaction of the last level whose upper input comes from the caller.
type Ingestion = interface {
	OverlapBytes() int64
	Write(keys, values [][]byte, version uint64, grew func(int64)) (isReadable bool, err error)
	FreedBytes() int64
	Install(note []byte) (table uint64, err error)
	Close() error
}

type ingestion struct {
	s        *levelsController
	cd       compactDef
	built    []*table.Table // each has one reference that Close releases
	replaced []*table.Table // likewise
	freed    int64
}

// FlushedVersion returns the highest version in the tables, or 0 if there are none.
func (db *DB) FlushedVersion() (version uint64) {
	for _, level := range db.lc.levels {
		level.RLock()
		for _, t := range level.tables {
			version = max(version, t.MaxVersion())
		}
		level.RUnlock()
	}
	return version
}

// StartIngestion reserves the keys from first to last in the last level. It returns nil if a
// compaction is using them, or if a full level 0 is waiting to be compacted into that level.
func (db *DB) StartIngestion(first, last []byte) Ingestion {
	s := db.lc
	level := s.lastLevel()
	cd := compactDef{t: s.levelTargets(), thisLevel: level, nextLevel: level}
	if cd.t.baseLevel == level.level && s.levels[0].numTables() >= db.opt.NumLevelZeroTables {
		return nil
	}

	level.RLock()
	defer level.RUnlock()
	cd.thisRange = keyRange{left: y.KeyWithTs(first, math.MaxUint64), right: y.KeyWithTs(last, 0)}
	left, right := level.overlappingTables(levelHandlerRLocked{}, cd.thisRange)
	cd.bot = append(cd.bot, level.tables[left:right]...)
	cd.thisRange.extend(getKeyRange(cd.bot...))
	cd.nextRange = cd.thisRange
	if !s.cstatus.compareAndAdd(thisAndNextLevelRLocked{}, cd) {
		return nil
	}
	return &ingestion{s: s, cd: cd}
}

func (in *ingestion) OverlapBytes() (n int64) {
	for _, t := range in.cd.bot {
		n += t.Size()
	}
	return n
}

func (in *ingestion) Write(keys, values [][]byte, version uint64, grew func(int64)) (isReadable bool, err error) {
	db := in.s.kv
	in.cd.grew = grew
	opts := buildTableOptions(db)
	opts.TableSize = 64 << 10
	for i := range keys {
		opts.TableSize += uint64(len(keys[i]) + len(values[i]))
	}
	builder := table.NewTableBuilder(opts)
	defer builder.Close()
	for i, key := range keys {
		builder.Add(y.KeyWithTs(key, version), y.ValueStruct{Value: values[i]}, 0)
	}

	if len(in.cd.bot) == 0 {
		t, err := table.CreateTable(table.NewFilename(in.s.reserveFileID(), db.opt.Dir), builder)
		if err != nil {
			return true, err
		}
		grew(t.Size())
		in.built = append(in.built, t)
		return true, nil
	}

	top, err := table.OpenInMemoryTable(builder.Finish(), in.s.reserveFileID(), &opts)
	if err != nil {
		return true, err
	}

	// The old entries on both sides get tables of their own, so that the next ingestion finds a gap.
	from := y.KeyWithTs(keys[0], math.MaxUint64)
	to := y.KeyWithTs(append(bytes.Clone(keys[len(keys)-1]), 0), math.MaxUint64)
	cd := in.cd
	cd.top = []*table.Table{top}
	cd.splits = []keyRange{{right: from}, {left: from, right: to}, {left: to}}
	if in.built, _, err = in.s.compactBuildTables(cd.thisLevel.level, cd); err == errUnreadableInput {
		return false, nil
	}

	in.freed = in.OverlapBytes() + top.Size()
	for _, t := range in.built {
		in.freed -= t.Size()
	}

	if store, ok := db.opt.Logger.(interface{ QuarantineTable(id uint64) }); ok && err == nil {
		for _, t := range cd.bot {
			if t.HasSkippedBlock.Load() {
				store.QuarantineTable(t.ID())
			}
		}
	}
	return true, err
}

func (in *ingestion) FreedBytes() int64 { return max(0, in.freed) }

func (in *ingestion) Install(note []byte) (table uint64, err error) {
	s := in.s
	changeSet := buildChangeSet(&in.cd, in.built)
	changeSet.Changes[0].ProtoReflect().SetUnknown(note)
	if err := s.kv.manifest.addChanges(changeSet.Changes, s.kv.opt); err != nil {
		in.built = nil // The manifest may list the files.
		return 0, err
	}

	in.replaced = in.cd.bot
	for _, t := range in.replaced {
		t.IncrRef()
	}
	s.replaceMu.Lock()
	defer s.replaceMu.Unlock()
	return in.built[0].ID(), in.cd.nextLevel.replaceTables(in.cd.bot, in.built)
}

func (in *ingestion) Close() error {
	in.s.cstatus.delete(in.cd)
	for _, t := range in.replaced {
		in.cd.grew(-t.Size())
	}
	return errors.Join(decrRefs(in.built), decrRefs(in.replaced))
}

`
