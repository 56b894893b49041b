package engine

import (
	"maps"
	"slices"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/lsm"
)

// tableAdvice remembers the state of the tables when the kernel was last told how they are read.
type tableAdvice struct {
	mu         sync.Mutex
	db         *badger.DB // nil until the store serves requests
	mappings   disk.ReadAhead
	tableBytes int64
	levels     []badger.LevelInfo // the state from which sequential was derived
	sequential map[string]bool
}

// startAdvising advises the kernel on the existing tables, and enables adviseTables.
func (e *Engine) startAdvising() {
	e.advice.mu.Lock()
	e.advice.db, e.advice.tableBytes, e.advice.levels = e.db, -1, nil
	e.advice.mu.Unlock()
	e.adviseTables()
}

// adviseTables disables read-ahead for new tables (see disk.ReadAhead). An unpatched Badger does not prefetch, so the input of its
// compactions gets read-ahead instead. An error is only logged, because it merely makes reads slower.
func (e *Engine) adviseTables() {
	a := &e.advice
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.db == nil {
		return
	}
	sequential, size := a.sequential, e.TableBytes.Load()
	if !Patched() {
		sequential = a.findCompactionInput()
	}
	if size == a.tableBytes && maps.Equal(sequential, a.sequential) {
		return
	}
	a.tableBytes, a.sequential = size, sequential
	if err := a.mappings.Advise(e.Dir, disk.TableSuffix, sequential); err != nil {
		e.Log.Warn("could not set the read-ahead of the table files; disk reads may be slower than necessary", "err", err)
	}
}

// findCompactionInput returns the files that are due for a compaction. Like Monitor, it lists the
// tables only if they have changed.
func (a *tableAdvice) findCompactionInput() map[string]bool {
	levels := a.db.Levels()
	if slices.Equal(levels, a.levels) {
		return a.sequential
	}
	a.levels = levels

	input := map[string]bool{}
	for _, t := range lsm.DueForCompaction(levels, a.db.Tables()) {
		input[table.IDToFilename(t.ID)] = true
	}
	return input
}
