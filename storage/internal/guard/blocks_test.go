package guard

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"
)

// auditLogger passes Badger's debug messages to an audit.
type auditLogger struct {
	badger.Logger
	audit *Audit
}

func (l auditLogger) Debugf(format string, args ...any) { l.audit.Observe(format, args) }

// A compaction gives a corrupt key a valid checksum. Only the audit's verification of the input shows the corruption.
func TestGuardHoldsReadsUntilACompactionIsVerified(t *testing.T) {
	if _, isPatched := any((*badger.DB)(nil)).(interface{ Patched() }); isPatched {
		t.Skip("only an unpatched Badger needs this guard; make check runs this test")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key := []byte("victim")
	o := badger.DefaultOptions(t.TempDir()).WithLoggingLevel(badger.ERROR).WithCompression(options.None).WithBlockCacheSize(0)
	db, err := badger.OpenManaged(o)
	must(err)
	txn := db.NewTransactionAt(0, true)
	must(errors.Join(txn.Set(key, nil), txn.CommitAt(1, nil), db.Close()))

	mapped, verifying, checked := make(chan struct{}), make(chan struct{}), make(chan struct{})
	audit := NewAudit(Config{
		SaveCheckpoint: func([]badger.TableInfo) error {
			<-mapped
			return nil
		},
		ClearCheckpoint: func() error { return nil },
		Compacted:       func() {},
		VerifyTable: func(uint64) error {
			close(verifying)
			<-checked
			return errors.New("the input is corrupt")
		},
		Halted: func(error) {},
	})
	db, err = audit.Open(o.WithLogger(auditLogger{o.Logger, audit}).WithNumLevelZeroTables(1))
	must(err)
	checker := NewBlockChecker(db, audit, o.Dir, func(badger.TableInfo) {})
	must(checker.Refresh())
	f, err := os.OpenFile(table.NewFilename(1, o.Dir), os.O_RDWR, 0)
	must(err)
	_, err = f.WriteAt([]byte("w"), int64(bytes.Index(checker.current.runs[0][0].Data, key)))
	must(errors.Join(err, f.Close()))
	close(mapped)

	<-verifying
	time.AfterFunc(50*time.Millisecond, func() { close(checked) }) // The lookup must fail in either order.
	if _, err := checker.Get(db.NewTransactionAt(1, false), key); !errors.Is(err, ErrHalted) {
		t.Errorf("the lookup has returned %v", err)
	}
	must(checker.Close())
}
