package storage

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

func overwriteOfSize(size int) vclock.Write {
	return vclock.Write{Value: []byte(strings.Repeat("w", size)), TakeLocal: true}
}

// write overwrites every record of the set.
func (c recordSet) write(s *Store) {
	w := overwriteOfSize(c.size)
	c.forEach(func(i int, done func(error)) {
		s.Put(Put{Key: c.key(i), Write: w, Done: func(_ vclock.Object, err error) { done(err) }})
	})
}

func TestOverwrittenSpaceIsReclaimed(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "compaction-on-request")
	t.Parallel()
	for _, name := range longtest.SampleOf([]string{"an hour", "crash"}, "chunks", "smaller", "reaped", "restart", "earlier version", "kept for a reader") {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, cfg, idle := recordSet{t, 300, 10 << 10}, smallConfig(t.TempDir()), 90*time.Second
				if name == "chunks" {
					c.records, c.size = 20, 160<<10
				}
				s := mustOpen(t, cfg)
				c.write(s)
				at, _ := s.db.Snapshots.Acquire()
				if name == "smaller" {
					c.size = 1 << 10
				}
				c.write(s)
				if name == "kept for a reader" && s.db.FlushMemTable() {
					for s.hooks.DB.Levels()[0].NumTables > 0 {
						s.db.RunCompaction(t.Context(), 0, 0)
					}
				}
				s.db.Snapshots.Release(at)
				switch name {
				case "an hour":
					idle = time.Hour
				case "reaped":
					c.forEach(func(i int, done func(error)) {
						o := mustPut(t, s, c.key(i), vclock.Write{Deleted: true, TakeLocal: true})
						s.Drop(Drop{Key: c.key(i), Digest: o.Digest(), Done: func(_ bool, err error) { done(err) }})
					})
					c.records = 0
				case "earlier version":
					s.commitBetweenBatches(func(w *engine.Batch) error {
						return w.Add(engine.Entry{Key: codec.MetadataKey(engine.ObsoleteBytesKey)})
					})
				case "crash":
					synctest.Wait()
					cfg.Dir = t.TempDir()
					if err := storagetest.KillCopy(s.cfg.Dir, cfg.Dir); err != nil {
						t.Fatal(err)
					}
				}
				if name == "restart" || name == "crash" || name == "earlier version" {
					mustClose(t, s)
					s = mustOpen(t, cfg)
				}
				full := onDisk(t, cfg.Dir)
				time.Sleep(idle)
				now, live := onDisk(t, cfg.Dir), int64(c.records*c.size)
				t.Logf("%s before, %s after, %s of values", humanize.Bytes(full), humanize.Bytes(now), humanize.Bytes(live))
				if rounds := s.Stats().Reclaims; now > live*12/10+mib/4 || rounds != 1 {
					t.Errorf("the space has not come back in one round: %d rounds", rounds)
				}
				mustClose(t, s)
				if s = mustOpen(t, cfg); s.db.ObsoleteBytes.Load() != 0 {
					t.Errorf("%d bytes count as stale after a restart", s.db.ObsoleteBytes.Load())
				}
				for i := range c.records {
					if o := mustGet(t, s, c.key(i)); len(o.Siblings) != 1 || len(o.Siblings[0].Value) != c.size {
						t.Fatalf("record %d has changed", i)
					}
				}
			})
		})
	}
}

// Continuing overwrites do not trigger a reclaim round. A round is throttled while clients are
// reading, and is repeated if a restart interrupts it.
func TestReclaimIsThrottledAndResumed(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	synctest.Test(t, func(t *testing.T) {
		c, cfg := recordSet{t, 40, 10 << 10}, smallConfig(t.TempDir())
		s := mustOpen(t, cfg)
		for range 20 {
			c.write(s)
			time.Sleep(5 * time.Second)
		}
		if s.Stats().Reclaims > 0 {
			t.Fatal("a round under load")
		}
		// The round waits for this reader. Otherwise it could begin and end between two checks.
		at, _ := s.db.Snapshots.Acquire()
		c.write(s)
		for !s.db.Reclaiming.Load() {
			time.Sleep(10 * time.Millisecond)
		}
		s.db.Snapshots.Release(at)
		mustClose(t, s)
		s = mustOpen(t, cfg)
		if time.Sleep(90 * time.Second); s.Stats().Reclaims != 1 {
			t.Error("the round was forgotten")
		}
		pace := s.db.NewCompactionThrottle()
		for _, used := range []bool{false, true} {
			began := time.Now()
			if pace(mib); time.Since(began) > 0 != used {
				t.Errorf("in use: %t, rested for %v", used, time.Since(began))
			}
			mustGet(t, s, c.key(0))
		}
	})
}

