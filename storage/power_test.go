package storage

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"

	"github.com/dgraph-io/badger/v4"
)

// powerCut is a copy of a directory in the state that a power failure would leave.
type powerCut struct {
	dir  string
	acks map[Key]string // last value of each key that was acknowledged before the copy
}

// powerCuts runs many writers, and copies the directory as power failures during commits would
// leave it. It opens each copy, and returns how many acknowledged writes it has checked and how
// many of them are missing.
//
// The kernel, not the store, decides which pages count as lost (see package storagetest). The same
// run without syncs must therefore lose writes, as TestPowerCutLosesWritesWithoutSync checks.
func powerCuts(t *testing.T, durability Durability, cuts int) (acknowledged, lost int) {
	t.Helper()
	var (
		dir    = t.TempDir()
		mu     sync.Mutex
		acks   = map[Key]string{} // by key, the value of the last acknowledged write
		copies []powerCut
		failed error
		stop   = make(chan struct{})
		seed   = longtest.Seed(t)
		h      = defaultHooks()
		commit = h.Commit
		count  = 0
	)
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if count++; count%50 != 0 || len(copies) >= cuts || failed != nil {
			return commit(txn, at)
		}
		mu.Lock()
		c := powerCut{dir: filepath.Join(t.TempDir(), "cut"), acks: maps.Clone(acks)}
		mu.Unlock()
		// Copy concurrently with the commit, so that copies have none, part or all of it.
		copying := make(chan error, 1)
		go func() { copying <- storagetest.CrashCopy(dir, c.dir, seed+uint64(count)) }()
		err := commit(txn, at)
		failed = <-copying
		if copies = append(copies, c); len(copies) == cuts || failed != nil {
			close(stop)
		}
		return err
	}
	cfg := withOnlyStubs(smallConfig(dir), 1000)
	cfg.Durability = durability
	s := mustOpenHooked(t, cfg, h)
	var writers sync.WaitGroup
	for g := range 16 {
		writers.Go(func() {
			writeUntil(t, s, g, stop, func(k Key, value string) {
				mu.Lock()
				defer mu.Unlock()
				acks[k] = value
			})
		})
	}
	writers.Wait()
	if errors.Is(failed, errors.ErrUnsupported) {
		t.Skip(failed)
	}
	if failed != nil {
		t.Fatal(failed)
	}
	wantStubsUsedAndEvicted(t, s)
	mustClose(t, s)
	for _, c := range copies {
		acknowledged += len(c.acks)
		lost += c.lost(t, durability)
	}
	return acknowledged, lost
}

// writeUntil writes until stop is closed. Each writer has its own keys, so a key's writes are
// acknowledged in order. Many keys are overwritten, and some values are large.
func writeUntil(t *testing.T, s *Store, writer int, stop chan struct{}, acknowledged func(Key, string)) {
	random := rand.New(rand.NewPCG(uint64(writer), 0))
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		default:
		}
		k := key(fmt.Sprintf("%d-%d", writer, random.IntN(min(i/2+1, 100))))
		size := 200 + random.IntN(2000)
		if random.IntN(200) == 0 {
			size = 100_000
		}
		value := fmt.Sprint(i, ":", strings.Repeat("x", size))
		if _, err := put(s, k, vclock.Write{TakeLocal: true, Value: []byte(value)}); err != nil {
			t.Error(err)
			return
		}
		acknowledged(k, value)
	}
}

// lost opens the directory and returns how many acknowledged writes it lacks.
func (c powerCut) lost(t *testing.T, durability Durability) (n int) {
	t.Helper()
	cfg := smallConfig(c.dir)
	observerOf(&cfg).StoreCorrupt = func(string) {
		if durability == Fsync {
			t.Errorf("a commit that was cut off in %s counts as damage", c.dir)
		}
	}
	s := mustOpen(t, cfg)
	for k, want := range c.acks {
		o, err := s.Get(k)
		if err != nil {
			t.Fatalf("%s: %v", k.Name, err)
		}
		if o.Missing() || isOlderValue(values(o), want) {
			n++
		}
	}
	mustClose(t, s)
	return n
}

// isOlderValue reports whether value a was written before value b. Both start with their sequence
// number.
func isOlderValue(a, b string) bool {
	var i, j int
	fmt.Sscan(strings.SplitN(a, ":", 2)[0], &i)
	fmt.Sscan(strings.SplitN(b, ":", 2)[0], &j)
	return i < j
}

func TestPowerCutLosesNothingAcknowledged(t *testing.T) {
	longtest.Heavy(t)
	acknowledged, lost := powerCuts(t, Fsync, 8)
	t.Logf("%d acknowledged writes in 8 copies", acknowledged)
	if lost != 0 || acknowledged == 0 {
		t.Errorf("%d of %d acknowledged writes are lost", lost, acknowledged)
	}
}

// This shows that TestPowerCutLosesNothingAcknowledged can fail. With Durability OS, a power
// failure loses acknowledged writes, as documented.
func TestPowerCutLosesWritesWithoutSync(t *testing.T) {
	longtest.Heavy(t)
	if _, lost := powerCuts(t, OS, 4); lost == 0 {
		t.Error("nothing was lost without syncs: the power cut cuts nothing")
	}
}

// Whenever a write is acknowledged, no page of any log is dirty.
func TestAcknowledgedMeansSynced(t *testing.T) {
	dir := t.TempDir()
	h := defaultHooks()
	unsynced, checks := int64(0), 0
	var failed error
	h.synced = func() {
		n, err := storagetest.Unsynced(dir)
		unsynced, failed, checks = unsynced+n, errors.Join(failed, err), checks+1
	}
	s := mustOpenHooked(t, smallConfig(dir), h)
	for i := range 40 {
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite(repeated(60_000, "v")))
	}
	if errors.Is(failed, errors.ErrUnsupported) {
		t.Skip(failed)
	}
	if failed != nil || unsynced != 0 || checks < 40 {
		t.Errorf("%d bytes were not synced at %d acknowledgements, %v", unsynced, checks, failed)
	}
}

// With Durability OS, a merge with Sync is on disk when it completes, even if it changes nothing
// and the object is in an older log. The directory's name must not be taken for a glob pattern.
func TestMergeWithSyncSurvivesPowerCut(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data[1]")
	cfg := smallConfig(dir)
	cfg.Durability = OS
	s := mustOpen(t, cfg)
	defer mustClose(t, s)
	o := mustPut(t, s, key("k"), blindWrite("v"))
	for i := range 40 { // more than two memtables
		mustPut(t, s, key(fmt.Sprint(i)), blindWrite(strings.Repeat("v", 64<<10)))
	}
	done := make(chan error, 1)
	s.Merge(Merge{Key: key("k"), Object: o, Sync: true, Done: func(err error) { done <- err }})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	n, err := storagetest.Unsynced(dir)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil || n != 0 {
		t.Errorf("%d bytes are not synced, %v", n, err)
	}
}
