package clustertest

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// delayAntiEntropy is a configuration option that keeps anti-entropy from repairing replicas during
// a test.
func delayAntiEntropy(cfg *node.Config) { cfg.AntiEntropy.Pause = time.Hour }

// missWritesOnThirdNode stops the third node, writes 60 keys and deletes 20 others. It returns the
// live keys. Only the first node, which coordinates the writes, knows that the third node has
// missed them.
func missWritesOnThirdNode(env *nodetest.Env, nodes []*nodetest.Node) (keys []string) {
	env.T.Helper()
	old := nodetest.NumberedKeys("old", 20)
	for _, k := range old {
		nodes[0].Put(k, "v")
	}
	env.Await("all nodes to have the old keys", func() bool {
		return env.CountMissing(nodes[0], old)+env.CountMissing(nodes[1], old)+env.CountMissing(nodes[2], old) == 0
	})
	nodes[2].Stop()
	env.Await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[0].RingIndexOf(nodes[2])] })
	keys = nodetest.NumberedKeys("k", 60)
	slices.Sort(keys)
	for _, k := range keys {
		nodes[0].Put(k, "v")
	}
	for _, k := range old {
		nodes[0].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/"+k, "")
	}
	return keys
}

// wantListed checks that every kind of list, through each of the nodes, finds exactly these keys.
func wantListed(env *nodetest.Env, keys []string, nodes ...*nodetest.Node) {
	env.T.Helper()
	for _, m := range nodes {
		for _, q := range nodetest.KeyQueries {
			m.WantList(q, keys)
		}
		m.WantList(scan.Query{}, []string{"b"})
		if n, err := m.Lister().Count(context.Background(), nodetest.KeyQueries[0]); err != nil || n != int64(len(keys)) {
			env.T.Errorf("%s counts %d, %v; want %d", m.Config.Name, n, err, len(keys))
		}
	}
}

// A rolling restart erases each node's knowledge of the writes that another node has missed. At
// every moment a list must have all live keys and no deleted ones, however long repair takes.
func TestListsThroughARollingRestart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, delayAntiEntropy)
		keys := missWritesOnThirdNode(env, nodes)
		env.Restart(nodes, 2)
		env.Await("the node to be ready", func() bool { return nodes[2].Ready() == nil })
		for _, i := range []int{0, 1} {
			env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
			wantListed(env, keys, nodes...)
			nodes[i].Stop()
			wantListed(env, keys, nodes[1-i], nodes[2])
			env.Restart(nodes, i)
			env.Await("the node to be ready", func() bool { return nodes[i].Ready() == nil })
			wantListed(env, keys, nodes[1-i], nodes[2])
		}
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		wantListed(env, keys, nodes...)
		if env.CountMissing(nodes[2], keys) != len(keys) {
			t.Error("the node was repaired, so the test proves nothing")
		}
		for _, m := range nodes {
			if m.Whole() {
				t.Errorf("%s says that nothing is left to repair", m.Config.Name)
			}
		}
	})
}

// The only node that knows of the missed writes is unresponsive. The other two together still list
// all keys. The lagging node alone cannot, and must return an error.
func TestListsWhileCoordinatorOfMissedWritesIsUnresponsive(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, delayAntiEntropy)
		keys := missWritesOnThirdNode(env, nodes)
		env.Net.Pause(nodes[0].Host())
		env.Restart(nodes, 2)
		env.Await("the node to reconnect", func() bool { return nodes[2].Ready() == nil && nodes[1].View().Alive[nodes[1].RingIndexOf(nodes[2])] })
		for range 8 {
			wantListed(env, keys, nodes[1])
			time.Sleep(time.Second)
		}
		env.Net.Pause(nodes[1].Host())
		for _, q := range append(nodetest.KeyQueries, scan.Query{}) {
			got, err := nodes[2].ListNames(q, nil)
			if lack, ok := errors.AsType[*scan.IncompleteError](err); !ok || len(lack.Gaps) != 16 || len(got) > 0 ||
				!strings.Contains(err.Error(), "member n1 ") || !strings.Contains(err.Error(), "member n2 ") {
				t.Errorf("%+v: %d names, %v", q, len(got), err)
			}
		}
		env.Net.Resume(nodes[0].Host())
		env.Net.Resume(nodes[1].Host())
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		wantListed(env, keys, nodes...)
	})
}

// The owners have older, newer, concurrent or no versions of each key. A list must contain a key
// exactly if a read from all owners finds a value, including in a last-write-wins bucket.
func TestListsAgreeWithReads(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, delayAntiEntropy)
		nodes[0].SetProps(http.StatusNoContent, "last", `{"allow_mult":false}`)
		rnd := rand.New(rand.NewPCG(1, 1))
		write := func(r vclock.Record, run uint64) vclock.Record {
			w := vclock.Write{Time: vclock.Time(1 + rnd.IntN(1000)), Deleted: rnd.IntN(2) == 0, ContentType: "text/plain", TakeLocal: true}
			if !w.Deleted {
				w.Value = []byte("v")
			}
			return r.Put(w, vclock.NewActors(run))
		}
		buckets := []string{"b", "last"}
		keys := nodetest.NumberedKeys("k", 120)
		for i, key := range keys {
			run := uint64(10 * (i + 1))
			first := write(vclock.Record{}, run)
			next, other := write(first, run+1), write(vclock.Record{}, run+2)
			both, _ := vclock.Merge(next.Object, other.Object)
			versions := []vclock.Object{{}, first.Object, next.Object, other.Object, both}
			for _, bucket := range buckets {
				for _, m := range nodes {
					if o := versions[rnd.IntN(len(versions))]; !o.Missing() {
						env.StoreObject(ring.Key{Bucket: bucket, Key: key}, o, m)
					}
				}
			}
		}
		listed := map[string][]string{}
		for _, bucket := range buckets {
			for _, sorted := range []bool{false, true} {
				got, err := nodes[0].ListNames(scan.Query{Bucket: bucket, Sorted: sorted}, nil)
				if err != nil || sorted && !slices.Equal(got, listed[bucket]) {
					t.Errorf("%s: sorted=%v: %d names, %v; before %d", bucket, sorted, len(got), err, len(listed[bucket]))
				}
				listed[bucket] = got
			}
		}
		for _, bucket := range buckets {
			hidden := 0
			for _, key := range keys { // Read after listing, because reads repair the replicas.
				resp, err := nodes[0].Request("GET", "/buckets/"+bucket+"/keys/"+key+"?r=3&pr=3", "")
				if err != nil {
					t.Fatal(err)
				}
				found := resp.Status != http.StatusNotFound
				if !found {
					hidden++
				}
				if found != slices.Contains(listed[bucket], key) {
					t.Errorf("%s/%s: listed %v, and a read is %v", bucket, key, !found, resp)
				}
			}
			if hidden < 10 || hidden > 110 {
				t.Errorf("%s: %d of %d keys are not there: the test proves little", bucket, hidden, len(keys))
			}
		}
	})
}
