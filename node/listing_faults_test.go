package node

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/listing"
	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// In a last-write-wins bucket, a later concurrent delete hides a value, so lists must omit the key.
// Other buckets keep the value.
func TestListsOmitValuesHiddenByLastWriteWins(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "last", `{"allow_mult":false}`)
		later, _ := vclock.Merge(newObject(1, 10, false), newObject(2, 20, true))
		sooner, _ := vclock.Merge(newObject(3, 30, false), newObject(4, 20, true))
		for _, bucket := range []string{"last", "b", "gone"} {
			env.storeObject(ring.Key{Bucket: bucket, Key: "later"}, later, nodes...)
			if bucket != "gone" {
				env.storeObject(ring.Key{Bucket: bucket, Key: "sooner"}, sooner, nodes...)
			}
		}
		nodes[0].setProps(http.StatusNoContent, "gone", `{"last_write_wins":true}`)
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/last/keys/later", "")
		nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys/later", "")
		for _, m := range nodes {
			for _, sorted := range []bool{false, true} {
				m.wantList(listing.Query{Bucket: "last", Sorted: sorted}, []string{"sooner"})
				m.wantList(listing.Query{Bucket: "b", Sorted: sorted}, []string{"later", "sooner"})
			}
			m.wantList(listing.Query{}, []string{"b", "last"})
			if n, err := m.lists.Count(context.Background(), listing.Query{Bucket: "last"}); err != nil || n != 1 {
				t.Errorf("%s counts %d, %v", m.cfg.Name, n, err)
			}
		}
	})
}

// A restarted node is missing the writes from while it was down, and only their coordinator knows
// that. A list through a third node must still contain all keys.
//
//test:heavy
func TestListsIncludeWritesThatAReplicaMissed(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		var keys []string
		for try := 1; ; try++ {
			nodes[2].stop()
			env.await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
			more := numberedKeys(fmt.Sprint("k", try, "-"), 60)
			for _, k := range more {
				nodes[0].put(k, "v")
			}
			keys = append(keys, more...)
			env.await("the second node to have all keys", func() bool { return env.countMissing(nodes[1], keys) == 0 })
			// The coordinator cannot repair the restarted node. The other node may do so first, in
			// which case the loop tries again.
			env.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.3"})
			nodes[2] = env.start(nodes[2].cfg)
			env.await("the node to reconnect", func() bool { return nodes[1].View().Alive[nodes[1].ringIndexOf(nodes[2])] })
			if env.countMissing(nodes[2], keys) > 0 {
				break
			}
			if try == 10 {
				t.Fatal("the node was never missing a key, so the test proves nothing")
			}
			env.net.HealAll()
			env.await("all nodes to connect", func() bool { return allConnected(nodes) })
		}
		slices.Sort(keys)
		for _, q := range keyQueries {
			nodes[1].wantList(q, keys)
		}
		env.net.HealAll()
		env.await("all nodes to be in sync", func() bool { return env.countMissing(nodes[2], keys) == 0 && allConnected(nodes) })
	})
}

// A list does not wait for a hanging disk, even on the coordinator, because other replicas have all
// keys too.
func TestListsSkipHangingLocalDisk(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		var hanging atomic.Bool
		hang := make(chan struct{})
		nodes := env.startCluster(3, func(cfg *Config) {
			if cfg.Name == "n1" {
				cfg.Storage.Commit = func(store func() error) error {
					if hanging.Load() {
						<-hang
					}
					return store()
				}
			}
		})
		keys := numberedKeys("k", 30)
		slices.Sort(keys)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		env.awaitReplicasEqual(nodes, keys)
		hanging.Store(true)
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			req, _ := http.NewRequestWithContext(ctx, "PUT", "http://"+nodes[0].Self().HTTP+"/buckets/other/keys/k", nil)
			req.Header.Set("Content-Type", "text/plain")
			if resp, err := env.http.Do(req); err == nil {
				resp.Body.Close()
			}
		}()
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		nodes[0].wantList(listing.Query{Bucket: "b"}, keys)
		if took := time.Since(start); took > 8*time.Second {
			t.Errorf("the operation took %v", took)
		}
		cancel()
		hanging.Store(false)
		close(hang)
		env.await("the node to be in sync", func() bool { return nodes[0].Whole() && nodes[0].Ready() == nil })
	})
}

