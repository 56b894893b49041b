package clustertest

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// These tests have writes without hints, which the owners that leave never get because their disks are full.

// fillableCluster has five nodes. The first two run out of disk space when fill is called.
type fillableCluster struct {
	env       *nodetest.Env
	nodes     []*nodetest.Node
	freeBytes atomic.Int64
}

func startFillableCluster(env *nodetest.Env, props string) *fillableCluster {
	c := &fillableCluster{env: env}
	c.emptyDisks()
	c.nodes = env.StartCluster(5, func(cfg *node.Config) {
		cfg.Partitions = 256
		if cfg.Name == "n1" || cfg.Name == "n2" {
			cfg.Storage.FreeBytes = c.freeBytes.Load
		}
	})
	env.AwaitInSync(c.nodes)
	c.nodes[2].SetProps(http.StatusNoContent, "b", props)
	return c
}

// emptyDisks must be called before the nodes stop, because an unpatched Badger needs space to close cleanly.
func (c *fillableCluster) emptyDisks() { c.freeBytes.Store(ampleBytes) }

// fill leaves the nodes enough space to take part in membership changes.
func (c *fillableCluster) fill() {
	c.freeBytes.Store(c.nodes[0].Store.Stats().FloorBytes - 4096)
	isUnaware := func(m *nodetest.Node) bool { return len(m.View().ReadOnly) < 2 }
	c.env.Await("gossip about two full disks", func() bool { return !slices.ContainsFunc(c.nodes, isUnaware) })
}

// keysOwnedBy returns some keys that have exactly the given owners.
func (c *fillableCluster) keysOwnedBy(owners []*nodetest.Node) []string {
	hasOtherOwners := func(key string) bool { return !slices.Equal(ownersOf(c.nodes, key), owners) }
	keys := slices.DeleteFunc(nodetest.NumberedKeys("k", 200), hasOtherOwners)
	if len(keys) == 0 {
		c.env.T.Fatal("no key has the wanted owners")
	}
	return keys
}

// keysKeptBy returns the keys that m still owns after the leaver has left. To give up a key, m would have to wait for a full owner.
func (c *fillableCluster) keysKeptBy(m, leaver *nodetest.Node, keys []string) []string {
	v := m.View()
	document, err := v.Ring.Document().Begin(ring.Change{Leave: []string{leaver.Self().UUID}})
	nodetest.Must(c.env.T, err)
	changing, err := ring.New(document)
	nodetest.Must(c.env.T, err)

	keys = slices.DeleteFunc(keys, func(key string) bool {
		k := m.StorageKey(key)
		return !slices.Contains(changing.Also().Owners(k.Partition, v.N(k.Name)), v.SelfIn(changing))
	})
	if len(keys) == 0 {
		c.env.T.Fatal("the member keeps no key")
	}
	return keys
}

func (c *fillableCluster) beginLeave(leavers ...*nodetest.Node) {
	var change ring.Change
	for _, m := range leavers {
		change.Leave = append(change.Leave, m.Self().UUID)
	}
	nodetest.Must(c.env.T, c.nodes[2].Reconfigurer.Load().Change(context.Background(), change))
}

func (c *fillableCluster) awaitMembers(count int) {
	c.env.Await("the end of the change", func() bool {
		r := c.nodes[2].View().Ring
		return r.Settled() && len(r.Members()) == count
	})
}

// The law: a cache that reads a key after each of its events ends with the key's final value.
func TestCacheLearnsOfAWriteThatOnlyTheNextOwnersHave(t *testing.T) {
	for name, test := range map[string]struct {
		props  string
		owners int
		since  string
	}{
		"one owner":              {`{"changes":"1h","n_val":1}`, 1, "now"},
		"one owner, all keys":    {`{"changes":"1h","n_val":1}`, 1, "all"},
		"three owners":           {`{"changes":"1h"}`, 3, "now"},
		"three owners, all keys": {`{"changes":"1h"}`, 3, "all"},
	} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
				c := startFillableCluster(env, test.props)
				defer c.emptyDisks()
				checkCacheWithoutHints(c, c.keysOwnedBy(c.nodes[:test.owners]), test.since)
			})
		})
	}
}

func checkCacheWithoutHints(c *fillableCluster, keys []string, since string) {
	t, staying := c.env.T, c.nodes[2]
	for _, key := range nodetest.NumberedKeys("old", 40) { // The paused change must have something to copy.
		staying.Put(key, "old")
	}
	if since == "now" {
		since = currentCursor(staying)
	}

	nodetest.PauseRepair(c.nodes, true)
	c.beginLeave(c.nodes[:2]...)
	c.env.Await("the copying stage", func() bool { return areAllCopying(c.nodes) })
	c.fill()
	for _, key := range keys {
		for _, nextOwner := range ownersOf(c.nodes[2:], key) {
			nextOwner.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
		}
	}

	events := newFeedClient(staying, since)
	defer events.close()
	events.follow(15 * time.Second)
	for _, key := range keys {
		if events.values[key] != "v" || !c.nodes[0].LocalObject(key).Missing() || !areAllCopying(c.nodes) {
			t.Fatalf("the key %s needs an event while a quorum of its current owners lacks the write", key)
		}
	}

	// Any event before the switch may be followed by a read that misses the write.
	nodetest.PauseRepair(c.nodes, false)
	for staying.View().Ring.Stage() == ring.StageCopying {
		events.follow(100 * time.Millisecond)
	}
	afterSwitch := events.follow(2 * time.Minute)
	for _, key := range keys {
		if !slices.Contains(afterSwitch, key) {
			t.Errorf("the key %s has no event after reads have started to return its write", key)
		}
	}
}

// Each change replaces only one owner. The third node has the writes, and the feed cannot learn of them from its log.
func TestFeedSpansConsecutiveChangesThatKeepOneOwner(t *testing.T) {
	for name, isListed := range map[string]bool{"a lost log": false, "a cursor from after the write": true} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				c := startFillableCluster(env, `{"changes":"1h"}`)
				defer c.emptyDisks()
				staying := c.nodes[2]
				cursor := currentCursor(staying)

				c.fill()
				want := map[string]string{}
				for _, key := range c.keysKeptBy(staying, c.nodes[0], c.keysOwnedBy(c.nodes[:3])) {
					staying.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
					want[key] = "v"
				}
				if isListed {
					// This is where since=all continues if its list has asked the two full owners.
					cursor = currentCursor(staying)
				} else {
					loseLog(staying)
				}

				// The client reads the logs of the members that leave to their ends, so those logs are not lost.
				events := newFeedClient(staying, cursor)
				defer events.close()
				for i, leaver := range c.nodes[:2] {
					c.beginLeave(leaver)
					events.follow(2 * time.Minute)
					c.awaitMembers(4 - i)
				}
				events.wantValues(want)
			})
		})
	}
}
