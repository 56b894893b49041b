package clustertest

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/feed"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

const (
	ampleBytes = 1 << 40

	typedKeys    = "/types/t/buckets/b/keys/"
	ordinary     = `{"changes":"1h","n_val":1}`
	linearizable = `{"changes":"1h","n_val":1,"consistent":true}`
)

// beginChange starts a change that takes keys away from the first node, and returns the members
// after that change.
type beginChange func(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node

func join(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
	return append(slices.Clone(nodes), env.StartJoiner("joiner", 9))
}

func leave(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
	change := ring.Change{Leave: []string{nodes[0].Self().UUID}}
	nodetest.Must(env.T, nodes[1].Reconfigurer.Load().Change(context.Background(), change))
	return nodes[1:]
}

// onePerZone gives each key one owner among n1 and n3, and another owner in the zone of n2.
func onePerZone(c *node.Config) {
	c.NPerZone = 1
	c.Zone = "east"
	if c.Name == "n2" {
		c.Zone = "west"
	}
}

// The disk of a current owner is full, so only the next owner stores the writes as a replica. The
// feed starts after those writes, and they take effect without a further log entry.
func TestAllKeysIncludeTheWritesOfNextOwners(t *testing.T) {
	withoutZones := func(*node.Config) {}

	for name, c := range map[string]struct {
		config func(*node.Config)
		props  string
		begin  beginChange
	}{
		"join":               {withoutZones, ordinary, join},
		"leave":              {withoutZones, ordinary, leave},
		"linearizable join":  {withoutZones, linearizable, join},
		"linearizable leave": {withoutZones, linearizable, leave},
		"local feed":         {onePerZone, `{"changes":"1h"}`, leave},
	} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { checkAllKeys(env, c.config, c.props, c.begin) })
		})
	}
}

func checkAllKeys(env *nodetest.Env, config func(*node.Config), props string, begin beginChange) {
	var freeBytes atomic.Int64
	freeBytes.Store(ampleBytes)
	nodes := env.StartCluster(3, config, func(c *node.Config) {
		c.Partitions = 256 // Some partitions then certainly move from the first node.
		if c.Name == "n1" {
			c.Storage.FreeBytes = freeBytes.Load
		}
	})
	full := nodes[0]
	env.AwaitInSync(nodes)
	full.SetType(http.StatusNoContent, "t", props)
	updated := nodetest.NumberedKeys("updated", 40)
	for _, key := range updated {
		full.Want(http.StatusNoContent, "PUT", typedKeys+key, "old", nodetest.AsText...)
	}

	nodetest.PauseRepair(nodes, true)
	after := begin(env, nodes)
	nodetest.PauseRepair(after, true)
	all := append([]*nodetest.Node{full}, after...)
	env.Await("the copying stage", func() bool { return areAllCopying(all) && nodetest.AllConnected(after) })
	freeBytes.Store(full.Store.Stats().FloorBytes - 4096) // The node can still promise a round.
	env.Await("a full disk", full.IsReadOnly)

	// A linearizable write fails, and an ordinary write is acknowledged with a hint.
	writable := after[len(after)-1]
	created := keysThatLeave(full)
	written := slices.Concat(created, updated)
	if props != linearizable {
		storeOnNextOwner(after, written[0])
		written = written[1:]
	}
	for _, key := range written {
		_, err := writable.Request("PUT", typedKeys+key, "new", nodetest.AsText...)
		nodetest.Must(env.T, err)
	}

	mirror := watchAllTypedKeys(writable)
	defer mirror.close()
	mirror.follow(15 * time.Second)
	if !areAllCopying(all) {
		env.T.Fatal("the change has not waited for the list")
	}
	if props == linearizable && !strings.Contains(mirror.waiting, "member n1: the disk") {
		env.T.Errorf("the feed waits for %q, and not for the full disk that keeps a key undecided", mirror.waiting)
	}

	nodetest.PauseRepair(all, false)
	env.Await("the switch", func() bool { return writable.View().Ring.Stage() == ring.StageNone })
	freeBytes.Store(ampleBytes)
	mirror.follow(time.Minute)
	env.AwaitSettled(after...)
	mirror.follow(time.Minute)

	for _, key := range created {
		if resp := writable.Want(http.StatusOK, "GET", typedKeys+key, ""); resp.Body != mirror.values[key] {
			env.T.Errorf("the key %s has the value %q, but the feed has shown %q", key, resp.Body, mirror.values[key])
		}
	}
	later := watchAllTypedKeys(writable)
	defer later.close()
	later.follow(15 * time.Second)
	if !maps.Equal(mirror.values, later.values) {
		env.T.Errorf("the feed has shown %v, but a later feed shows %v", mirror.values, later.values)
	}
}

