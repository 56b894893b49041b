package guard

import (
	"bytes"
	"errors"
	"os"
	"sync"
	"testing"
	"testing/synctest"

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

// A compaction gives a corrupt key a valid checksum, and reads continue while the audit verifies the input. Until the audit
// has finished, only the input shows the corruption.
func TestGuardChecksTheInputOfAnUnverifiedCompaction(t *testing.T) {
	if _, isPatched := any((*badger.DB)(nil)).(interface{ Patched() }); isPatched {
		t.Skip("only an unpatched Badger needs this guard; make check runs this test")
	}
	synctest.Test(t, func(t *testing.T) {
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
				return nil
			},
		})
		db, err = audit.Open(o.WithLogger(auditLogger{o.Logger, audit}).WithNumLevelZeroTables(1))
		must(err)
		isReported := false
		checker := &BlockChecker{DB: db, Audit: audit, Dir: o.Dir, Corrupt: func(badger.TableInfo) { isReported = true }}
		must(checker.Refresh())
		f, err := os.OpenFile(table.NewFilename(1, o.Dir), os.O_RDWR, 0)
		must(err)
		_, err = f.WriteAt([]byte("w"), int64(bytes.Index(checker.mapped[1].Data, key)))
		must(errors.Join(err, f.Close()))
		close(mapped)

		<-verifying
		var refresh sync.WaitGroup
		refresh.Go(func() { err = checker.Refresh() })
		synctest.Wait()
		checker.Check(key)
		if !isReported {
			t.Error("the lookup has missed its key silently")
		}
		close(checked)
		refresh.Wait()
		must(errors.Join(err, checker.Close(), audit.Close(db)))
	})
}
