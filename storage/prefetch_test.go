package storage

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// On a slow disk, queued writes read their records concurrently. On a fast disk, no record is
// looked up twice.
func TestWritesPrefetchOnASlowDisk(t *testing.T) {
	const writes = 340
	for _, c := range []struct {
		name    string
		read    time.Duration
		every   int64 // one in this many lookups is slow
		again   bool  // whether repeated lookups are also slow
		within  time.Duration
		lookups int64
	}{
		{"slow", 10 * time.Millisecond, 1, false, writes * 10 * time.Millisecond / 8, 2 * writes},
		{"fast", slowRead, 1, false, time.Second, writes},
		{"slow at times", 10 * time.Millisecond, 10, false, time.Second, writes},
		{"slow all the same", time.Millisecond, 1, true, time.Second, 2 * writes},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var inMemory sync.Map
				var lookups atomic.Int64
				h := defaultHooks()
				h.lookup = func(k Key) {
					if _, there := inMemory.LoadOrStore(k, true); lookups.Add(1)%c.every == 0 && (!there || c.again) {
						time.Sleep(c.read)
					}
				}
				s := mustOpenHooked(t, smallConfig(t.TempDir()), h)
				began, done := time.Now(), make(chan error, writes)
				for i := range writes {
					s.Put(Put{Key: key(fmt.Sprint(i)), Write: blindWrite(fmt.Sprint("v", i)), Done: func(_ vclock.Object, err error) { done <- err }})
				}
				for range writes {
					if err := <-done; err != nil {
						t.Fatal(err)
					}
				}
				t.Logf("%v, %d lookups", time.Since(began), lookups.Load())
				if time.Since(began) > c.within || lookups.Load() > c.lookups {
					t.Errorf("want at most %v and %d", c.within, c.lookups)
				}
				for i := range writes {
					if got := values(mustGet(t, s, key(fmt.Sprint(i)))); got != fmt.Sprint("v", i) {
						t.Fatalf("key %d has %q", i, got)
					}
				}
			})
		})
	}
}
