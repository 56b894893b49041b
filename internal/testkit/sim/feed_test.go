package sim

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/feed"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// These scenarios reach cases of the change feed that are rare in random histories.

// runFeedScenario runs a scenario on three nodes and a spare machine, with the feed of the clients' bucket turned on.
func runFeedScenario(t *testing.T, retention string, scenario func(*testing.T, *Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, plan{workload: Ordinary, nodes: 3, spare: 1, nval: 3}, rand.New(rand.NewPCG(1, 1)), slog.New(slog.DiscardHandler))
		defer time.Sleep(time.Minute) // see Run
		defer c.stopAllNodes()
		if c.enableFeed("/buckets/"+clientKey(0).Bucket+"/props", retention) && c.waitFor("the recovery of all nodes", c.allRecovered) {
			scenario(t, c)
		}
	})
}

func mustPut(t *testing.T, c *Cluster, key ring.Key, w quorum.Level) {
	t.Helper()
	n, _ := c.runningNode(0)
	req := quorum.PutRequest{Key: key, Value: []byte("v"), Options: quorum.Options{N: 3, W: w, DW: w, Timeout: 5 * time.Second}}
	if _, err := n.Coordinator().Put(t.Context(), req); err != nil {
		t.Fatal(err)
	}
}

// watchFor follows the feed through a machine for the given time. It calls onEvent with the key of each
// event, and returns the last cursor.
func watchFor(c *Cluster, via int, since string, d time.Duration, onEvent func(key string)) (cursor string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	n, _ := c.runningNode(via)
	w, err := n.Feed().Watch(ctx, feed.Options{Type: ring.DefaultType, Bucket: clientKey(0).Bucket, Since: since})
	if err != nil {
		return "", err
	}
	defer w.Close()
	for {
		u, err := w.Next(ctx)
		if ctx.Err() != nil {
			return cursor, nil
		} else if err != nil {
			return cursor, err
		}
		for _, e := range u.Events {
			onEvent(e.Key)
		}
		if u.Cursor != "" {
			cursor = u.Cursor
		}
	}
}

// cursorOfNow returns the current cursor of a cluster without writes in flight.
func cursorOfNow(t *testing.T, c *Cluster) string {
	t.Helper()
	cursor, err := watchFor(c, 0, sinceNow, time.Second, func(key string) { t.Errorf("an idle feed has an event for %s", key) })
	if err != nil || cursor == "" {
		t.Fatalf("got the cursor %q and the error %v", cursor, err)
	}
	return cursor
}

func TestFeedScenarioJoinWithoutWrites(t *testing.T) {
	runFeedScenario(t, longRetention, func(t *testing.T, c *Cluster) {
		const keys = 40
		for i := range keys {
			mustPut(t, c, clientKey(i), quorum.LevelAll)
		}
		before := cursorOfNow(t, c)
		c.joinNode(3, "")
		unexpected := func(key string) { t.Errorf("a join without writes has caused an event for %s", key) }
		after, err := watchFor(c, 1, before, 30*time.Second, unexpected)
		if reason := c.checkRingSettled(); err != nil || reason != "" {
			t.Fatalf("the feed has the error %v, and the join has the state %q", err, reason)
		}
		if _, err := watchFor(c, 3, before, time.Second, unexpected); err != nil {
			t.Errorf("the new member refuses a cursor from before its join: %v", err)
		}
		mustPut(t, c, clientKey(keys), quorum.LevelAll)
		var events []string
		if _, err := watchFor(c, 3, after, time.Second, func(key string) { events = append(events, key) }); err != nil || len(events) == 0 {
			t.Errorf("a write after the join has caused the events %q and the error %v", events, err)
		}
	})
}

func TestFeedScenarioAllLogsTrimmed(t *testing.T) {
	runFeedScenario(t, shortRetention, func(t *testing.T, c *Cluster) {
		cursor := cursorOfNow(t, c)
		mustPut(t, c, clientKey(0), quorum.LevelAll)
		time.Sleep(90 * time.Second)
		_, err := watchFor(c, 1, cursor, 15*time.Second, func(string) { t.Error("the logs were not trimmed") })
		if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
			t.Errorf("a reader has missed a write without a 410; the error is %v", err)
		}
	})
}

// A write is at only one owner when its event comes. A cache then reads the other two owners, so it needs
// another event when they store the write.
func TestFeedScenarioCacheReadsBeforeMajority(t *testing.T) {
	runFeedScenario(t, longRetention, func(t *testing.T, c *Cluster) {
		cursor, key := cursorOfNow(t, c), clientKey(0)
		for _, m := range c.machines[1:3] {
			m.disk.hangFor(3 * time.Second)
		}
		mustPut(t, c, key, 1)
		var reads []bool // whether each read of the cache has found the value
		_, err := watchFor(c, 1, cursor, 20*time.Second, func(string) {
			c.net.Partition([]string{c.machines[0].host}, []string{c.machines[1].host})
			defer c.net.HealAll()
			o, ok := c.readFromMajority(1, key, "")
			reads = append(reads, ok && !o.Missing())
		})
		if err != nil || len(reads) == 0 || reads[0] {
			t.Fatalf("the first read was meant to miss the write, but the reads are %v, and the error is %v", reads, err)
		}
		if !reads[len(reads)-1] {
			t.Errorf("the cache stays stale, because its read after the last event has missed the write: %v", reads)
		}
	})
}
