package clustertest

import (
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

// The law: a cache that reads a key after each of its events ends with the key's final value.
//
// The current owner is full, so the first event shows a write that only the next owner and a hint
// have. The cache's read misses that write, and no replica changes when the ring switches.
func TestCacheLearnsOfWritesThatAFormerOwnerRefused(t *testing.T) {
	for name, begin := range map[string]beginChange{"join": join, "leave": leave} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { checkCache(env, begin) })
		})
	}
}

func checkCache(env *nodetest.Env, begin beginChange) {
	var freeBytes atomic.Int64
	freeBytes.Store(ampleBytes)
	nodes := env.StartCluster(3, func(c *node.Config) {
		c.Partitions = 256 // Some partitions then certainly move from the first node.
		if c.Name == "n1" {
			c.Storage.FreeBytes = freeBytes.Load
		}
	})
	full, writable := nodes[0], nodes[1]
	env.AwaitInSync(nodes)
	full.SetType(http.StatusNoContent, "t", ordinary)
	for _, key := range nodetest.NumberedKeys("old", 40) { // The paused change must have something to copy.
		full.Want(http.StatusNoContent, "PUT", typedKeys+key, "old", nodetest.AsText...)
	}

	events := watchAllTypedKeys(writable)
	defer events.close()
	cache := map[string]string{}
	refreshCache := func() {
		for _, key := range events.follow(15 * time.Second) {
			resp, err := writable.Request("GET", typedKeys+key+"?pr=quorum", "")
			nodetest.Must(env.T, err)
			cache[key] = resp.Body
		}
	}

	nodetest.PauseRepair(nodes, true)
	after := begin(env, nodes)
	nodetest.PauseRepair(after, true)
	all := append([]*nodetest.Node{full}, after...)
	env.Await("the copying stage", func() bool { return areAllCopying(all) && nodetest.AllConnected(after) })
	freeBytes.Store(full.Store.Stats().FloorBytes - 4096)
	env.Await("a full disk", full.IsReadOnly)

	created := keysThatLeave(full)
	for _, key := range created {
		writable.Want(http.StatusNoContent, "PUT", typedKeys+key, "new", nodetest.AsText...)
	}
	refreshCache()
	if stale, hasEvent := cache[created[0]]; !hasEvent || stale == "new" {
		env.T.Fatalf("the cache has %q, want a read that has missed the write", stale)
	}

	nodetest.PauseRepair(all, false)
	for range 8 {
		refreshCache()
	}
	if writable.View().Ring.Stage() != ring.StageNone {
		env.T.Fatal("the change has not finished")
	}

	for _, key := range created {
		if cache[key] != "new" {
			env.T.Errorf("the cache has %q for the key %s", cache[key], key)
		}
	}
}

// An old hint of a former owner is delivered while only the next owner has a later write. Reads
// still return the old value, which must not become the key's last event.
func TestOldHintDoesNotHideALaterWriteWhileItsKeyMoves(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, func(c *node.Config) { c.Partitions = 64 })
		leaver := nodes[0]
		env.AwaitInSync(nodes)
		leaver.SetType(http.StatusNoContent, "t", ordinary)
		for _, key := range nodetest.NumberedKeys("old", 40) {
			leaver.Want(http.StatusNoContent, "PUT", typedKeys+key, "old", nodetest.AsText...)
		}

		mirror := watchAllTypedKeys(nodes[1])
		defer mirror.close()
		nodetest.PauseRepair(nodes, true)
		after := leave(env, nodes)
		env.Await("the copying stage", func() bool { return areAllCopying(nodes) })

		key := ring.Key{Type: "t", Bucket: "b", Key: keysThatLeave(leaver)[0]}
		gainsKey := func(m *nodetest.Node) bool {
			v := m.View()
			return v.Ring.Gains(v.Self, v.Ring.Partition(key.Name()), 1)
		}
		nextOwner := after[slices.IndexFunc(after, gainsKey)]
		others := slices.DeleteFunc(slices.Clone(after), gainsKey)

		old, later := nodetest.NewObject(1, 1, false), nodetest.NewObject(2, 2, false)
		later.Siblings[0].Value = []byte("new")
		later.Clock = later.Clock.Join(old.Clock)
		env.StoreObject(key, old, leaver)
		mirror.follow(5 * time.Second)
		env.StoreObject(key, later, nextOwner)
		mirror.follow(5 * time.Second)

		others[0].StoreHint(others[1], key, old)
		nodetest.PauseRepair(others[:1], false)
		env.Await("the delivery of the hint", func() bool { return others[0].Store.Stats().HintCount == 0 })
		mirror.follow(5 * time.Second)

		if got := mirror.values[key.Key]; got != "new" || !areAllCopying(nodes) {
			t.Errorf("the last event has the value %q, want the later write during the copying stage", got)
		}
	})
}
