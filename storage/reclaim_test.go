package storage

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// onDisk returns the disk space that the files in dir occupy, which for sparse logs is less than
// their size.
func onDisk(t *testing.T, dir string) (n int64) {
	synctest.Wait()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return n
}

// recordSet describes equally sized records in 250 partitions. Its remove method deletes two fifths
// of the partitions.
type recordSet struct {
	t       *testing.T
	records int
	size    int
}

func (recordSet) key(i int) Key        { return Key{Partition: uint16(i % 250), Name: fmt.Sprint("key", i)} }
func (recordSet) isRemoved(i int) bool { return i%5 < 2 }

// forEach runs an asynchronous operation for each record, in bursts of a hundred, and waits for all
// of them.
func (c recordSet) forEach(do func(i int, done func(error))) {
	var open sync.WaitGroup
	for i := range c.records {
		open.Add(1)
		do(i, func(err error) {
			if err != nil {
				c.t.Error(err)
			}
			open.Done()
		})
		if i%100 == 99 {
			time.Sleep(100 * time.Millisecond) // the compactors have to keep up
		}
	}
	open.Wait()
}

// fill writes all records and returns the size of the directory.
func (c recordSet) fill(s *Store) int64 {
	w := blindWrite(strings.Repeat("v", c.size))
	c.forEach(func(i int, done func(error)) {
		s.Put(Put{Key: c.key(i), Write: w, Done: func(_ vclock.Object, err error) { done(err) }})
	})
	time.Sleep(5 * time.Second)
	return onDisk(c.t, s.cfg.Dir)
}

func (c recordSet) remove(s *Store, tombstones bool) {
	c.forEach(func(i int, done func(error)) {
		switch k := c.key(i); {
		case !c.isRemoved(i):
			done(nil)
		case tombstones:
			s.Put(Put{Key: k, Write: vclock.Write{Deleted: true, TakeLocal: true}, Done: func(_ vclock.Object, err error) { done(err) }})
		default:
			s.Drop(Drop{Key: k, Digest: mustGet(c.t, s, k).Digest(), Done: func(_ bool, err error) { done(err) }})
		}
	})
}

// checkShrinks checks that the directory shrinks while the store is idle, and that the right values
// remain.
func (c recordSet) checkShrinks(s *Store, full int64) {
	time.Sleep(time.Minute)
	now, live := onDisk(c.t, s.cfg.Dir), int64(c.records*c.size)*3/5
	c.t.Logf("%s before, %s after, %s of values", humanize.Bytes(full), humanize.Bytes(now), humanize.Bytes(live))
	if now > live*13/10 || s.db.DeletedBytes.Load() != 0 {
		c.t.Errorf("the space has not come back; %d bytes count as deleted", s.db.DeletedBytes.Load())
	}
	mustClose(c.t, s)
	s = mustOpen(c.t, smallConfig(s.cfg.Dir))
	for i := range c.records {
		if o := mustGet(c.t, s, c.key(i)); (o.Missing() || o.Siblings[0].Deleted) != c.isRemoved(i) {
			c.t.Fatalf("record %d has %d siblings", i, len(o.Siblings))
		}
	}
}

func TestDeletedSpaceIsReclaimed(t *testing.T) {
	longtest.Heavy(t)
	skipUnlessPatched(t, "compaction-on-request")
	t.Parallel()
	for _, name := range longtest.SampleOf([]string{"level 0", "tombstones"}, "several levels", "chunks", "restart", "old reader", "no room") {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := recordSet{t, 500, 16 << 10}
				switch name {
				case "several levels":
					c.records = 3500
				case "chunks":
					c.records, c.size = 50, 160<<10
				}
				var free atomic.Int64
				free.Store(1 << 40)
				h := defaultHooks()
				h.free = func(string) (int64, error) { return free.Load(), nil }
				cfg := smallConfig(t.TempDir())
				s := mustOpenHooked(t, cfg, h)
				full := c.fill(s)
				at, _ := s.db.Snapshots.Acquire()
				c.remove(s, name == "tombstones")
				if name == "old reader" {
					time.Sleep(time.Minute)
				}
				s.db.Snapshots.Release(at)
				switch name {
				case "restart":
					mustClose(t, s)
					s = mustOpenHooked(t, cfg, h)
				case "no room":
					free.Store(engine.MinimumSpace(cfg.MemTableBytes) + mib)
					time.Sleep(time.Minute)
					if now := onDisk(t, cfg.Dir); now < full*8/10 {
						t.Errorf("tables were rewritten without room for them: %s", humanize.Bytes(now))
					}
					free.Store(1 << 40)
				}
				c.checkShrinks(s, full)
			})
		})
	}
}
