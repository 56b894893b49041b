package guard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"github.com/dgraph-io/ristretto/v2/z"

	"cartwheel/storage/internal/sector"
)

// BlockChecker finds the corruption that may have hidden an entry from a read. Badger's reads discard
// the errors of blocks, and trust the index and the bloom filter. The checker therefore maps each table
// a second time, and repeats each read with checksums, in exactly the tables that Badger has used.
//
// A nil *BlockChecker checks nothing, which suits the patched Badger.
type BlockChecker struct {
	db      *badger.DB
	audit   *Audit
	dir     string
	corrupt func(badger.TableInfo)

	// turn is held while current is replaced. A wait for a mutex would stop the clock of a test in virtual time.
	turn     chan struct{}
	isClosed bool

	// mu keeps a compaction from deleting the current tables during a read, because Badger truncates them first.
	mu      sync.RWMutex
	current *tableSet
}

// NewBlockChecker returns a checker that calls corrupt each time that it finds a table corrupt.
func NewBlockChecker(db *badger.DB, audit *Audit, dir string, corrupt func(badger.TableInfo)) *BlockChecker {
	return &BlockChecker{db: db, audit: audit, dir: dir, corrupt: corrupt, turn: make(chan struct{}, 1), current: newTableSet()}
}

// tableSet holds the tables that the database had at one time.
type tableSet struct {
	// levels shows whether the database still has these tables. It is nil if the set is incomplete.
	levels []badger.LevelInfo
	runs   [][]*mappedTable // Each run is sorted and has no overlaps. It is one table of level 0, or a whole lower level.
	users  atomic.Int32     // the checker and the iterators
}

func newTableSet() *tableSet {
	s := new(tableSet)
	s.users.Add(1)
	return s
}

// add appends a table, which must sort after the others.
func (s *tableSet) add(t *mappedTable) {
	t.sets.Add(1)

	last := len(s.runs) - 1
	continuesRun := last >= 0 && t.info.Level > 0 && s.runs[last][0].info.Level == t.info.Level
	if continuesRun {
		s.runs[last] = append(s.runs[last], t)
	} else {
		s.runs = append(s.runs, []*mappedTable{t})
	}
}

// release ends one use of s. The last use unmaps the tables that no other set has.
func (s *tableSet) release() (err error) {
	if s.users.Add(-1) > 0 {
		return nil
	}

	for _, t := range slices.Concat(s.runs...) {
		if t.sets.Add(-1) == 0 && t.Table != nil {
			err = errors.Join(err, z.Munmap(t.Data))
		}
	}
	return err
}

// findTable returns the index of the first table of a run that has an entry at or after key, or len(run).
func findTable(run []*mappedTable, key []byte) int {
	i, _ := slices.BinarySearchFunc(run, key, func(t *mappedTable, key []byte) int { return y.CompareKeys(t.info.Right, key) })
	return i
}

// read calls do, which reads from Badger, and repeats it until Badger has used the tables that do was
// given. No hook announces a flush, so read compares the levels. An error wraps ErrHalted or sector.ErrUnreadable.
func (c *BlockChecker) read(do func(*tableSet)) error {
	for {
		tables := c.readOnce(do)
		if hasSameTables(tables.levels, c.db.Levels()) {
			return nil
		}
		if err := c.replace(tables); err != nil {
			return err
		}
	}
}

func (c *BlockChecker) readOnce(do func(*tableSet)) *tableSet {
	c.mu.RLock()
	defer c.mu.RUnlock()

	do(c.current)
	return c.current
}

// hasSameTables reports whether no flush or compaction lies between two states of the levels.
func hasSameTables(before, after []badger.LevelInfo) bool {
	return slices.EqualFunc(before, after, func(a, b badger.LevelInfo) bool { return a.NumTables == b.NumTables && a.Size == b.Size })
}

// Refresh maps the new tables of the database, and lets go of the deleted ones. Config.Compacted must call it.
func (c *BlockChecker) Refresh() error {
	if c == nil {
		return nil
	}
	return c.replace(nil)
}

// IsOutdated reports whether a flush or a compaction has followed the last successful Refresh.
func (c *BlockChecker) IsOutdated() bool {
	if c == nil || c.audit.HasHalted() { // No Refresh succeeds after a halt.
		return false
	}

	tables := c.readOnce(func(*tableSet) {})
	return !hasSameTables(tables.levels, c.db.Levels())
}

