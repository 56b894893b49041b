package clustertest

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// In a last-write-wins bucket, a later concurrent delete hides a value, so lists must omit the key.
// Other buckets keep the value.
func TestListsOmitValuesHiddenByLastWriteWins(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "last", `{"allow_mult":false}`)
		later, _ := vclock.Merge(nodetest.NewObject(1, 10, false), nodetest.NewObject(2, 20, true))
		sooner, _ := vclock.Merge(nodetest.NewObject(3, 30, false), nodetest.NewObject(4, 20, true))
		for _, bucket := range []string{"last", "b", "gone"} {
			env.StoreObject(ring.Key{Bucket: bucket, Key: "later"}, later, nodes...)
			if bucket != "gone" {
				env.StoreObject(ring.Key{Bucket: bucket, Key: "sooner"}, sooner, nodes...)
			}
		}
		nodes[0].SetProps(http.StatusNoContent, "gone", `{"last_write_wins":true}`)
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/last/keys/later", "")
		nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys/later", "")
		for _, m := range nodes {
			for _, sorted := range []bool{false, true} {
				m.WantList(scan.Query{Bucket: "last", Sorted: sorted}, []string{"sooner"})
				m.WantList(scan.Query{Bucket: "b", Sorted: sorted}, []string{"later", "sooner"})
			}
			m.WantList(scan.Query{}, []string{"b", "last"})
			if n, err := m.Lister().Count(context.Background(), scan.Query{Bucket: "last"}); err != nil || n != 1 {
				t.Errorf("%s counts %d, %v", m.Config.Name, n, err)
			}
		}
	})
}

// A list does not wait for a hanging disk, even on the coordinator, because other replicas have all
// keys too.
func TestListsSkipHangingLocalDisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var hanging atomic.Bool
		hang := make(chan struct{})
		nodes := env.StartCluster(3, func(cfg *node.Config) {
			if cfg.Name == "n1" {
				cfg.Storage.Commit = func(store func() error) error {
					if hanging.Load() {
						<-hang
					}
					return store()
				}
			}
		})
		keys := nodetest.NumberedKeys("k", 30)
		slices.Sort(keys)
		for _, k := range keys {
			nodes[0].Put(k, "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		hanging.Store(true)
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			req, _ := http.NewRequestWithContext(ctx, "PUT", "http://"+nodes[0].Self().HTTP+"/buckets/other/keys/k", nil)
			req.Header.Set("Content-Type", "text/plain")
			if resp, err := env.HTTP.Do(req); err == nil {
				resp.Body.Close()
			}
		}()
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		nodes[0].WantList(scan.Query{Bucket: "b"}, keys)
		if took := time.Since(start); took > 8*time.Second {
			t.Errorf("the operation took %v", took)
		}
		cancel()
		hanging.Store(false)
		close(hang)
		env.Await("the node to be in sync", func() bool { return nodes[0].Whole() && nodes[0].Ready() == nil })
	})
}

// While a member is down, an empty bucket with n_val=1 does not make bucket listings fail, in its
// own type or in others. The bucket is listed, like one that has keys, because the member might
// have keys for it.
func TestBucketsAreListedWhileAMemberIsDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Want(http.StatusNoContent, "PUT", "/types/other/props", `{"props":{}}`, "Content-Type", "application/json")
		nodes[0].Want(http.StatusNoContent, "PUT", "/types/other/buckets/o/keys/k?w=all", "v", "Content-Type", "text/plain")
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=all", "v", "Content-Type", "text/plain")
		nodes[0].SetProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		nodes[0].SetProps(http.StatusNoContent, "solo", `{"n_val":1}`)
		home := env.InPreferenceOrder(nodes, "solo", "k")[0]
		home.Want(http.StatusNoContent, "PUT", "/buckets/solo/keys/k", "v", "Content-Type", "text/plain")
		list := func(m *nodetest.Node, path, want string) {
			t.Helper()
			if resp := m.Want(http.StatusOK, "GET", path+"?buckets=true&sort=true", ""); strings.TrimSpace(resp.Body) != want {
				t.Errorf("%s: %s: %s, want %s", m.Config.Name, path, resp.Body, want)
			}
		}
		list(nodes[0], "/buckets", `{"buckets":["b","solo"]}`)
		home.Stop()
		for _, m := range nodes {
			if m != home {
				list(m, "/buckets", `{"buckets":["b","empty","solo"]}`)
				list(m, "/types/other/buckets", `{"buckets":["o"]}`)
			}
		}
	})
}

