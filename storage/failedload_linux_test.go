package storage

import (
	"math"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// tablePager is identical to table.Pager, which only the patched Badger has.
type tablePager = interface {
	Load(offset, size int) (failedAt int, ok bool)
	IsInMemory(offset, size int) bool
	IsIndexInMemory(indexStart int) bool
	Epoch() uint32
}

// failingPager fails the loads of a range. The pages stay readable, so a reader that ignores a
// failed load succeeds.
type failingPager struct {
	badger.Logger
	from, to int
	epoch    uint32
}

func (p *failingPager) NewPager(*os.File, []byte) tablePager { return p }
func (p *failingPager) IsInMemory(int, int) bool             { return false }
func (p *failingPager) IsIndexInMemory(int) bool             { return false }
func (p *failingPager) Epoch() uint32                        { return p.epoch }

func (p *failingPager) Load(offset, size int) (failedAt int, ok bool) {
	return max(offset, p.from), offset >= p.to || offset+size <= p.from
}

func (p *failingPager) fail(from, to int) {
	p.from, p.to = from, to
	p.epoch++
}

func expectFault(t *testing.T, access string, read func()) {
	t.Helper()
	defer func() {
		cause := recover()
		if _, isFault := cause.(interface{ Addr() uintptr }); !isFault {
			t.Errorf("%s ended with %v, want a fault", access, cause)
		}
	}()
	read()
}

func TestFailedLoadIsNotTouched(t *testing.T) {
	skipUnlessPatched(t, "load-pages")
	const keys = 200
	pager := &failingPager{Logger: badger.DefaultOptions("").WithLoggingLevel(badger.ERROR).Logger}
	db := openBareDB(t, smallConfig(t.TempDir()), nil)
	db.fill(keys, 100)
	db.reopen(func(o *badger.Options) { o.Logger = pager })
	indexStart, _ := indexOf(t, tablePath(db.options.Dir, db.Tables()[0].ID))

	entries := db.NewTransactionAt(db.version, false).NewIterator(badger.IteratorOptions{})
	defer entries.Close()
	entries.Rewind()

	pager.fail(0, 1)
	expectFault(t, "a step within a block", entries.Next)
	expectFault(t, "a get from that block", func() { db.get(numberedKey(0)) })
	db.get(numberedKey(keys - 1))

	pager.fail(indexStart, math.MaxInt)
	expectFault(t, "a probe of the filter", func() { db.get([]byte("missing")) })
	expectFault(t, "a search of the index", func() { entries.Seek(numberedKey(keys / 2)) })

	copied := copyDir(t, db.options.Dir)
	if opened, err := badger.OpenManaged(db.options.WithDir(copied).WithValueDir(copied)); err == nil {
		t.Error("a table was opened without its index")
		db.must(opened.Close())
	}
}
