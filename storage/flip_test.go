package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/disk"
)

// flipRounds returns how many copies of the directory TestFlippedBitIsNoticed makes. The test flips
// one random bit in each copy except the first two.
func flipRounds() int {
	if os.Getenv("CARTWHEEL_E2E_LONG") != "" {
		return 40
	}
	return longtest.Sample(6, 16)
}

// corruptionReports collects the corruption that a store reports to its observers.
type corruptionReports struct {
	mu         sync.Mutex
	all        bool
	partitions map[uint16]bool
}

func (d *corruptionReports) observe(cfg *Config) {
	d.partitions = map[uint16]bool{}
	observerOf(cfg).RecordCorrupt = func(k Key) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.partitions[k.Partition] = true
	}
	var reverted atomic.Bool
	observerOf(cfg).Reverted = func([]uint16, bool) { reverted.Store(true) }
	observerOf(cfg).StoreCorrupt = func(string) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.all = reverted.Load() // Reverted must have been called first, because older versions may reappear.
	}
}

func (d *corruptionReports) has(partition uint16) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.all || d.partitions[partition]
}

// One bit is flipped anywhere in the directory of a store that was closed or killed. The store must
// start, and each acknowledged record must be present or be reported as possibly lost, also after a
// compaction.
func TestFlippedBitIsNoticed(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	const partitions = 8
	want := map[Key]string{}
	cfg := smallConfig(t.TempDir())
	cfg.Durability, cfg.Owner = OS, "n1"
	s := mustOpen(t, cfg)
	for i := range 3000 {
		k := Key{Partition: uint16(i % partitions), Name: fmt.Sprintf("k%04d", i*7919%1500)} // Each key is written twice.
		o := mustGet(t, s, k)
		w := blindWrite(strings.Repeat(fmt.Sprint(i, " "), 20+i%200))
		w.Context = o.Clock
		mustPut(t, s, k, w)
		want[k] = string(w.Value)
	}
	killed := copyDir(t, cfg.Dir)
	mustClose(t, s)

	seed := longtest.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range flipRounds() {
		dir, where := copyDir(t, []string{cfg.Dir, killed}[i%2]), "nothing"
		if i >= 2 {
			where = flipAnywhere(t, random, dir)
		}
		t.Run(fmt.Sprint(i, " ", where), func(t *testing.T) {
			cfg := cfg
			cfg.Dir, cfg.MustExist = dir, true
			var told corruptionReports
			told.observe(&cfg)
			h := defaultHooks()
			h.Options = compactAll
			s := mustOpenHooked(t, cfg, h)
			check := func(when string) {
				silent := 0
				for k, value := range want {
					o, err := s.Get(k)
					if err != nil && !errors.Is(err, ErrCorrupt) {
						t.Fatal(err)
					}
					if err == nil && values(o) != value && !told.has(k.Partition) {
						silent++
					}
				}
				if silent > 0 {
					t.Errorf("%s: %d of %d records are missing or old without a report", when, silent, len(want))
				}
			}
			check("after the start")
			await(t, "the compaction", func() bool { return s.hooks.DB.Levels()[0].NumTables == 0 })
			s.cache.clear()
			check("after a compaction")
			if err := s.Fenced(); err != nil {
				t.Error(err)
			}
			if where == "nothing" && (told.all || len(told.partitions) > 0) {
				t.Errorf("corruption reported: %v, all: %t", told.partitions, told.all)
			}
			mustClose(t, s)
		})
		os.RemoveAll(dir)
	}
}

// flipAnywhere flips a random bit in one of the files in dir, and returns a description of the
// position. It first chooses a kind of file. The first and last bytes of a file, which hold its
// structure, are more likely to be chosen.
func flipAnywhere(t *testing.T, random *rand.Rand, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	kinds := map[string][]string{}
	var order []string
	for _, e := range entries {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		kind := e.Name()
		if suffix := filepath.Ext(kind); suffix != "" {
			kind = suffix
		}
		if e.IsDir() || info.Size() == 0 {
			continue
		}
		if kinds[kind] == nil {
			order = append(order, kind)
		}
		kinds[kind] = append(kinds[kind], e.Name())
	}
	for _, kind := range []string{disk.TableSuffix, disk.LogSuffix, "MANIFEST"} { // Prefer the files that records depend on.
		if kinds[kind] != nil {
			order = append(order, kind, kind)
		}
	}
	files := kinds[order[random.IntN(len(order))]]
	name := files[random.IntN(len(files))]
	path := filepath.Join(dir, name)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	used := len(data)
	for used > 1 && data[used-1] == 0 { // Skip the unused end of a log.
		used--
	}
	at := random.IntN(used)
	switch random.IntN(4) {
	case 0:
		at = random.IntN(min(used, 100))
	case 1:
		at = used - 1 - random.IntN(min(used, 100))
	}
	bit := random.IntN(8)
	data[at] ^= 1 << bit
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("bit %d of byte %d of %d in %s", bit, at, used, name)
}