func TestCompactionRate(t *testing.T) {
	for rate, want := range map[float64]time.Duration{mib: 25 * time.Second, 100 * mib: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, cfg := recordSet{t, 1, 10}, smallConfig(t.TempDir())
			cfg.CompactionRate = func(int) float64 { return rate }
			s := mustOpen(t, cfg)
			c.write(s)
			pace, began := s.db.NewCompactionThrottle(), time.Now()
			for range 800 {
				mustGet(t, s, c.key(0))
				pace(mib / 8)
			}
			if took := time.Since(began); took.Round(100*time.Millisecond) != want {
				t.Errorf("100 MiB at %v bytes per second took %v, want %v", rate, took, want)
			}
		})
	}
}

// TestLatencyWhileReclaiming prints the latencies during a reclaim round. It takes a minute.
func TestLatencyWhileReclaiming(t *testing.T) {
	skipUnlessPatched(t, "compaction-on-request")
	if os.Getenv("CARTWHEEL_E2E_LONG") == "" {
		t.Skip("a measurement: make test-long runs it")
	}
	c, w := recordSet{t, 100_000, 1 << 10}, overwriteOfSize(1<<10)
	s := mustOpen(t, Config{Dir: t.TempDir()})
	var open sync.WaitGroup
	for first := range 500 {
		open.Go(func() {
			for i := first; i < c.records*125/100; i += 500 {
				if _, err := put(s, c.key(i%c.records), w); err != nil {
					t.Error(err)
				}
			}
		})
	}
	open.Wait()
	measure := func(what string, during func()) {
		began, done := time.Now(), make(chan struct{})
		go func() { defer close(done); during() }()
		gets, puts := c.latencies(s, done)
		t.Logf("%-10s %4.1f s  get p50 %8v p99 %8v  put p50 %8v p99 %8v  tables %s", what, time.Since(began).Seconds(),
			gets[len(gets)/2], gets[len(gets)*99/100], puts[len(puts)/2], puts[len(puts)*99/100], humanize.Bytes(s.db.TableBytes.Load()))
	}
	calm := func() { time.Sleep(8 * time.Second) } // real time, because this is a measurement
	measure("calm", calm)
	measure("reclaiming", func() { s.db.ReclaimSpace() })
	measure("calm again", calm)
}

// latencies issues 500 gets and 500 puts per second until done is closed, and returns their sorted
// latencies. Each latency is measured from the scheduled time, to avoid coordinated omission.
func (c recordSet) latencies(s *Store, done <-chan struct{}) (gets, puts []time.Duration) {
	var mu sync.Mutex
	var open sync.WaitGroup
	w := overwriteOfSize(c.size)
	for due := time.Now(); ; due = due.Add(2 * time.Millisecond) {
		select {
		case <-done:
			open.Wait()
			slices.Sort(gets)
			slices.Sort(puts)
			return gets, puts
		case <-time.After(time.Until(due)):
		}
		note := func(times *[]time.Duration, err error) {
			mu.Lock()
			defer mu.Unlock()
			if *times = append(*times, time.Since(due).Round(time.Microsecond)); err != nil {
				c.t.Error(err)
			}
		}
		open.Go(func() { _, err := s.Get(c.key(rand.N(c.records))); note(&gets, err) })
		open.Go(func() { _, err := put(s, c.key(rand.N(c.records)), w); note(&puts, err) })
	}
}
