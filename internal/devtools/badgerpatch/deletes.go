package main

// deletePatches reclaim the space of deleted keys.
var deletePatches = []patch{
	{
		name: "level0-merge",
		reason: "A compaction within level 0 builds a table of unlimited size in memory. It also forces the store to keep all " +
			"old versions until the first compaction out of level 0 has finished.",
		tests: []string{"TestLevel0IsNotMergedInItself"},
		edits: []edit{
			{"levels.go", "\treturn s.fillTablesL0ToL0(cd)\n", "\treturn false\n"},
		},
	},
	{
		name: "compaction-on-request",
		reason: "Badger compacts only when a level is too large, so deletes free no disk space. The store needs to request " +
			"throttled flushes and compactions (storage/internal/engine/reclaim.go).",
		tests: []string{"TestRequestedCompactionDropsDeletedRecords"},
		edits: []edit{
			{"db.go", "\tif !db.mt.isFull", "\tif !db.flushSoon.Swap(false) && !db.mt.isFull"},
			{"db.go", "type DB struct {\n", "type DB struct {\n\tflushSoon atomic.Bool\n\tcompactSoon atomic.Pointer[compactionPriority]\n\n"},
			{"db.go", "func arenaSize(", `// FlushSoon makes the next commit start a new memtable, so that the current one is flushed.
func (db *DB) FlushSoon() { db.flushSoon.Store(true) }

// Flushing reports whether any memtable is being flushed to level 0, or is waiting to be flushed.
func (db *DB) Flushing() bool {
	db.lock.RLock()
	defer db.lock.RUnlock()
	return len(db.imm) > 0
}

// CompactSoon requests one compaction of a level, which is skipped if its input exceeds maxInput bytes.
// The request replaces any pending one. Below level 0, a non-zero table is the id of a single table to
// rewrite within its level. The compaction calls throttle with the size of each entry that it reads.
// The returned channel receives whether the compaction succeeded.
func (db *DB) CompactSoon(level int, table uint64, maxInput int64, throttle func(int)) <-chan bool {
	done := make(chan bool, 1)
	db.compactSoon.Store(&compactionPriority{level: level, table: table, maxInput: maxInput, throttle: throttle, done: done})
	return done
}

func arenaSize(`},
			{"levels.go", "type compactionPriority struct {\n",
				"type compactionPriority struct {\n\ttable uint64\n\tmaxInput int64\n\tthrottle func(int)\n\tdone chan<- bool\n"},
			// The second compactor serves the requests when it has no other work.
			{"levels.go", "\t\t\t} else {\n\t\t\t\trunOnce()\n", `			} else if !runOnce() && id == 1 {
				if p := s.kv.compactSoon.Swap(nil); p != nil {
					p.done <- run(*p)
				}
`},
			{"levels.go", "// Remove the ranges from compaction status.\n", `// Remove the ranges from compaction status.
	if p.done != nil {
		for _, t := range cd.allTables() {
			if p.maxInput -= t.Size(); p.maxInput < 0 {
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
			// A requested compaction uses one goroutine, which the store throttles.
			{"levels.go", "\tif thisLevel.level == nextLevel.level {\n", "\tif thisLevel.level == nextLevel.level || cd.p.throttle != nil {\n"},
			{"levels.go", "\t\tfor ; it.Valid(); it.Next() {\n", `		for ; it.Valid(); it.Next() {
			if cd.p.throttle != nil {
				cd.p.throttle(len(it.Key()) + len(it.Value().Value))
			}
`},
		},
	},
	{
		name: "stale-versions",
		reason: "An old version that a compaction keeps for a reader does not count as stale data, so the store never reclaims " +
			"its space.",
		tests: []string{"TestVersionKeptForAReaderCountsAsStale"},
		edits: []edit{
			{"levels.go", "\t\t\tif !y.SameKey(it.Key(), lastKey) {\n", "\t\t\tisOlderVersion := y.SameKey(it.Key(), lastKey)\n\t\t\tif !isOlderVersion {\n"},
			{"levels.go", "\t\t\tcase isExpired:\n", "\t\t\tcase isExpired, isOlderVersion:\n"},
		},
	},
	{
		name: "wide-tables",
		reason: "Badger checks only at every 5,000th key whether a new table overlaps too many tables below. A table of delete " +
			"markers can then span more data than the disk has room to compact.",
		tests: []string{"TestScatteredDeletesAreCompactedInParts"},
		needs: []string{"compaction-on-request"},
		edits: []edit{
			{"levels.go", "if rangeCheck%5000 == 0 {", "if rangeCheck%5000 == 0 || it.Value().Meta&bitDelete != 0 || cd.p.throttle != nil {"},
		},
	},
}
