package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

const (
	plainPath    = "/v1/buckets/b/keys/"
	setPath      = "/v1/types/sets/buckets/b/datatypes/k"
	registerPath = "/v1/types/consistent/buckets/b/keys/k"
	nothingFound = `"total":0,"dropped":0,"kept":0,"done":true`
)

var largeValue = strings.Repeat("v", 100_000)

func addLargeSet() string {
	return `{"add_all":["` + strings.Join(nodetest.NumberedKeys(largeValue[:500], 200), `","`) + `"]}`
}

func countFiles(t *testing.T, nodes ...*nodetest.Node) (n int) {
	t.Helper()
	for _, m := range nodes {
		files, err := filepath.Glob(filepath.Join(m.Config.DataDir, "objects", "blobs", "*", "*"))
		nodetest.Must(t, err)
		n += len(files)
	}
	return n
}

func awaitFiles(env *nodetest.Env, want int, nodes ...*nodetest.Node) {
	env.T.Helper()
	env.Await(fmt.Sprint(want, " blob files"), func() bool { return countFiles(env.T, nodes...) == want })
}

func dropBucket(m *nodetest.Node, typ, query, want string) {
	m.Env.T.Helper()
	nodetest.WantContains(m.Env.T, m.Want(http.StatusOK, "DELETE", "/v1/types/"+typ+"/buckets/b?confirm=b"+query, ""), want)
}

// writeEachKind writes a large plain value, set and linearizable value, always with the same idempotency key.
func writeEachKind(m *nodetest.Node) {
	m.Env.T.Helper()
	m.WriteIdempotent(http.StatusNoContent, "PUT", plainPath+"k?ttl=20", largeValue, "once")
	m.WriteIdempotent(http.StatusNoContent, "PUT", registerPath+"?ttl=20", largeValue, "once")
	m.Want(http.StatusNoContent, "POST", setPath+"?ttl=20", addLargeSet(), "Content-Type", "application/json", "Idempotency-Key", "once")
}

func TestFreedValuesLeaveNoFilesAndRetriesStayKnown(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	for name, isOutage := range map[string]bool{"by a round": false, "by a drop": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.FastReaping)
				writeEachKind(nodes[0])
				awaitFiles(env, 9, nodes...)
				if isOutage {
					nodes[2].Stop()
					time.Sleep(30 * time.Second)
					awaitFiles(env, 9, nodes...)
					for _, typ := range []string{"default", "sets", "consistent"} {
						dropBucket(nodes[0], typ, "", nothingFound+"}")
					}
					awaitFiles(env, 0, nodes[:2]...)
					env.Restart(nodes, 2)
				}
				awaitFiles(env, 0, nodes...)
				for name, o := range nodetest.MergedObjects(nodes...) {
					if o.Size() > 300 {
						t.Errorf("%q keeps %d bytes", name, o.Size())
					}
				}

				// Only the records can know the requests after a restart.
				for i := range nodes {
					nodes[i].Stop()
					env.Restart(nodes, i)
					env.AwaitInSync(nodes)
				}
				time.Sleep(nodetest.ReapWait)
				writeEachKind(nodes[1])
				for _, path := range []string{plainPath + "k", setPath, registerPath} {
					nodes[2].Want(http.StatusNotFound, "GET", path, "")
				}
				nodes[0].WriteIdempotent(http.StatusUnprocessableEntity, "PUT", plainPath+"k", "another value", "once")
			})
		})
	}
}

func TestDropOfExpiredValuesKeepsRenewalsAndHidesOlderValues(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		t.Run(props, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				clocks := nodetest.ClockOffsets{}
				nodes := env.StartCluster(3, nodetest.TwoPartitions, clocks.Attach)
				nodes[0].SetProps(http.StatusNoContent, "b", props)
				nodes[0].Want(http.StatusNoContent, "PUT", plainPath+"replaced?w=all", "older")
				nodes[0].Want(http.StatusNoContent, "PUT", plainPath+"renewed?w=all&ttl=60", largeValue)
				nodes[0].Want(http.StatusNoContent, "POST", setPath+"?w=all&ttl=60", addLargeSet(), "Content-Type", "application/json")
				saved, _ := nodes[0].BackUp("saved", "")
				_, context := nodes[0].ReadAllReplicas("/buckets/b/keys/renewed")

				// The isolated member renews two values, with a clock that is behind.
				env.CutApart(nodes[:2], nodes[2:])
				clocks.Set(-time.Hour, nodes[2])
				nodes[2].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/renewed?w=1", "newer", "Content-Type", "text/plain", "X-Riak-Vclock", context)
				nodes[2].Want(http.StatusNoContent, "POST", setPath+"?w=1&ttl=never", `{"add":"newer"}`, "Content-Type", "application/json")
				clocks.Set(0, nodes[2])
				nodes[0].Want(http.StatusNoContent, "PUT", plainPath+"replaced?ttl=1", largeValue)
				time.Sleep(time.Minute)

				awaitFiles(env, 6, nodes[:2]...)
				dropBucket(nodes[0], "default", "", nothingFound)
				dropBucket(nodes[0], "sets", "", nothingFound)
				awaitFiles(env, 0, nodes[:2]...)

				env.Net.HealAll()
				env.AwaitReplicasEqual(nodes, []string{"replaced", "renewed"})
				nodes[0].RestoreFrom(saved, backup.Options{}, "")
				nodes[0].Get("renewed", "newer")
				nodes[0].Want(http.StatusNotFound, "GET", plainPath+"replaced?r=all", "")
				set := nodes[0].Want(http.StatusOK, "GET", setPath+"?r=all", "").Body
				if n := strings.Count(set, largeValue[:500]); n != 200 || !strings.Contains(set, "newer") {
					t.Errorf("the renewed set has %d of its first 200 elements", n)
				}
			})
		})
	}
}

