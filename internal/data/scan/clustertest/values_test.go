package clustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// listValues returns the values of the bucket b by their keys.
func listValues(t *testing.T, m *nodetest.Node, path string) map[string]string {
	t.Helper()
	var page struct{ Objects []struct{ Key, Value string } }
	nodetest.Must(t, json.Unmarshal([]byte(m.Want(http.StatusOK, "GET", path, "").Body), &page))

	values := map[string]string{}
	for _, o := range page.Objects {
		values[o.Key] = o.Value
	}
	return values
}

func wantValues(t *testing.T, m *nodetest.Node, want map[string]string) {
	t.Helper()
	for _, path := range []string{"/v1/buckets/b/keys?values=true", "/buckets/b/index/$bucket/b?values=true"} {
		if got := listValues(t, m, path); !maps.Equal(got, want) {
			t.Errorf("%s through %s: got %.20q, want %.20q", path, m.Config.Name, got, want)
		}
	}
}

func objectWith(value string) vclock.Object {
	o := nodetest.NewObject(1, 1, false)
	o.Siblings[0].Value = []byte(value)
	return o
}

func TestListWithValuesReadsOnlyDoubtfulKeysAgain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m, want := nodes[0], map[string]string{}
		for _, key := range nodetest.NumberedKeys("k", 50) {
			want[key] = "value of " + key
			m.Put(key, want[key])
		}
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		wantReads := func(keys uint64) {
			t.Helper()
			before := m.Coordinator().Stats().Gets
			if got := listValues(t, m, "/v1/buckets/b/keys?values=true"); !maps.Equal(got, want) {
				t.Errorf("got %q", got)
			}
			if reads := m.Coordinator().Stats().Gets - before; reads != keys {
				t.Errorf("%d keys were read by themselves, want %d", reads, keys)
			}
		}
		wantReads(0)

		want["lonely"] = "v"
		m.MergeLocally("lonely", "", objectWith("v"))
		wantReads(1)
		env.Await("read repair", func() bool {
			return !nodes[1].LocalObject("lonely").Missing() || !nodes[2].LocalObject("lonely").Missing()
		})

		nodetest.PauseRepair(nodes, false)
		nodes[1].MergeLocally("lonely", "", objectWith("v"))
		nodes[2].MergeLocally("lonely", "", objectWith("v"))
		env.AwaitInSync(nodes)
		m.SetProps(http.StatusNoContent, "b", `{"read_repair":"before"}`)
		wantReads(51)

		m.SetProps(http.StatusNoContent, "b", `{"read_repair":"after"}`)
		nodes[2].Stop()
		wantReads(0)
	})
}

func TestListWithValuesKeepsTheReadQuorum(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"r":"all"}`)
		m.Put("k", "v")
		env.AwaitInSync(nodes)
		wantValues(t, m, map[string]string{"k": "v"})

		nodes[2].Stop()
		nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, "GET", "/v1/buckets/b/keys?values=true", ""), "unreadable_value")
	})
}

// No read finds a write that only a hint has. A large value also takes another path than a small one.
func TestListWithValuesHasWritesThatOnlyHintsOrOneOwnerHave(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		want := map[string]string{}
		for _, value := range []string{"v", strings.Repeat("v", 100<<10)} {
			hinted, lonely := fmt.Sprint("hinted-", len(value)), fmt.Sprint("lonely-", len(value))
			want[hinted], want[lonely] = value, value
			nodes[3].MergeLocally(hinted, nodes[1].Self().UUID, objectWith(value))
			nodes[2].MergeLocally(lonely, "", objectWith(value))
		}

		for _, m := range nodes {
			wantValues(t, m, want)
		}
	})
}

// Each node takes the others for members of the previous release, so both directions of each adapter run.
func TestRangesAreReadWithTheMessagesOfThePreviousRelease(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onePartition), "b", "k")
		want := map[string]string{}
		for _, key := range nodetest.NumberedKeys("k", 30) {
			want[key] = key + strings.Repeat("v", 50<<10) // These fill several pages of a backup.
			nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, want[key], "Content-Type", "text/plain", "X-Riak-Index-f_bin", "t")
		}
		env.AwaitInSync(nodes)

		var kinds sync.Map
		m := nodes[3]
		m.ReconfigureLists(func(cfg *scan.Config) {
			cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
				kinds.Store(kind, true)
				response, err := m.Peers.Call(ctx, member, kind, payload)
				if kind == cluster.KindRangeState {
					response = bytes.Replace(response, []byte(`"current":true,`), nil, 1)
				}
				return response, err
			}
		})

		if got := listValues(t, m, "/buckets/b/index/f_bin/t?values=true"); !maps.Equal(got, want) {
			t.Errorf("the query has found %.20q", got)
		}

		nodetest.PauseRepair(nodes, true)
		want["hinted"], want["lonely"] = "v", "v"
		nodes[0].MergeLocally("hinted", "former", objectWith("v"))
		nodes[2].MergeLocally("lonely", "", objectWith("v"))
		wantValues(t, m, want)
		wantListedAndSaved(env, slices.Sorted(maps.Keys(want)), m)

		for _, kind := range []cluster.Kind{cluster.KindIndexState, cluster.KindIndexPage, cluster.KindBackupState, cluster.KindBackupScan} {
			if _, wasSent := kinds.Load(kind); !wasSent {
				t.Errorf("no message of the kind %d was sent", kind)
			}
		}
	})
}
