package changes

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

func eventOfSize(n int) *feed.Event {
	o := vclock.Object{Siblings: []vclock.Sibling{{Value: make([]byte, n)}}}
	o.Siblings[0].Dot = vclock.Dot{Actor: vclock.Actor{Run: 1, Epoch: 1}, Counter: 1}
	o.Clock = vclock.Clock{o.Siblings[0].Dot}
	return &feed.Event{Object: o}
}

// Beside three downloads, the lookup of a large value lacks only the memory of one slow watcher.
func TestSlowWatcherLeavesFreeMemoryToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 32 << 20
		rt := web.NewRouter(web.Config{MaxResponseBytes: limit})
		for range 3 {
			download := rt.ResponseBudget.NewReservation()
			download.Resize(valuesize.MaxLimit)
		}

		var events eventMemory
		events.init(&rt.ResponseBudget, limit/2)
		slow := eventOfSize(valuesize.DefaultLimit)
		if !events.reserve(slow) {
			t.Fatal("the first event is refused")
		}

		var lookup sync.WaitGroup
		lookup.Go(func() {
			m := rt.NewMemory()
			if err := m.AwaitLookup(t.Context(), valuesize.MaxLimit, time.Minute); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(2 * time.Second)

		if !events.reserve(eventOfSize(100_000)) {
			t.Error("another feed ends although memory is free")
		}
		if read := rt.ResponseBudget.NewReservation(); !read.Resize(100_000) {
			t.Error("a short read waits for the slow watcher")
		}

		events.release(slow)
		lookup.Wait()
	})
}
