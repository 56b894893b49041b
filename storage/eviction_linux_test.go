package storage

import (
	"fmt"
	"os"
	"runtime/debug"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

// evictingPager imitates the eviction of a whole table during one slow load. An evicted page is
// protected until its next load, so that an access causes a memory fault.
type evictingPager struct {
	failingPager
	must func(error)
	data []byte

	loads, slowLoad int
}

func (p *evictingPager) NewPager(_ *os.File, data []byte) tablePager {
	p.data = data
	return p
}

func (p *evictingPager) Load(offset, size int) (failedAt int, ok bool) {
	p.loads++
	if p.loads == p.slowLoad {
		p.must(unix.Mprotect(p.data, unix.PROT_NONE))
		p.epoch++
	}

	start := offset - offset%os.Getpagesize()
	end := min(offset+size, len(p.data))
	p.must(unix.Mprotect(p.data[start:end], unix.PROT_READ))
	return 0, true
}

// Each load of a get is the slow load in turn. The long keys give each entry of the index its own page.
func TestEvictionDuringALoadCausesNoFault(t *testing.T) {
	skipUnlessPatched(t, "load-pages")
	const keys = 8
	longKey := func(i int) []byte { return fmt.Appendf(nil, "%d%05000d", i, 0) }

	db := openBareDB(t, smallConfig(t.TempDir()), nil)
	db.fill(5000, 1) // The filter spans several pages.
	for i := range keys {
		db.set(nil, longKey(i))
	}

	pager := &evictingPager{must: db.must}
	pager.Logger = badger.DefaultOptions("").WithLoggingLevel(badger.ERROR).Logger
	db.reopen(func(o *badger.Options) { o.Logger = pager })
	if tables := len(db.Tables()); tables != 1 {
		t.Fatalf("the store has %d tables, want 1", tables)
	}

	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			t.Errorf("a get touched a page that was evicted during load %d: %v\n%s", pager.slowLoad, cause, debug.Stack())
		}
	}()

	for i := range keys {
		for pager.slowLoad = 1; pager.slowLoad <= pager.loads; pager.slowLoad++ {
			pager.loads = 0
			db.get(longKey(i))
		}
	}
}
