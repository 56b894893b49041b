package storage

import (
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
)

// Keys are written and deleted while slow compactions run in several levels, and the store crashes or closes at random
// steps of those compactions. Every key must keep its state, and no guard may raise a false alarm.
func TestGuardsUnderCrashesAndCompactions(t *testing.T) {
	longtest.LeaveToCheck(t, "the guards matter most for an unpatched Badger")
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(200 * 365 * 24 * time.Hour) // Badger merges only old files, and file times come from the real clock.
		var compactions atomic.Int64
		pause := func([]any) { time.Sleep(rand.N(40 * time.Millisecond)) }
		options := func(o *badger.Options) {
			o.NumLevelZeroTables = 2
			o.BaseTableSize = 256 << 10
			o.BaseLevelSize = mib
			o.LevelSizeMultiplier = 2
			for _, step := range []string{tableBuilt, "Discard stats", compactionDone} {
				o.Logger = debugHook{o.Logger, step, pause}
			}
			o.Logger = debugHook{o.Logger, compactionDone, func([]any) { compactions.Add(1) }}
		}
		dir, random := t.TempDir(), rand.New(rand.NewPCG(longtest.Seed(t), 0))
		exists := map[Key]bool{}
		for life := range 6 {
			s := openPlainLayout(t, smallConfig(dir), options)
			time.Sleep(rand.N(time.Second))
			for k, want := range exists {
				s.expect(k.Name, want)
			}
			for range 200 + random.IntN(200) {
				k := scatteredKey(random.IntN(400))
				if exists[k] {
					s.remove(k.Name)
				} else {
					mustPut(t, s.Store, k, blindWrite(strings.Repeat("v", 30<<10)))
				}
				exists[k] = !exists[k]
				time.Sleep(rand.N(4 * time.Millisecond))
			}
			expectSlowScan(t, s.Store, exists)
			synctest.Wait()
			crashes := life%3 > 0
			if crashes {
				dir = copyDir(t, dir)
			}
			mustClose(t, s.Store)
			if s.stats.corrupt.Load() > 0 || s.Failed() != nil {
				t.Fatalf("the store has found %d corruptions, and its failure is %v", s.stats.corrupt.Load(), s.Failed())
			}
			if crashes {
				os.RemoveAll(s.cfg.Dir)
			}
		}
		t.Log(compactions.Load(), "compactions")
		if compactions.Load() < 10 {
			t.Error("too few compactions have run")
		}
	})
}

// expectSlowScan checks that a scan, during which compactions continue, visits exactly the keys that exist.
func expectSlowScan(t *testing.T, s *Store, exists map[Key]bool) {
	want := maps.Clone(exists)
	maps.DeleteFunc(want, func(_ Key, isThere bool) bool { return !isThere })
	visited := map[Key]bool{}
	pause := rand.N(500 * time.Microsecond)
	err := s.Scan(Scan{Partition: 7, Visit: func(item Item) bool {
		visited[item.Key] = true
		time.Sleep(pause)
		return true
	}})
	if err != nil || !maps.Equal(visited, want) {
		t.Errorf("the scan has visited %d keys instead of the %d that exist: %v", len(visited), len(want), err)
	}
}
