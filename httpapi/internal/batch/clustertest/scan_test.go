package clustertest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// scannedResult holds the fields of a result that do not depend on which owners were read.
type scannedResult struct {
	Key, Value, Context string
	Status              int
	Siblings            []struct{ Value string }
}

func readBatch(m *nodetest.Node, query string, keys []string, headers ...string) (results []scannedResult) {
	m.Env.T.Helper()
	body := strings.Join(linesFor("get", keys, ""), "\n")
	response := m.Want(200, "POST", batchPath+query, body, nodetest.WithHeaders(nodetest.AsBatch, headers...)...)

	for line := range strings.Lines(response.Body) {
		var r scannedResult
		nodetest.Must(m.Env.T, json.Unmarshal([]byte(line), &r))
		results = append(results, r)
	}
	return results
}

func scan(m *nodetest.Node, query string, keys []string) []scannedResult {
	m.Env.T.Helper()
	return readBatch(m, query, keys, "X-Cartwheel-Scan", "true")
}

func versionOf(value string, run uint64) vclock.Object {
	return vclock.Record{}.Put(vclock.Write{Value: []byte(value), Time: 1}, vclock.NewActors(run)).Object
}

// Each key has a value that exactly N-R+1 owners have stored, so every read of R owners must see it.
func TestScanKeepsTheReadQuorum(t *testing.T) {
	for _, r := range []int{1, 2, 3} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(5)
			env.AwaitSettled(nodes...)
			nodetest.PauseRepair(nodes, true)

			random := rand.New(rand.NewPCG(uint64(r), 0))
			keys := nodetest.NumberedKeys("k", 60)
			for _, key := range keys {
				k := ring.Key{Bucket: "b", Key: key}
				owners := env.InPreferenceOrder(nodes, "b", key)[:3]
				env.StoreObject(k, versionOf("common", 1), owners...)

				random.Shuffle(len(owners), func(a, b int) { owners[a], owners[b] = owners[b], owners[a] })
				env.StoreObject(k, versionOf("rare", 2), owners[:3-r+1]...)
			}

			for _, got := range scan(nodes[0], fmt.Sprint("?r=", r), keys) {
				if len(got.Siblings) != 2 {
					t.Fatalf("r=%d: got %+v", r, got)
				}
			}
		})
	}
}

func TestScanEqualsOtherGetsWithFewerMessagesAndNoCaching(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.AwaitSettled(nodes...)
		keys := nodetest.NumberedKeys("k", 200)
		for _, key := range keys[50:] {
			for _, owner := range env.InPreferenceOrder(nodes, "b", key)[:3] {
				stored, k := make(chan error, 1), owner.StorageKey(key)
				owner.ReplicaStore.Merge(k.Partition, k.Name, versionOf(key, 1), func(err error) { stored <- err }) // This bypasses the cache.
				nodetest.Must(t, <-stored)
			}
		}

		callsBefore := nodes[0].Transport.Stats().Calls
		got := scan(nodes[0], "", keys)
		if calls := nodes[0].Transport.Stats().Calls - callsBefore; calls > 20 {
			t.Errorf("the scan of %d keys took %d messages", len(keys), calls)
		}

		for _, m := range nodes {
			for _, key := range keys {
				if _, isCached := m.Store.GetCached(m.StorageKey(key)); isCached {
					t.Fatalf("%s has cached %s", m.Config.Name, key)
				}
			}
		}

		if want := readBatch(nodes[0], "", keys); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	})
}

func TestScanFailsLikeOtherGetsWhileAnOwnerIsDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 10)
		send(nodes[0], batchPath+"?w=all", linesFor("put", keys, `,"value":"v"`))
		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])

		for query, want := range map[string]int{"": 200, "?r=all": 503, "?pr=3": 503} {
			for _, got := range scan(nodes[0], query, keys) {
				if got.Status != want {
					t.Errorf("%q: got %+v", query, got)
				}
			}
		}
	})
}

