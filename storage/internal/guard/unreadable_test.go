package guard

import (
	"errors"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"golang.org/x/sys/unix"
)

// The first page of a block becomes unreadable after a scan has verified that block.
func TestGuardDoesNotTakeAnUnreadablePageForCorrupt(t *testing.T) {
	if _, isPatched := any((*badger.DB)(nil)).(interface{ Patched() }); isPatched {
		t.Skip("only an unpatched Badger needs this guard; make check runs this test")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	pageBytes := os.Getpagesize()
	o := badger.DefaultOptions(t.TempDir()).WithLoggingLevel(badger.ERROR).WithCompression(options.None)
	o = o.WithBlockCacheSize(0).WithBlockSize(4 * pageBytes)
	db, err := badger.OpenManaged(o)
	must(err)
	txn := db.NewTransactionAt(0, true)
	for i := range byte(16) {
		must(txn.Set([]byte{'k', i}, make([]byte, pageBytes/8)))
	}
	must(errors.Join(txn.CommitAt(1, nil), db.Close()))

	db, err = badger.OpenManaged(o)
	must(err)
	checker := NewBlockChecker(db, nil, o.Dir, func(badger.TableInfo) { t.Error("an intact table was reported") })
	it, err := checker.NewIterator(db.NewTransactionAt(1, false), []byte("k"))
	must(err)
	it.Rewind()

	firstPage := checker.current.runs[0][0].Data[:pageBytes]
	must(unix.Mprotect(firstPage, unix.PROT_NONE))
	lookUp := func() {
		_, err := checker.Get(db.NewTransactionAt(1, false), []byte{'k', 0})
		must(err)
	}
	expectFault(t, "a lookup", lookUp)
	expectFault(t, "a step", it.Next)
	expectFault(t, "a seek", it.Rewind)

	must(unix.Mprotect(firstPage, unix.PROT_READ))
	lookUp()
	it.Rewind()
	it.Close()
	must(errors.Join(checker.Close(), db.Close()))
}

func expectFault(t *testing.T, name string, read func()) {
	defer func() {
		cause := recover()
		if _, isFault := cause.(interface{ Addr() uintptr }); !isFault {
			t.Errorf("%s has not passed on the fault: %v", name, cause)
		}
	}()
	read()
}
