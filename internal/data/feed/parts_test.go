package feed

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/storage"
)

// The buffer drops the group during each pause, so the watcher always continues from its last cursor. Only two members have the keys,
// because a group need not wait for the entries of a third, which would repeat events.
func TestAWatcherThatIsTooSlowForAGroupProgresses(t *testing.T) {
	for _, isListing := range []bool{false, true} {
		runCluster(t, func(t *testing.T, c *testCluster) {
			since := c.cursorOfNow()
			if isListing {
				since = "all"
			}
			want := versions{}
			for _, letter := range "abcdefghij" {
				c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, string(letter)), Object: object(1, 50_000)}, 0, 1)
				want[string(letter)] = 1
			}

			w := c.watch(since)
			for range 2 * len(want) {
				for before := w.events; w.events == before; {
					w.step()
				}
				time.Sleep(maxGroupAge + time.Second)
				c.nodes[0].tick()
				if len(w.mirror) == len(want) {
					break
				}
			}
			w.mustHave(want)
			if w.events != len(want) {
				t.Errorf("listing %t: got %d events for %d keys", isListing, w.events, len(want))
			}
		})
	}
}

func TestSplitIntoParts(t *testing.T) {
	const half = maxUpdateBytes / 2
	for want, sizes := range map[string][]int{
		"[0]":     nil,
		"[2]":     {half, half},
		"[3]":     {half, half - 1, 1},
		"[2 2 1]": {half, half, half, half, 1},
		"[1 2]":   {4 * half, 1, 1},
	} {
		var lengths []int
		for _, p := range splitIntoParts(sizes, func(size int) int { return size }) {
			lengths = append(lengths, len(p))
		}
		if fmt.Sprint(lengths) != want {
			t.Errorf("the sizes %v give parts with %v items, want %s", sizes, lengths, want)
		}
	}
}