// A client may renew such a value before its result is sent, which must not then show it as expired.
func TestScanLeavesAValueThatExpiresSoonToASingleRead(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		keys := []ring.Key{{Bucket: "b", Key: "soon"}, {Bucket: "b", Key: "later"}}
		for i, lifetime := range []time.Duration{5 * time.Second, time.Hour} {
			m.PutExpiring(204, keys[i].Key, "v", time.Now().Add(lifetime).UTC().Format(time.RFC3339))
		}

		got := m.Coordinator().GetScanned(t.Context(), keys, quorum.Options{N: 1, R: 1, Timeout: 10 * time.Second})
		if got[0] != nil || got[1] == nil {
			t.Errorf("the results are %v", got)
		}
	})
}

func TestScanWaitsForAFrozenOwnerOnlyOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 50)
		send(nodes[0], batchPath+"?w=all", linesFor("put", keys, `,"value":"v"`))
		env.Net.Pause(nodes[2].Host())
		defer env.Net.Resume(nodes[2].Host())

		var named []ring.Key
		for _, key := range keys {
			named = append(named, ring.Key{Bucket: "b", Key: key})
		}
		options := quorum.Options{R: 2, Timeout: 400 * time.Millisecond}
		countUnread := func() int {
			results := nodes[0].Coordinator().GetScanned(t.Context(), named, options)
			return len(slices.DeleteFunc(results, func(r *quorum.GetResult) bool { return r != nil }))
		}

		if first, second := countUnread(), countUnread(); first == 0 || second > 0 {
			t.Errorf("the first scan left %d keys unread, and the second %d", first, second)
		}
	})
}

func TestScanReadsAllOwnersThatItsQuorumNeeds(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		k := ring.Key{Bucket: "b", Key: "k"}
		env.StoreObject(k, versionOf("common", 1), nodes...)
		env.StoreObject(k, versionOf("rare", 2), nodes[2])

		options := quorum.Options{N: 3, R: quorum.LevelAll, Timeout: time.Second}
		if got := nodes[0].Coordinator().GetScanned(t.Context(), []ring.Key{k}, options)[0]; got != nil {
			t.Errorf("the owners differ, but the result is %+v", got)
		}
	})
}

// A scan reads no hints, so it would take the misplaced record of a fallback node for its replica.
func TestScanFindsAValueThatOnlyAHintHas(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		env.AwaitInSync(nodes)

		nodes = env.InPreferenceOrder(nodes, "b", "k")
		down, up, fallback := nodes[:2], nodes[2:], nodes[3]
		for _, owner := range down {
			owner.Stop()
		}
		env.AwaitDown(up, down...)

		k := ring.Key{Bucket: "b", Key: "k"}
		env.StoreObject(k, versionOf("common", 1), up...)
		for _, owner := range down {
			fallback.StoreHint(owner, k, versionOf("hinted", 2))
		}

		if got := scan(fallback, "?r=2&pr=0&sloppy_quorum=true", []string{"k", "other"})[0]; len(got.Siblings) != 2 {
			t.Errorf("got %+v", got)
		}
	})
}

// Only a single read stores its result on the next owners before it responds.
func TestScanLeavesMonotonicReadsAloneDuringAMembershipChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		m := nodes[0]
		m.Want(204, "PUT", "/buckets/b/keys/k?w=all", "v", nodetest.AsText...)
		env.AwaitInSync(nodes)

		isScanned := func(repairBefore bool) bool {
			options := quorum.Options{N: 3, R: 2, RepairBefore: repairBefore, Timeout: time.Second}
			return m.Coordinator().GetScanned(t.Context(), []ring.Key{{Bucket: "b", Key: "k"}}, options)[0] != nil
		}
		if !isScanned(true) {
			t.Error("a monotonic read is not scanned in a stable cluster")
		}

		m.Want(204, "POST", "/cluster/change/pause", "")
		env.StartJoiner("n3", 3)
		env.Await("the change", func() bool { return m.View().Ring.Also() != nil && nodes[1].View().Ring.Also() != nil })

		if ordinary, monotonic := isScanned(false), isScanned(true); !ordinary || monotonic {
			t.Errorf("an ordinary read is scanned: %t; a monotonic read: %t", ordinary, monotonic)
		}
	})
}