func TestDropCountsOnlyLiveKeysAndFreesHints(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodes[0].Stop()
		env.AwaitDown(nodes[1:], nodes[0])
		for _, key := range []string{"x/expired?ttl=1", "x/mixed", "y?ttl=1"} {
			nodes[1].Want(http.StatusNoContent, "PUT", plainPath+key, largeValue)
		}
		nodes[1].PutExpiring(http.StatusNoContent, "x%2Fmixed", "1", "+1s")
		time.Sleep(2 * time.Second)
		before := time.Now().UTC().Format(time.RFC3339)
		time.Sleep(time.Second)
		nodes[1].Want(http.StatusNoContent, "PUT", plainPath+"x/later?ttl=1", largeValue)
		time.Sleep(2 * time.Second)

		dropBucket(nodes[1], "default", "&prefix=x/&before="+before, `"total":1,"dropped":1,"kept":0,"done":true`)
		time.Sleep(time.Second)
		for key, want := range map[string]int{"x/expired": 0, "x/mixed": 0, "x/later": len(largeValue), "y": len(largeValue)} {
			hintKey := nodes[3].StorageKey(key)
			hintKey.Hint = nodes[0].Self().UUID
			hint, err := nodes[3].Store.Get(hintKey)
			nodetest.Must(t, err)

			got := []int64{nodes[1].LocalObject(key).ValueBytes(), nodes[2].LocalObject(key).ValueBytes(), hint.ValueBytes()}
			if hint.Missing() || slices.Min(got) != int64(want) || slices.Max(got) != int64(want) {
				t.Errorf("the replicas and the hint of %s have %v bytes, want %d", key, got, want)
			}
		}
	})
}

func TestFreeingWithOtherQuorumsFeedsAndIndexes(t *testing.T) {
	longtest.Heavy(t)
	for _, n := range longtest.SampleOf([]int{2}, 1, 4) {
		t.Run(fmt.Sprint("N=", n), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				clocks := nodetest.ClockOffsets{}
				nodes := env.StartCluster(4, nodetest.FastReaping, clocks.Attach)
				nodes[0].SetProps(http.StatusNoContent, "b", fmt.Sprintf(`{"n_val":%d,"r":1,"w":"all","changes":"1h"}`, n))
				env.AwaitMetadata(nodes)
				nodes[0].Put("mixed", "live")
				for _, key := range []string{"k", "mixed"} {
					nodes[0].PutExpiring(http.StatusNoContent, key, largeValue, "+30s", "Idempotency-Key", "once", "X-Riak-Index-f_bin", "t")
				}
				nodes[1].WantKeys("/buckets/b/index/f_bin/t", "k mixed")
				feed := nodes[1].OpenFeed("GET", "/buckets/b/changes?values=true")
				awaitFiles(env, 2*n, nodes...)

				feed.Await(time.Minute, `"key":"k"`, `"status":404`)
				awaitFiles(env, n, nodes...)
				nodes[1].WantKeys("/buckets/b/index/f_bin/t", "")
				nodes[1].Get("mixed", "live")

				clocks.Set(25*time.Hour, nodes...)
				env.AwaitReaped(nodes, "k")
			})
		})
	}
}

func TestDropDoesNotDelayTheReapingOfFirstWrites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.FastReaping)
		id := strings.Repeat("a", 32)
		for _, key := range []string{"dropped", "other"} {
			nodes[0].Want(http.StatusNoContent, "PUT", plainPath+key+"?w=all&ttl=20", largeValue, "X-Cartwheel-Request-Id", id)
		}
		nodes[2].Stop()
		time.Sleep(30 * time.Second)

		dropBucket(nodes[0], "default", "&prefix=dropped", nothingFound)
		awaitFiles(env, 2, nodes[:2]...)
		env.Restart(nodes, 2)
		env.AwaitReaped(nodes, "other")
		env.AwaitReaped(nodes, "dropped")
	})
}

func TestPutWithAContextFromBeforeTheFreeing(t *testing.T) {
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		t.Run(props, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.FastReaping)
				nodes[0].SetProps(http.StatusNoContent, "b", props)
				nodes[0].WriteIdempotent(http.StatusNoContent, "PUT", plainPath+"k?w=all&ttl=20", largeValue, "once")
				_, context := nodes[0].ReadAllReplicas("/buckets/b/keys/k")
				awaitFiles(env, 0, nodes...)

				for _, value := range []string{"second", "third"} {
					line := fmt.Sprintf(`{"op":"put","key":"k","value":%q,"context":%q}`, value, context)
					body := nodes[0].Want(http.StatusOK, "POST", "/v1/buckets/b/batch", line, "Content-Type", "application/x-ndjson").Body
					nodes[1].Get("k", value)

					var result struct{ Context string }
					nodetest.Must(t, json.NewDecoder(strings.NewReader(body)).Decode(&result))
					if context = result.Context; context == "" {
						t.Fatalf("the put returns no context for the next write: %s", body)
					}
				}
			})
		})
	}
}

func TestDropWaitsOnlyBrieflyForAFrozenMember(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].Put("k", "v")
		env.Net.Pause(nodes[2].Host())
		defer env.Net.Resume(nodes[2].Host())

		start := time.Now()
		dropBucket(nodes[0], "default", "", `"dropped":1,"kept":0,"done":true`)
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("the drop took %v", took)
		}
	})
}
