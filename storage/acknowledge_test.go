package storage

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/storage/internal/disk"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// storeCall submits one operation and waits for its result.
type storeCall func(*Store) error

func putCall(p Put) storeCall {
	return func(s *Store) error {
		done := make(chan error, 1)
		p.Done = func(_ vclock.Object, err error) { done <- err }
		s.Put(p)
		return <-done
	}
}

func mergeCall(m Merge) storeCall {
	return func(s *Store) error {
		m := m // The call may be in flight several times.
		done := make(chan error, 1)
		m.Done = func(err error) { done <- err }
		s.Merge(m)
		return <-done
	}
}

func dropCall(d Drop) storeCall {
	return func(s *Store) error {
		done := make(chan error, 1)
		d.Done = func(_ bool, err error) { done <- err }
		s.Drop(d)
		return <-done
	}
}

func voteCall(v Vote) storeCall {
	return func(s *Store) error {
		_, err := vote(s, v)
		return err
	}
}

func reapEpochCall(epoch uint64) storeCall {
	return func(s *Store) error { return s.RaiseReapNumber(epoch) }
}

// writtenBy returns the object that the process with the given run id would write under a new key.
func writtenBy(run uint64, value string) vclock.Object {
	return vclock.Record{}.Put(blindWrite(value), vclock.NewActors(run)).Object
}

// inOneBatch applies the calls in order and in the same batch, and returns their errors. The store
// must run in a synctest bubble.
func inOneBatch(s *Store, calls ...storeCall) []error {
	// A task blocks the batch writer, and an empty merge takes the batch that waits for the writer.
	release := make(chan struct{})
	s.tasks <- func() { <-release }
	s.Merge(Merge{Key: key("empty"), Done: func(error) {}})
	synctest.Wait()

	errs := make([]error, len(calls))
	for i, call := range calls {
		errs[i] = errors.New("the operation has not completed")
		go func() { errs[i] = call(s) }()
		synctest.Wait()
	}

	close(release)
	time.Sleep(10 * maxBatchDelay)
	synctest.Wait()
	return errs
}

func mustRunInOneBatch(t *testing.T, s *Store, calls ...storeCall) {
	t.Helper()
	if err := errors.Join(inOneBatch(s, calls...)...); err != nil {
		t.Fatal(err)
	}
}

// openWithCommitHook opens a store with Durability OS, which calls before ahead of each commit after
// the start. An error fails that commit.
func openWithCommitHook(t *testing.T, before func(*Store) error) *Store {
	var opened atomic.Pointer[Store]
	h := defaultHooks()
	commit := h.Commit
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if s := opened.Load(); s != nil {
			if err := before(s); err != nil {
				return err
			}
		}
		return commit(txn, at)
	}

	cfg := smallConfig(t.TempDir())
	cfg.Durability = OS
	opened.Store(mustOpenHooked(t, cfg, h))
	t.Cleanup(func() { opened.Store(nil) })
	return opened.Load()
}

// breakSyncs adds a log that cannot be opened, so that each sync of a store with Durability OS fails.
func breakSyncs(s *Store) error {
	name := "loop" + disk.LogSuffix
	return os.Symlink(name, filepath.Join(s.cfg.Dir, name))
}

// Each operation shares its batch with operations that need no sync.
func TestOperationThatNeedsASyncFailsWithoutIt(t *testing.T) {
	object := writtenBy(1, "v")
	unsynced := mergeCall(Merge{Key: key("unsynced"), Object: object})

	for name, call := range map[string]storeCall{
		"merge":              mergeCall(Merge{Key: key("k"), Object: object, Sync: true}),
		"unchanged merge":    mergeCall(Merge{Key: key("unsynced"), Object: object, Sync: true}),
		"hint":               mergeCall(Merge{Key: hint("owner", "k"), Object: object, Sync: true}),
		"promise":            voteCall(prepareVote(key("k"), 5)),
		"floor":              func(s *Store) error { return s.RaiseFloor(5) },
		"current reap epoch": reapEpochCall(0),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openForUpdates(t)
				if err := breakSyncs(s); err != nil {
					t.Fatal(err)
				}
				mustRunInOneBatch(t, s, unsynced)

				if err := inOneBatch(s, unsynced, call, unsynced)[1]; !errors.Is(err, ErrFenced) {
					t.Errorf("the error is %v, want ErrFenced", err)
				}
				if highest := s.Acceptor().Highest; highest != 0 {
					t.Errorf("the store reports the promise %d, which is not durable", highest)
				}
			})
		})
	}
}

// The first commit has the record, and the second has the epoch.
func TestReapEpochIsSyncedAfterEarlierWrites(t *testing.T) {
	for _, firstUnsynced := range []int64{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			var commits atomic.Int64
			s := openWithCommitHook(t, func(s *Store) error {
				if commits.Add(1) == firstUnsynced {
					return breakSyncs(s)
				}
				return nil
			})

			err := inOneBatch(s, putCall(Put{Key: key("k"), Write: tombstone()}), reapEpochCall(5))[1]
			if !errors.Is(err, ErrFenced) || s.ReapNumber() != 0 {
				t.Errorf("without sync %d, the epoch is %d and the error is %v", firstUnsynced, s.ReapNumber(), err)
			}
			if n := commits.Load(); n != firstUnsynced {
				t.Errorf("the store has made %d commits, although commit %d was not synced", n, firstUnsynced)
			}
		})
	}
}

func TestReapEpochFallsOnlyByAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		s := mustOpen(t, cfg)
		mustRunInOneBatch(t, s, reapEpochCall(7), reapEpochCall(5))
		mustRunInOneBatch(t, s, reapEpochCall(6))

		s = restart(t, s, cfg)
		if epoch := s.ReapNumber(); epoch != 7 {
			t.Errorf("the epoch is %d, want 7", epoch)
		}

		mustRunInOneBatch(t, s, (*Store).ResetReapNumber, reapEpochCall(9))
		if epoch := s.ReapNumber(); epoch != 0 {
			t.Errorf("the epoch is %d after a reset", epoch)
		}
	})
}

// Each entry of a batch gets a transaction of its own, and one of these transactions fails.
func TestNoFailedTransactionIsIgnored(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*testing.T, *Store) []storeCall{
		"the first record": func(*testing.T, *Store) []storeCall {
			mergeWithRules := func(s *Store) error {
				s.SetIndexer(wordRules{})
				s.SetChangeLogs(wordRules{})
				return merge(s, key("k"), writtenBy(1, "v"))
			}
			return []storeCall{mergeWithRules, voteCall(prepareVote(key("register"), 1))}
		},
		"records with chunks": func(t *testing.T, s *Store) []storeCall {
			padding := repeated(s.db.Limits.Inline, " ")
			old := replaceValue(t, maintainDerived(t, s), "dropped", "old"+padding)
			return []storeCall{
				dropCall(Drop{Key: key("dropped"), Digest: old.Digest()}),
				putCall(Put{Key: key("written"), Write: blindWrite("new" + padding)}),
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			hasFailed := true
			for failing := int64(1); hasFailed && !t.Failed(); failing++ {
				synctest.Test(t, func(t *testing.T) { hasFailed = failOneTransaction(t, failing, prepare) })
			}
		})
	}
}

// failOneTransaction fails the transaction with the given number in a batch of the calls that prepare
// returns. It returns false if there are fewer transactions.
func failOneTransaction(t *testing.T, failing int64, prepare func(*testing.T, *Store) []storeCall) bool {
	var remaining atomic.Int64
	s := openWithCommitHook(t, func(*Store) error {
		if remaining.Add(-1) == 0 {
			return syscall.EIO
		}
		return nil
	})
	calls := append([]storeCall{reapEpochCall(1)}, prepare(t, s)...)

	synctest.Wait()
	s.db.Limits.TxnEntries = 1
	remaining.Store(failing)
	errs := inOneBatch(s, calls...)

	// The epoch is the last entry of the batch. Only the deletion of the old chunks follows it.
	isComplete := s.ReapNumber() == 1
	for i, err := range errs {
		if isAcknowledged := err == nil; isAcknowledged != isComplete {
			t.Errorf("transaction %d: operation %d has the error %v, and complete=%t", failing, i, err, isComplete)
		}
	}

	later := -remaining.Load()
	if later < 0 {
		return false
	}
	if s.Failed() == nil || later > 0 {
		t.Errorf("%d transactions follow the failed transaction %d, and the store reports %v", later, failing, s.Failed())
	}
	return true
}

func TestFailedCommitBetweenBatchesFailsTheStore(t *testing.T) {
	for name, fault := range map[string]struct{ add, commit error }{
		"add":    {add: syscall.EIO},
		"commit": {commit: syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			s := openWithCommitHook(t, func(*Store) error { return fault.commit })

			isCommitted := s.commitBetweenBatches(func(b *engine.Batch) error {
				return errors.Join(b.PutMetadata("test", 1), fault.add)
			})
			if isCommitted || s.Failed() == nil {
				t.Errorf("committed=%t, and the store reports %v", isCommitted, s.Failed())
			}
		})
	}
}

// The operations that wait for the batch writer must not be lost when a staged record returns.
func TestStagedRecordJoinsTheOpenBatch(t *testing.T) {
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) {
		f.stage("large")
		finishFile := func(*Store) error {
			f.release(nil)
			return nil
		}

		mustRunInOneBatch(t, f.s, putCall(Put{Key: key("small"), Write: blindWrite("v")}), finishFile)
		f.expect("large")
		mustHaveValue(t, f.s, key("small"), "v")
	})
}

func TestOnlyTheStagedRecordLeavesItsBatch(t *testing.T) {
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) {
		submitLarge := func(*Store) error {
			f.put("large", key("large"), blindWrite(stagedValue("")))
			return nil
		}

		mustRunInOneBatch(t, f.s, putCall(Put{Key: key("small"), Write: blindWrite("v")}), submitLarge)
		mustHaveValue(t, f.s, key("small"), "v")
		f.expect()

		f.release(nil)
		f.expect("large")
	})
}

func TestWaitForAnIdleCommitterEndsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePipeline(t)
		f.push(&op{kind: opAwait, doneMerge: func(error) { f.note("done") }})
		f.expect(0, "done")
	})
}