// When a client disconnects during a list, all members stop working on the list. The bubble also
// checks that no goroutines leak.
//
//test:heavy
func TestListsStopWhenClientDisconnects(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		var objects []ring.Key
		for i := range 900 {
			objects = append(objects, ring.Key{Bucket: "b", Key: fmt.Sprintf("%04d%s", i, strings.Repeat("x", 1000))})
		}
		for i, k := range objects {
			env.storeObject(k, newObject(uint64(i+1), 1, false), nodes...)
		}
		pages := func() (n uint64) {
			for _, m := range nodes {
				n += m.lists.pages.Stats().Pages
			}
			return n
		}
		for _, m := range nodes {
			m.lists.pages = listing.NewServer(listing.ServerConfig{View: m.clusterView, IsRecovering: m.repair.antiEntropy.IsRecovering, Store: nameStore{m.Node.store, m.props.Set}, PageRecords: 1})
			for _, to := range nodes {
				env.net.SetLink(hostOfNode(m), hostOfNode(to), memnet.Link{Delay: 5 * time.Millisecond})
			}
		}
		// A count writes nothing until it is complete, so a failed write cannot reveal the
		// disconnect.
		for _, query := range []string{"keys=stream", "keys=true&sort=true", "keys=count"} {
			before := pages()
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			req, err := http.NewRequestWithContext(ctx, "GET", "http://"+nodes[0].Self().HTTP+"/buckets/b/keys?"+query, nil)
			if err != nil {
				t.Fatal(err)
			}
			if resp, err := env.http.Do(req); err == nil {
				if _, err = io.Copy(io.Discard, resp.Body); err == nil {
					t.Errorf("%s: the list finished before the client disconnected", query)
				}
				resp.Body.Close()
			}
			cancel()
			time.Sleep(time.Second)
			at := pages()
			time.Sleep(time.Minute)
			if more := pages() - at; more > 0 || at-before < 10 {
				t.Errorf("%s: %d pages until the client was gone, %d more after it", query, at-before, more)
			}
		}
	})
}

// While a member is down, an empty bucket with n_val=1 does not make bucket listings fail, in its
// own type or in others. The bucket is listed, like one that has keys, because the member might
// have keys for it.
func TestBucketsAreListedWhileAMemberIsDown(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].want(http.StatusNoContent, "PUT", "/types/other/props", `{"props":{}}`, "Content-Type", "application/json")
		nodes[0].want(http.StatusNoContent, "PUT", "/types/other/buckets/o/keys/k?w=all", "v", "Content-Type", "text/plain")
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=all", "v", "Content-Type", "text/plain")
		nodes[0].setProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		nodes[0].setProps(http.StatusNoContent, "solo", `{"n_val":1}`)
		home := env.inPreferenceOrder(nodes, "solo", "k")[0]
		home.want(http.StatusNoContent, "PUT", "/buckets/solo/keys/k", "v", "Content-Type", "text/plain")
		list := func(m *testNode, path, want string) {
			t.Helper()
			if resp := m.want(http.StatusOK, "GET", path+"?buckets=true&sort=true", ""); strings.TrimSpace(resp.body) != want {
				t.Errorf("%s: %s: %s, want %s", m.cfg.Name, path, resp.body, want)
			}
		}
		list(nodes[0], "/buckets", `{"buckets":["b","solo"]}`)
		home.stop()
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
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(3), "solo", "k")
		nodes[0].setProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		change, err := props.ParseChange("", "solo", []byte(`{"props":{"n_val":1}}`))
		must(t, err)
		delta, err := nodes[0].props.Table().Apply(change)
		must(t, err)
		nodes[0].onPropsChanged()
		must(t, nodes[1].props.Merge(delta))
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/solo/keys/k", "v", "Content-Type", "text/plain")
		env.net.Pause(hostOfNode(nodes[0]))
		defer env.net.Resume(hostOfNode(nodes[0]))
		if nodes[2].View().Placement == nodes[1].View().Placement {
			t.Fatal("the node has not missed the change")
		}
		if got := nodes[2].want(http.StatusOK, "GET", "/buckets?buckets=true", "").body; !strings.Contains(got, `"solo"`) {
			t.Errorf("the list is %s", got)
		}
	})
}

// The coordinator has missed a change of n_val, and gossip has not delivered the change yet.
func TestListFetchesMissedNValChange(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		for i, list := range []string{"/buckets/b0/keys?keys=true", "/buckets?buckets=true"} {
			bucket := fmt.Sprint("b", i)
			change, err := props.ParseChange("", bucket, []byte(`{"props":{"n_val":1}}`))
			must(t, err)
			delta, err := nodes[0].props.Table().Apply(change)
			must(t, err)
			nodes[0].onPropsChanged()
			must(t, nodes[1].props.Merge(delta))
			want := []string{bucket}
			for k := range 20 {
				key := fmt.Sprint("k", k)
				nodes[0].want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/"+key, "v", "Content-Type", "text/plain")
				want = append(want, key)
			}
			if nodes[2].View().Placement == nodes[0].View().Placement {
				t.Fatal("the node has not missed the change")
			}
			got := nodes[2].want(http.StatusOK, "GET", list, "").body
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
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(3, delayAntiEntropy), "b", "k")
		nodes[1].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		delta, err := nodes[1].props.Table().Apply(props.ResetChange("", "b"))
		must(t, err)
		nodes[1].onPropsChanged()
		must(t, nodes[2].props.Merge(delta))
		env.storeObject(ring.Key{Bucket: "b", Key: "k"}, newObject(1, 10, false), nodes[1:]...)
		if nodes[0].View().Placement == 0 {
			t.Fatal("the node has not missed the change")
		}
		if got := nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys?keys=true", "").body; !strings.Contains(got, `"k"`) {
			t.Errorf("the list is %s", got)
		}
	})
}
