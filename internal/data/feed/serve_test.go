package feed

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/storage"
)

// followBuckets lets one client follow each of the buckets "b0", "b1" and so on for the duration d,
// and calls write meanwhile.
func (c *testCluster) followBuckets(count int, d time.Duration, write func()) (clients []*client) {
	var following sync.WaitGroup
	defer following.Wait()
	for i := range count {
		w, err := c.nodes[0].Watch(c.t.Context(), Options{Type: testScope.Type, Bucket: fmt.Sprint("b", i), Since: "now"})
		must(c.t, err)
		c.t.Cleanup(w.Close)

		follower := &client{Watcher: w, t: c.t, mirror: versions{}}
		clients = append(clients, follower)
		following.Go(func() {
			if err := follower.tryFollow(d); err != nil {
				c.t.Errorf("the feed of bucket %d has ended: %v", i, err)
			}
		})
	}
	synctest.Wait()
	write()
	return clients
}

func (c *testCluster) putIn(bucket, key string) {
	c.t.Helper()
	c.merge(storage.Merge{Key: c.storageKey(bucket, key), Object: object(1, 1)})
}

func TestWatchersDoNotReadTheEntriesOfOtherBuckets(t *testing.T) {
	const buckets, writes = 30, 60
	for _, writtenBuckets := range []int{1, buckets} {
		runCluster(t, func(t *testing.T, c *testCluster) {
			// The quiet buckets' polls expire several times after the writes.
			c.followBuckets(buckets, 2*pollWait, func() {
				for i := range writes {
					c.putIn(fmt.Sprint("b", i%writtenBuckets), fmt.Sprint(i))
					synctest.Wait()
				}
			})

			for i, n := range c.nodes {
				if got := n.stats.scannedEntries.Load(); got != writes {
					t.Errorf("member %d has read %d entries for %d writes to %d buckets", i, got, writes, writtenBuckets)
				}
			}
		})
	}
}

// Only one member has each write, so no other log can make up for a skipped entry. The writes share
// batches, and coincide with the expiry of polls.
func TestNoWatcherOfASharedLogMissesAnEvent(t *testing.T) {
	const buckets = 8
	runCluster(t, func(t *testing.T, c *testCluster) {
		random := rand.New(rand.NewPCG(1, 2))
		want := make([]versions, buckets)
		for i := range want {
			want[i] = versions{}
		}

		var writing sync.WaitGroup
		done := func(err error) {
			defer writing.Done()
			if err != nil {
				t.Error(err)
			}
		}
		clients := c.followBuckets(buckets, 3*pollWait, func() {
			for i := range 400 {
				bucket, key := random.IntN(1+random.IntN(buckets)), fmt.Sprint(i)
				want[bucket][key] = 1
				writing.Add(1)
				c.nodes[1].store.Merge(storage.Merge{Key: c.storageKey(fmt.Sprint("b", bucket), key), Object: object(1, 1), Done: done})
				if random.IntN(5) == 0 {
					time.Sleep(minPollWait)
				}
			}
			writing.Wait()
		})

		for i, w := range clients {
			w.mustHave(want[i])
		}
	})
}

func TestCursorOfAQuietBucketKeepsUpWithTheTrimmedLog(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		w := c.watch("now").follow()
		for round := range 3 {
			for i := range 10 {
				c.putIn("busy", fmt.Sprint(round, i))
			}
			for member := range c.nodes {
				c.trim(member)
			}
			w.followFor(pollWait + time.Second)

			for member, n := range c.nodes {
				log, _, _ := n.store.ChangeLog(props.Scope{Type: testScope.Type}.NamePrefix())
				if p := w.state.cursor.find(idOf(uuidOf(member))); p.lost || p.sequence != log.Horizon {
					t.Fatalf("round %d: the position %+v is not at the horizon of the log %+v", round, p, log)
				}
			}
		}

		c.put("k", 1)
		w.follow().mustHave(versions{"k": 1})
	})
}
