package scan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/ring"
)

// A window of hints can end within a bucket whose hints are deletes. The owners list that bucket on both sides of the end.
func TestBucketAtTheEndOfAHintWindowIsListedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 1, 3)
		c.useStates = true
		c.config.BufferBytes, c.server.PageRecords = 2*minPageBytes, 4
		order := c.ring.Preference(0)

		// The first page of hints ends among the deletes, and its names fill the window.
		long := strings.Repeat("a", minPageBytes/2)
		longer := long + "bb"
		for _, bucket := range []string{long, long + "b"} {
			c.hint(order[3], order[0], record{name: ring.Key{Bucket: bucket, Key: "k"}.Name(), live: true})
		}
		for i := range 10 {
			c.hint(order[3], order[0], record{name: ring.Key{Bucket: longer, Key: fmt.Sprint("deleted", i)}.Name()})
		}
		c.put(ring.Key{Bucket: longer, Key: "live"}, 3, true)

		got, err := list(c.newCoordinator(), Query{})
		if want := []string{long, long + "b", longer}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %d buckets and the error %v, want %d buckets", len(got), err, len(want))
		}
	})
}
