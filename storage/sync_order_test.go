package storage

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/synctrace"
	"cartwheel/vclock"
)

// untracedFiles hold none of the store's data, or are synced by Badger.
var untracedFiles = []string{"LOCK", "MANIFEST", "DISCARD", "KEYREGISTRY", "000001.vlog", ".db"}

// tracedConfig returns the configuration of a store in the subdirectory "db".
func tracedConfig(dir string, durability Durability) Config {
	cfg := blobConfig(filepath.Join(dir, "db"))
	cfg.Durability = durability
	return cfg
}

// openTraced opens a store whose Close may fail, because the test makes syncs fail.
func openTraced(t *testing.T, cfg Config) (*Store, error) {
	s, err := Open(cfg)
	if err != nil {
		return nil, err
	}

	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Log(err)
		}
	})
	return s, nil
}

// checkStoreTrace checks the trace of an operation on a store that has the key "k" with a value.
func checkStoreTrace(t *testing.T, durability Durability, operation func(*Store) error, want string) {
	t.Helper()
	synctrace.Check(t, func(t *testing.T, dir string) func() error {
		s, err := openTraced(t, tracedConfig(dir, durability))
		if err != nil {
			t.Fatal(err)
		}
		mustPut(t, s, key("k"), blindWrite("old"))
		return func() error { return operation(s) }
	}, want, untracedFiles...)
}

func replacingWith(value string) func(*Store) error {
	return func(s *Store) error {
		_, err := put(s, key("k"), replacingWrite(value))
		return err
	}
}

func voting(v Vote) func(*Store) error {
	return func(s *Store) error {
		_, err := vote(s, v)
		return err
	}
}

func mergingWithSync(o vclock.Object) func(*Store) error {
	return func(s *Store) error {
		done := make(chan error, 1)
		s.Merge(Merge{Key: key("k"), Object: o, Sync: true, Done: func(err error) { done <- err }})
		return <-done
	}
}

// These are parts of traces. With Durability OS, a sync covers all logs and their names.
const (
	traceCommit  = "write db/*.mem\n"
	traceSyncAll = "sync db/*.mem\n sync db\n"
)

func TestSyncOrderOfAPut(t *testing.T) {
	checkStoreTrace(t, Fsync, replacingWith("new"), traceCommit+"sync db/*.mem\n return")
	checkStoreTrace(t, OS, replacingWith("new"), traceCommit+"return")
}

// The sender deletes its copy afterwards, even if the merge has found nothing new.
func TestSyncOrderOfAHandoff(t *testing.T) {
	o := vclock.Record{}.Put(blindWrite("new"), vclock.NewActors(1)).Object
	checkStoreTrace(t, OS, mergingWithSync(o), traceCommit+traceSyncAll+"return")
	checkStoreTrace(t, OS, mergingWithSync(vclock.Object{}), traceSyncAll+"return")
}

// The first sync precedes the readers, and the second one precedes the response.
func TestSyncOrderOfPromises(t *testing.T) {
	const want = traceCommit + traceSyncAll + traceSyncAll + "return"
	checkStoreTrace(t, OS, voting(prepareVote(key("register"), 5)), want)
	checkStoreTrace(t, OS, func(s *Store) error { return s.RaiseFloor(5) }, want)
}

// The epoch vouches for all earlier writes, so they must be durable first.
func TestSyncOrderOfAReapEpoch(t *testing.T) {
	raise := func(s *Store) error { return s.RaiseReapNumber(5) }
	checkStoreTrace(t, OS, raise, traceSyncAll+traceCommit+traceSyncAll+"return")
}

func TestSyncOrderOfANewBlobFile(t *testing.T) {
	checkStoreTrace(t, Fsync, replacingWith(largeValue("")), `
		mkdir db/blobs
		mkdir db/blobs/*
		sync db/blobs
		sync db
		write db/blobs/*/*
		sync db/blobs/*/*
		sync db/blobs/*
		write db/*.mem
		sync db/*.mem
		return`)
}

// The table and its index entries must be durable before the MANIFEST lists the table. Badger syncs
// the table itself, so that sync is not in the trace.
func TestSyncOrderOfAnIngestion(t *testing.T) {
	skipUnlessPatched(t, "ingest")
	defer func(sync func(*os.File) error) { syncManifest = sync }(syncManifest)
	syncManifest = fsync.File

	setup := func(durability Durability) synctrace.Setup {
		return func(t *testing.T, dir string) func() error {
			cfg := tracedConfig(dir, durability)
			cfg.MinIngestBytes = 1
			s, err := openTraced(t, cfg)
			if err != nil {
				t.Fatal(err)
			}
			compactEverything(t, maintainDerived(t, s))
			mustIngest(t, s, numberedCopies(1, 1, "old"))

			// These copies surround the first one, and therefore replace its table.
			return func() error {
				_, err := s.Ingest(t.Context(), copiedPartition, numberedCopies(0, 2, "new"))
				return err
			}
		}
	}

	const (
		traceTable    = "write db/*.sst\n sync db\n"
		traceManifest = "sync .db/MANIFEST\n" // Badger uses the link to the directory.
		traceLogSync  = "sync db/*.mem\n"
		traceRemoval  = "remove db/*.sst\n"
	)
	synctrace.Check(t, setup(Fsync),
		traceTable+traceCommit+traceLogSync+traceManifest+traceCommit+traceLogSync+traceRemoval+"return", untracedFiles...)
	synctrace.Check(t, setup(OS),
		traceTable+traceCommit+traceSyncAll+traceManifest+traceRemoval+traceCommit+"return", untracedFiles...)
}

func TestSyncOrderOfAResetOfDerivedData(t *testing.T) {
	checkStoreTrace(t, OS, func(s *Store) error {
		s.ResetDerived()
		return s.SyncDerived()
	}, `
		write db/RESET-DERIVED
		sync db (may fail)
		write db/*.mem
		sync db/*.mem
		sync db
		remove db/RESET-DERIVED
		return`)
}

func TestWriteIsInvisibleUntilItIsSynced(t *testing.T) {
	for durability, write := range map[Durability]func(*Store) error{
		Fsync: replacingWith("v"),
		OS:    voting(acceptVote(key("k"), ballot(1, 1), "v")), // Linearizable keys are always synced.
	} {
		s := mustOpen(t, tracedConfig(t.TempDir(), durability))

		isSynced := false
		stop := fsync.Observe(func(*os.File) error {
			o, err := s.Get(key("k"))
			if !isSynced && !o.Missing() {
				return errors.New("a read has seen the write before its sync")
			}
			isSynced = true
			return err
		})
		err := write(s)
		stop()

		if err != nil {
			t.Errorf("%v: %v", durability, err)
		} else if !isSynced || mustGet(t, s, key("k")).Missing() {
			t.Errorf("%v: the write was not synced, or is still invisible", durability)
		}
	}
}
