package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/scan"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// Requests that scan a bucket must return the keys that a read through the same node returns, whatever the clock of
// one member says. Otherwise a mirror or an export would silently lack keys.
func TestScansIgnoreAWrongClock(t *testing.T) {
	for _, test := range []struct {
		name      string
		skew, ttl time.Duration
		isLive    bool
		wrong     int
	}{
		{"an owner is ahead", 2 * longTTL, longTTL, true, 1},
		{"an owner is behind", -time.Hour, time.Second, false, 1},
		{"the coordinator is ahead", 2 * longTTL, longTTL, true, 0},
		{"the coordinator is behind", -time.Hour, time.Second, false, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			runFeedScenario(t, longRetention, func(t *testing.T, c *Cluster) {
				// With four members, the coordinator has no replica of some keys.
				c.joinNode(3, "")
				if !c.waitFor("the join", func() bool { return c.checkRingSettled() == "" && c.allRecovered() }) {
					return
				}
				var want []string
				for i := range 30 {
					mustPutWithTTL(t, c, i, test.ttl)
					if test.isLive {
						want = append(want, clientKey(i).Key)
					}
				}
				slices.Sort(want)
				time.Sleep(2 * time.Second)
				c.machines[test.wrong].clock.offset.Store(int64(test.skew))
				time.Sleep(2 * time.Second)
				for scan, got := range scanInEveryWay(t, c) {
					if slices.Sort(got); !slices.Equal(got, want) {
						t.Errorf("%s returns the %d keys %q, want %d keys", scan, len(got), got, len(want))
					}
				}
				n, _ := c.runningNode(0)
				if got, err := n.Lister().Count(t.Context(), scan.Query{Bucket: clientKey(0).Bucket}); err != nil || got != int64(len(want)) {
					t.Errorf("the count is %d with the error %v, want %d", got, err, len(want))
				}
			})
		})
	}
}

// mustPutWithTTL writes a client key with one index term to all its owners, through the first machine.
func mustPutWithTTL(t *testing.T, c *Cluster, key int, ttl time.Duration) {
	t.Helper()
	n, _ := c.runningNode(0)
	req := quorum.PutRequest{
		Key: clientKey(key), Value: []byte("v"), Expiry: time.Now().Add(ttl).UnixMilli(),
		Meta:    []vclock.Pair{{Name: termHeader, Value: headerField.format(0)}},
		Options: quorum.Options{N: 3, W: quorum.LevelAll, DW: quorum.LevelAll, Timeout: 5 * time.Second},
	}
	if _, err := n.Coordinator().Put(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

// scanInEveryWay returns the keys that each kind of scan of the clients' bucket finds through the first machine.
func scanInEveryWay(t *testing.T, c *Cluster) map[string][]string {
	t.Helper()
	n, _ := c.runningNode(0)
	bucket, found := clientKey(0).Bucket, map[string][]string{}
	run := func(name string, scan func(add func(key string)) error) {
		found[name] = nil
		if err := scan(func(key string) { found[name] = append(found[name], key) }); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	for _, sorted := range []bool{false, true} {
		run(fmt.Sprint("a list with sorted=", sorted), func(add func(string)) error {
			return n.Lister().List(t.Context(), scan.Query{Bucket: bucket, Sorted: sorted}, func(keys []string) error {
				for _, key := range keys {
					add(key)
				}
				return nil
			})
		})
	}
	run("an index query", func(add func(string)) error {
		page := newIndexQuery(bucket, headerField)
		return n.Indexes().Query(t.Context(), page.query(), func(hits []index.Hit) error {
			for _, hit := range hits {
				add(hit.Key)
			}
			return nil
		})
	})
	run("a feed with since=all", func(add func(string)) error {
		_, err := watchFor(c, 0, sinceAll, 5*time.Second, add)
		return err
	})
	return found
}
