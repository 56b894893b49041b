package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// startPerZone starts two zones with the given number of nodes and of replicas in each. Bucket b has a change feed.
func startPerZone(env *nodetest.Env, size, replicas, partitions int) (nodes, east, west []*nodetest.Node) {
	started := 0
	nodes = env.StartCluster(2*size, func(c *node.Config) {
		c.Zone, c.Partitions = []string{"east", "west"}[started/size], partitions
		started++
	})
	env.AwaitInSync(nodes)
	nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
	change(env, nodes, fmt.Sprintf(`{"n_per_zone":%d}`, replicas))
	return nodes, nodes[:size:size], nodes[size:]
}

// change commits a membership change, and waits until only the given nodes remain and are in sync.
func change(env *nodetest.Env, nodes []*nodetest.Node, body string) {
	env.T.Helper()
	nodes[0].PostChange(http.StatusAccepted, body)
	env.AwaitSettled(nodes...)
	env.AwaitInSync(nodes)
}

func putIndexed(m *nodetest.Node, key string) {
	m.Env.T.Helper()
	m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain", "X-Riak-Index-f_bin", "t")
}

func newCursor(m *nodetest.Node, query string) string {
	m.Env.T.Helper()
	return feedPath + "&since=" + nodetest.LastCursor(m.Env.T, m.Want(http.StatusOK, "GET", feedPath+query, "").Body)
}

// wantScan checks that a scan contains the text, and that its receipt names the zone, or is absent if zone is "".
func wantScan(m *nodetest.Node, path, zone, text string) {
	t := m.Env.T
	t.Helper()
	resp, want := m.Want(http.StatusOK, "GET", path, ""), ""
	if zone != "" {
		want = "scope=local zone=" + zone
	}
	if got := resp.Header.Get("X-Cartwheel-Receipt"); got != want || !strings.Contains(resp.Body, text) {
		t.Errorf("%s: got the receipt %q and %v, want %q and %s", path, got, resp, want, text)
	}
}

// scanPaths are the scans that show the keys of bucket b.
var scanPaths = []string{
	keysPath, keysPath + "&values=true", "/buckets/b/keys?keys=stream", queryPath + "?values=true",
	"/buckets/b/index/$bucket/b?values=true", feedPath + "&since=all",
}

func TestZonesServeWhileCutApartAndConverge(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 3, 3, 2)
		sides := map[string][]*nodetest.Node{"east": east, "west": west}
		cursors := map[string]string{"east": newCursor(east[0], ""), "west": newCursor(west[0], "")}
		live := east[2].OpenFeed("GET", "/buckets/b/changes")
		serve := func(suffix string, count int) {
			for zone, side := range sides {
				start, key := time.Now(), zone+suffix
				putIndexed(side[0], key)
				side[1].Get(key, "v")
				for _, path := range append(slices.Clip(scanPaths), cursors[zone]) {
					wantScan(side[1], path, zone, `"`+key+`"`)
				}
				wantScan(side[2], "/buckets?buckets=true", zone, `"b"`)
				wantScan(side[2], "/buckets/b/keys?keys=count", zone, fmt.Sprintf(`"count":%d`, count))
				if took := time.Since(start); took >= time.Second { // This is virtual time.
					t.Errorf("%s has waited for the other zone: %v", zone, took)
				}
			}
		}
		for _, e := range east {
			for _, w := range west {
				env.Net.Partition([]string{e.Host()}, []string{w.Host()})
			}
		}
		serve("1", 1) // Gossip has not noticed the network partition yet.
		env.CutApart(east, west)
		serve("2", 2)
		live.Await(time.Second, `"east2"`)
		for _, path := range scanPaths {
			east[0].Want(http.StatusServiceUnavailable, "GET", path+"&scope=cluster", "")
		}
		east[0].Want(http.StatusServiceUnavailable, "GET", "/backup?partition=0", "")
		nodetest.WantContains(t, east[0].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":0,"kept":0,"error"`)
		nodetest.WantContains(t, west[0].Want(http.StatusGone, "GET", cursors["east"], ""), "valid only in the zone")
		east[0].Want(http.StatusGone, "GET", cursors["east"]+"&scope=cluster", "")

		env.Net.HealAll()
		keys := []string{"east1", "east2", "west1", "west2"}
		env.AwaitReplicasEqual(nodes, keys)
		live.Await(time.Minute, `"west2"`)
		for zone, side := range sides {
			for _, key := range keys {
				for _, path := range []string{keysPath, queryPath, cursors[zone]} {
					wantScan(side[0], path, zone, `"`+key+`"`)
				}
			}
		}
	})
}

func TestClusterScopeReadsTheOtherZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 2, 2, 2)
		m := west[0]
		nodetest.PauseRepair(nodes, true)
		for i, path := range []string{keysPath + "&values=true", "/buckets/b/index/$bucket/b?values=true", feedPath + "&since=all"} {
			key := fmt.Sprint("k", i) // A new key, because read repair spreads the previous one.
			for _, owner := range east {
				owner.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
			}
			wantScan(m, path+"&scope=cluster", "", `"`+key+`"`)
			m.Want(http.StatusBadRequest, "GET", path+"&scope=east", "")
		}
		m.Want(http.StatusBadRequest, "GET", "/buckets/b/index/undeclared_num/1", "")

		m.SetType(http.StatusNoContent, "c", `{"consistent":true,"changes":"1h"}`)
		env.AwaitMetadata(nodes)
		m.Want(http.StatusNoContent, "PUT", "/types/c/buckets/b/keys/k", "v", nodetest.AsText...)
		for path, text := range map[string]string{keysPath: `"k"`, feedPath + "&since=all": `"k"`, "/buckets?buckets=true": `"b"`} {
			wantScan(m, "/types/c"+path, "", text)
			m.Want(http.StatusBadRequest, "GET", "/types/c"+path+"&scope=local", "")
		}
	})
}