// storeOnNextOwner imitates a write whose coordinator has sent the object, and has then failed to
// store it. No hint has such a write.
func storeOnNextOwner(nodes []*nodetest.Node, key string) {
	k := ring.Key{Type: "t", Bucket: "b", Key: key}
	object := nodetest.NewObject(1, 1, false)
	for _, m := range nodes {
		if v := m.View(); v.Ring.Gains(v.Self, v.Ring.Partition(k.Name()), v.N(k.Name())) {
			m.Env.StoreObject(k, object, m)
		}
	}
}

// One owner stays and has the writes, but a quorum read can use the two full owners that leave.
func TestAllKeysIncludeTheWritesThatTwoLeavingOwnersLack(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var freeBytes atomic.Int64
		freeBytes.Store(ampleBytes)
		nodes := env.StartCluster(5, func(c *node.Config) {
			c.Partitions = 64
			if c.Name == "n1" || c.Name == "n2" {
				c.Storage.FreeBytes = freeBytes.Load
			}
		})
		env.AwaitInSync(nodes)
		writable := nodes[2]
		writable.SetType(http.StatusNoContent, "t", `{"changes":"1h"}`)
		want := map[string]string{}
		put := func(keys []string) {
			for _, key := range keys {
				writable.Want(http.StatusNoContent, "PUT", typedKeys+key, "v", nodetest.AsText...)
				want[key] = "v"
			}
		}
		put(nodetest.NumberedKeys("old", 40))

		nodetest.PauseRepair(nodes, true)
		change := ring.Change{Leave: []string{nodes[0].Self().UUID, nodes[1].Self().UUID}}
		nodetest.Must(t, writable.Reconfigurer.Load().Change(context.Background(), change))
		env.Await("the copying stage", func() bool { return areAllCopying(nodes) })
		freeBytes.Store(0)
		defer freeBytes.Store(ampleBytes) // An unpatched Badger needs space to close cleanly.
		env.Await("two full disks", func() bool { return nodes[0].IsReadOnly() && nodes[1].IsReadOnly() })
		put(nodetest.NumberedKeys("new", 200))

		mirror := watchAllTypedKeys(writable)
		defer mirror.close()
		mirror.wantValues(want)
		if !areAllCopying(nodes) {
			t.Error("the change has not waited for the list")
		}
	})
}

func watchAllTypedKeys(m *nodetest.Node) *feedClient {
	watcher, err := m.Feed().Watch(context.Background(), feed.Options{Type: "t", Bucket: "b", Since: "all"})
	nodetest.Must(m.Env.T, err)
	return &feedClient{t: m.Env.T, watcher: watcher, values: map[string]string{}}
}

// keysThatLeave returns a few new keys that the change takes away from a member.
func keysThatLeave(m *nodetest.Node) []string {
	const count = 4
	v := m.View()
	stays := func(key string) bool {
		name := ring.Key{Type: "t", Bucket: "b", Key: key}.Name()
		partition, nVal := v.Ring.Partition(name), v.N(name)
		return !slices.Contains(v.Ring.ReadOwners(partition, nVal), v.Self) || v.Ring.Also().Owns(v.Self, partition, nVal)
	}

	keys := slices.DeleteFunc(nodetest.NumberedKeys("created", 2000), stays)
	if len(keys) < count {
		m.Env.T.Fatalf("only %d keys leave the member", len(keys))
	}
	return keys[:count]
}

func areAllCopying(nodes []*nodetest.Node) bool {
	return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool {
		return m.View() == nil || m.View().Ring.Stage() != ring.StageCopying
	})
}
