package antientropy

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// The law: a copy uses most of a link that the window can fill, and other messages wait for at most
// the allowed delay and two pages.
func TestLinkWindowLeavesRoom(t *testing.T) {
	const streams, pages = 4, 100

	for _, roundTrip := range []time.Duration{time.Millisecond, 30 * time.Millisecond, 200 * time.Millisecond} {
		for _, pageTime := range []time.Duration{2 * time.Millisecond, 40 * time.Millisecond, 200 * time.Millisecond, time.Second} {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				var busyUntil time.Time
				var longestQueue time.Duration
				sendPage := func() ([]byte, error) {
					mu.Lock()
					queue := max(0, time.Until(busyUntil)) + pageTime
					busyUntil, longestQueue = time.Now().Add(queue), max(longestQueue, queue)
					mu.Unlock()

					time.Sleep(queue + roundTrip)
					return nil, nil
				}

				w, start := newLinkWindow(streams), time.Now()
				w.finish(false, roundTrip, true)

				var running sync.WaitGroup
				for range streams {
					running.Go(func() {
						for range pages {
							if _, err := w.call(t.Context(), true, sendPage); err != nil {
								t.Error(err)
							}
						}
					})
				}
				running.Wait()

				fastest := pages * max(streams*pageTime, roundTrip+pageTime)
				if took := time.Since(start); longestQueue > maxLinkDelay+2*pageTime || took > fastest*21/10 {
					t.Errorf("a round trip of %v, and pages of %v: a queue of %v, and %v instead of %v",
						roundTrip, pageTime, longestQueue, took, fastest)
				}
			})
		}
	}
}

func TestOnlyPagesFromAnotherZoneWaitForTheLink(t *testing.T) {
	for zone, isLimited := range map[string]bool{"east": false, "west": true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 4)
			doc := c.ring.Document()
			doc.Members[0].Zone, doc.Members[1].Zone = "east", zone
			c.setRing(doc)
			for i := range 100 {
				c.nodes[0].store.put(nameOf("b", i), "v")
			}
			c.buildTrees()

			c.nodes[0].store.midScan = func() { time.Sleep(time.Second) }
			start := time.Now()
			c.nodes[1].mustExchange(c.nodes[0])

			// The session pauses for a second, and each partition has one page.
			if took := time.Since(start); (took >= 5*time.Second) != isLimited {
				t.Errorf("the copy from east to %s took %v", zone, took)
			}
		})
	}
}