func TestLocalScopeWithATotalN(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		env.AwaitMetadata(nodes)
		env.CutApart(nodes[:3], nodes[3:])
		putIndexed(m, "k")
		for _, path := range scanPaths {
			m.Want(http.StatusServiceUnavailable, "GET", path, "")
			wantScan(m, path+"&scope=local", "east", `"k"`)
		}
		m.Want(http.StatusBadRequest, "GET", "/buckets/global/keys?keys=true&scope=local", "")
		m.Want(http.StatusBadRequest, "GET", "/buckets?buckets=true&scope=local", "")
	})
}

func TestScansSurviveOneNodeDownPerZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		_, east, west := startPerZone(env, 4, 3, 16)
		east[3].Stop()
		west[3].Stop()
		env.AwaitDown(slices.Concat(east[:3], west[:3]), east[3], west[3])
		keys := nodetest.NumberedKeys("k", 9)
		for _, key := range keys {
			putIndexed(east[0], key)
		}
		east[1].WantKeys(queryPath, strings.Join(keys, " "))
		west[0].WantKeys(queryPath+"?scope=cluster", strings.Join(keys, " "))
		dir, _ := west[0].BackUp("backup", "")
		if saved := nodetest.SavedKeys(t, dir); !slices.Equal(saved, keys) {
			t.Errorf("the backup has the keys %q", saved)
		}
	})
}

func TestLocalFeedAcrossChangesOfZonesAndN(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, west := startPerZone(env, 2, 1, 2)
		m := east[0]
		oldest, global := newCursor(m, ""), newCursor(m, "&scope=cluster")
		putIndexed(west[0], "raised")
		change(env, nodes, `{"n_per_zone":2}`)
		wantScan(m, oldest, "east", `"raised"`)
		wantScan(m, global, "", `"raised"`)

		cursor, retiring := newCursor(m, ""), west[0].OpenFeed("GET", "/buckets/b/changes")
		putIndexed(west[0], "retired")
		change(env, east, fmt.Sprintf(`{"leave":[%q,%q]}`, west[0].Config.Name, west[1].Config.Name))
		retiring.WantEnd(time.Minute, http.StatusServiceUnavailable, "joining or retiring")
		wantScan(m, cursor, "east", `"retired"`)
		nodetest.WantContains(t, m.Want(http.StatusGone, "GET", oldest, ""), "changed several times")

		cursor = newCursor(m, "")
		change(env, east, `{"n":2,"force":true}`)
		nodetest.WantContains(t, m.Want(http.StatusGone, "GET", cursor, ""), "can no longer be local")
	})
}

func TestJoiningZoneRefusesLocalScans(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, east, _ := startPerZone(env, 1, 1, 2)
		cursor := newCursor(east[0], "")
		putIndexed(east[0], "k")
		north := env.StartJoiner("n9", 9, func(c *node.Config) { c.Zone = "north" })
		nodes = append(nodes, north)
		nodetest.PauseRepair(nodes, true)
		env.Await("the join to be accepted", func() bool {
			resp, err := east[0].Request("POST", "/cluster/change", `{"join":["n9"]}`, "Content-Type", "application/json")
			return err == nil && resp.Status == http.StatusAccepted
		})
		env.Await("the joiner's ring", func() bool { return north.View() != nil })
		for _, path := range scanPaths {
			nodetest.WantContains(t, north.Want(http.StatusServiceUnavailable, "GET", path, ""), "joining or retiring")
		}
		nodetest.PauseRepair(nodes, false)
		env.AwaitSettled(nodes...)
		wantScan(north, feedPath+"&since=all", "north", `"k"`)
		wantScan(east[0], cursor, "east", `"k"`)
	})
}

// Bucket b has the highest stored n_val, but the fewest replicas.
func TestScansOrderNValsByTheirReplicas(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, nodetest.TwoPartitions)
		env.AwaitInSync(nodes)
		change(env, nodes, `{"n":4}`)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":3}`)
		env.AwaitMetadata(nodes)
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=all", "v", nodetest.AsText...)
		env.AwaitInSync(nodes)
		owners := env.InPreferenceOrder(nodes, "b", "k")
		nodetest.PauseRepair(nodes, true)
		env.StoreObject(ring.Key{Bucket: "wide", Key: "k"}, nodetest.NewObject(1, 1, false), env.InPreferenceOrder(nodes, "wide", "k")[3])
		wantScan(owners[3], "/buckets?buckets=true", "", `["b","wide"]`)
		env.CutApart(owners[:2], owners[2:])
		wantScan(owners[3], "/buckets?buckets=true", "", `"b"`)
		path := fmt.Sprint("/backup?partition=", owners[3].StorageKey("k").Partition)
		nodetest.WantContains(t, owners[3].Want(http.StatusServiceUnavailable, "GET", path, ""), "the buckets with n_val 3")
	})
}
