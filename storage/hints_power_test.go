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

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

// hintState holds a hint's value after the last acknowledged operation, and after the operation in
// flight. "" means that there is no hint.
type hintState struct{ acknowledged, next string }

// hintWriters puts and drops hints until stop is closed. Each writer has its own keys.
type hintWriters struct {
	s     *Store
	mu    sync.Mutex
	state map[Key]hintState
	stop  chan struct{}
	group sync.WaitGroup
}

func (w *hintWriters) updateState(k Key, change func(*hintState)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	st := w.state[k]
	change(&st)
	w.state[k] = st
}

func (w *hintWriters) write(g int) error {
	random := rand.New(rand.NewPCG(uint64(g), 1))
	for i := 0; ; i++ {
		select {
		case <-w.stop:
			return nil
		default:
		}
		k := Key{Partition: 3, Hint: fmt.Sprint("owner", random.IntN(2)), Name: fmt.Sprint(g, "-", random.IntN(20))}
		o, err := w.s.Get(k)
		if err != nil {
			return err
		}
		if !o.Missing() && random.IntN(2) == 0 {
			w.updateState(k, func(st *hintState) { st.next = "" })
			if dropped, err := drop(w.s, k, o.Digest()); err != nil || !dropped {
				return fmt.Errorf("drop: %t, %w", dropped, err)
			}
		} else {
			size := random.IntN(2000)
			if random.IntN(50) == 0 {
				size = 100_000
			}
			value := fmt.Sprint(i, ":", strings.Repeat("x", size))
			w.updateState(k, func(st *hintState) { st.next = value })
			if _, err := put(w.s, k, vclock.Write{TakeLocal: true, Value: []byte(value)}); err != nil {
				return err
			}
		}
		w.updateState(k, func(st *hintState) { st.acknowledged = st.next })
	}
}

// hintPowerCuts is like powerCuts, but for hints that are written and dropped. wrong counts the
// hints that have neither their acknowledged state nor the state in flight, which means that they
// were lost or resurrected.
func hintPowerCuts(t *testing.T, durability Durability, cuts int) (checked, wrong int) {
	t.Helper()
	type copied struct {
		dir   string
		state map[Key]hintState
	}
	w := &hintWriters{state: map[Key]hintState{}, stop: make(chan struct{})}
	var (
		dir    = t.TempDir()
		copies []copied
		failed error
		seed   = longtest.Seed(t)
		h      = defaultHooks()
		commit = h.Commit
		count  = 0
	)
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if count++; count%60 != 0 || len(copies) >= cuts || failed != nil {
			return commit(txn, at)
		}
		w.mu.Lock()
		c := copied{dir: filepath.Join(t.TempDir(), "cut"), state: maps.Clone(w.state)}
		w.mu.Unlock()
		copying := make(chan error, 1)
		go func() { copying <- storagetest.CrashCopy(dir, c.dir, seed+uint64(count)) }()
		err := commit(txn, at)
		failed = <-copying
		if copies = append(copies, c); len(copies) == cuts || failed != nil {
			close(w.stop)
		}
		return err
	}
	cfg := smallConfig(dir)
	cfg.Durability = durability
	w.s = mustOpenHooked(t, cfg, h)
	for g := range 8 {
		w.group.Go(func() {
			if err := w.write(g); err != nil {
				t.Error(err)
			}
		})
	}
	w.group.Wait()
	if errors.Is(failed, errors.ErrUnsupported) {
		t.Skip(failed)
	}
	if failed != nil {
		t.Fatal(failed)
	}
	mustClose(t, w.s)
	for _, c := range copies {
		s := mustOpen(t, smallConfig(c.dir))
		for k, st := range c.state {
			checked++
			o, err := s.Get(k)
			if err != nil {
				t.Fatalf("%s: %v", k.Name, err)
			}
			if got := values(o); got != st.acknowledged && got != st.next {
				wrong++
			}
		}
		checkHints(t, s)
		if n := countKeysWithPrefix(s, codec.GarbageKeyspace.Prefix|codec.HintFlag); n != 0 {
			t.Errorf("%d garbage entries are left", n)
		}
		mustClose(t, s)
	}
	return checked, wrong
}

func TestPowerCutKeepsHintsAndDrops(t *testing.T) {
	longtest.Heavy(t)
	checked, wrong := hintPowerCuts(t, Fsync, 6)
	t.Logf("%d hints in 6 copies", checked)
	if wrong != 0 || checked == 0 {
		t.Errorf("%d of %d hints are not what was acknowledged", wrong, checked)
	}
}

// This shows that TestPowerCutKeepsHintsAndDrops can fail.
func TestPowerCutLosesHintsWithoutSync(t *testing.T) {
	longtest.Heavy(t)
	longtest.LeaveToCheck(t, "TestPowerCutLosesWritesWithoutSync also shows that a power cut loses unsynced data")
	if _, wrong := hintPowerCuts(t, OS, 4); wrong == 0 {
		t.Error("nothing was lost without syncs")
	}
}