// Tables lists the tables of the database. Unlike Badger, it reads their indexes only after a flush or a compaction.
func (c *BlockChecker) Tables() (infos []badger.TableInfo, err error) {
	err = c.read(func(tables *tableSet) {
		infos = nil
		for _, t := range slices.Concat(tables.runs...) {
			infos = append(infos, t.info)
		}
	})
	return infos, err
}

// replace makes the database's tables the current set. If outdated is not nil, it replaces only that set.
func (c *BlockChecker) replace(outdated *tableSet) error {
	c.turn <- struct{}{}
	defer func() { <-c.turn }()

	if c.isClosed {
		return fmt.Errorf("%w: it has been closed", ErrHalted)
	}
	if outdated != nil && outdated != c.current {
		return nil
	}

	// In this order, a change between the two calls makes the set look outdated.
	levels := c.db.Levels()
	infos := c.db.Tables()
	if err := c.audit.ConfirmRead(); err != nil {
		return err
	}

	tables, err := c.mapTables(infos)
	if err == nil {
		tables.levels = levels
	}
	return errors.Join(err, c.install(tables))
}

// mapTables returns the set of the listed tables. After an error, the set lacks some of them.
func (c *BlockChecker) mapTables(infos []badger.TableInfo) (tables *tableSet, err error) {
	mapped := map[uint64]*mappedTable{}
	for _, t := range slices.Concat(c.current.runs...) {
		mapped[t.info.ID] = t
	}

	slices.SortFunc(infos, func(a, b badger.TableInfo) int {
		if a.Level != b.Level {
			return a.Level - b.Level
		}
		return y.CompareKeys(a.Left, b.Left)
	})

	tables = newTableSet()
	for _, info := range infos {
		if t := mapped[info.ID]; t != nil {
			tables.add(t)
			continue
		}

		t, mapErr := mapTable(c.dir, info)
		if mapErr != nil {
			err = fmt.Errorf("%w: open a new table to verify reads from it: %w", sector.ErrUnreadable, mapErr)
			continue
		}
		if t.Table == nil {
			c.corrupt(info)
		}
		tables.add(t)
	}
	return tables, err
}

// install makes tables the current set. The caller must hold the turn.
func (c *BlockChecker) install(tables *tableSet) error {
	c.mu.Lock()
	previous := c.current
	c.current = tables
	c.mu.Unlock()

	return previous.release()
}

// Close unmaps the tables that no iterator uses.
func (c *BlockChecker) Close() error {
	if c == nil {
		return nil
	}
	c.turn <- struct{}{}
	defer func() { <-c.turn }()

	c.isClosed = true
	return c.install(newTableSet())
}

// mappedTable is a table that is open for verified reads. It keeps no file descriptor.
type mappedTable struct {
	*table.Table // nil if the table was too corrupt to open
	info         badger.TableInfo
	sums         indexSums
	sets         atomic.Int32 // how many table sets have the table
}

func mapTable(dir string, info badger.TableInfo) (*mappedTable, error) {
	f, err := os.Open(table.NewFilename(info.ID, dir))
	if err != nil {
		return nil, err
	}
	defer f.Close()

	file, err := z.OpenMmapFileUsing(f, 0, false)
	if err != nil {
		return nil, err
	}

	t := &mappedTable{info: info}
	opens := func() bool { return t.open(file) }
	if succeeds(opens) {
		return t, nil
	}

	// OpenTable replaces every panic with a text, so only a second attempt rules out an I/O error.
	if _, err := io.Copy(io.Discard, f); err != nil {
		return nil, errors.Join(err, z.Munmap(file.Data))
	}
	if succeeds(opens) {
		return t, nil
	}
	return t, z.Munmap(file.Data)
}

// open verifies the index and the last block, from which Badger has taken the table's last key unchecked.
func (t *mappedTable) open(file *z.MmapFile) (isIntact bool) {
	opened, err := table.OpenTable(file, table.Options{ChkMode: options.OnBlockRead})
	if err != nil || !bytes.Equal(opened.Biggest(), t.info.Right) {
		return false
	}

	t.sums = newIndexSums(opened)
	t.Table = opened
	return true
}