// The coordinator only learns of a bucket's n_val=1 when the list starts, and the member that has
// the bucket's key is unresponsive.
func TestBucketListUsesMissedNValChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(3), "solo", "k")
		nodes[0].SetProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		change, err := props.ParseChange("", "solo", []byte(`{"props":{"n_val":1}}`))
		nodetest.Must(t, err)
		delta, err := nodes[0].Props.Table().Apply(change)
		nodetest.Must(t, err)
		nodes[0].OnPropsChanged()
		nodetest.Must(t, nodes[1].Props.Merge(delta))
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/solo/keys/k", "v", "Content-Type", "text/plain")
		env.Net.Pause(nodes[0].Host())
		defer env.Net.Resume(nodes[0].Host())
		if nodes[2].View().Placement == nodes[1].View().Placement {
			t.Fatal("the node has not missed the change")
		}
		if got := nodes[2].Want(http.StatusOK, "GET", "/buckets?buckets=true", "").Body; !strings.Contains(got, `"solo"`) {
			t.Errorf("the list is %s", got)
		}
	})
}

// The coordinator has missed a change of n_val, and gossip has not delivered the change yet.
func TestListFetchesMissedNValChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		for i, list := range []string{"/buckets/b0/keys?keys=true", "/buckets?buckets=true"} {
			bucket := fmt.Sprint("b", i)
			change, err := props.ParseChange("", bucket, []byte(`{"props":{"n_val":1}}`))
			nodetest.Must(t, err)
			delta, err := nodes[0].Props.Table().Apply(change)
			nodetest.Must(t, err)
			nodes[0].OnPropsChanged()
			nodetest.Must(t, nodes[1].Props.Merge(delta))
			want := []string{bucket}
			for k := range 20 {
				key := fmt.Sprint("k", k)
				nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/"+key, "v", "Content-Type", "text/plain")
				want = append(want, key)
			}
			if nodes[2].View().Placement == nodes[0].View().Placement {
				t.Fatal("the node has not missed the change")
			}
			got := nodes[2].Want(http.StatusOK, "GET", list, "").Body
			for _, name := range [][]string{want[1:], want[:1]}[i] {
				if !strings.Contains(got, `"`+name+`"`) {
					t.Errorf("%s lacks %s: %s", list, name, got)
				}
			}
			if nodes[2].View().Placement != nodes[0].View().Placement {
				t.Errorf("%s has not fetched the n_val", list)
			}
		}
	})
}

// The coordinator has missed the reset of the only n_val that differed from the cluster's default.
func TestListFetchesMissedNValReset(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(3, delayAntiEntropy), "b", "k")
		nodes[1].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		delta, err := nodes[1].Props.Table().Apply(props.ResetChange("", "b"))
		nodetest.Must(t, err)
		nodes[1].OnPropsChanged()
		nodetest.Must(t, nodes[2].Props.Merge(delta))
		env.StoreObject(ring.Key{Bucket: "b", Key: "k"}, nodetest.NewObject(1, 10, false), nodes[1:]...)
		if nodes[0].View().Placement == 0 {
			t.Fatal("the node has not missed the change")
		}
		if got := nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys?keys=true", "").Body; !strings.Contains(got, `"k"`) {
			t.Errorf("the list is %s", got)
		}
	})
}
