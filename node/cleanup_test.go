package node

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
)

// setNValDuringPartition sets the n_val of an empty bucket to 1 on one node. That node is
// partitioned after all members have confirmed that the bucket is empty, but before they learn of
// the change.
func (env *testEnv) setNValDuringPartition(nodes []*testNode, at *testNode, bucket string) {
	env.t.Helper()
	change, err := props.ParseChange(ring.DefaultType, bucket, []byte(`{"props":{"n_val":1}}`))
	if err != nil {
		env.t.Fatal(err)
	}
	if empty, err := at.propSync.BucketEmpty(context.Background(), ring.DefaultType, bucket); err != nil || !empty {
		env.t.Fatalf("the bucket is empty: %v, %v", empty, err)
	}
	var others []string
	for _, m := range nodes {
		if m != at {
			others = append(others, m.networkHost())
		}
	}
	env.net.Partition([]string{at.networkHost()}, others)
	if err := at.propSync.Apply(context.Background(), change); err != nil {
		env.t.Fatal(err)
	}
}

// A write that was acknowledged under the old n_val reaches the owner under the new n_val, whether
// or not the old owners still own the partition for other buckets. This needs no scrub, and leaves
// no misplaced record.
//
//test:heavy
func TestWritesUnderAnOldNValReachTheOwner(t *testing.T) {
	for _, members := range []int{3, 5} {
		t.Run(fmt.Sprint("members=", members), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(members)
				owners := env.inPreferenceOrder(nodes, "narrow", "k")
				env.setNValDuringPartition(nodes, owners[0], "narrow")
				owners[1].want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2&dw=2", "acknowledged", "Content-Type", "text/plain")
				time.Sleep(20 * time.Second) // until all requests and hints have been processed
				env.net.HealAll()
				env.await("all nodes to know the new n_val", func() bool {
					return !slices.ContainsFunc(nodes, func(m *testNode) bool { return m.bucketProp("narrow", "n_val") != 1.0 })
				})
				env.awaitInSync(nodes)
				for _, m := range nodes {
					if resp := m.want(http.StatusOK, "GET", "/buckets/narrow/keys/k?r=all", ""); resp.body != "acknowledged" {
						t.Errorf("%s: %v", m.cfg.Name, resp)
					}
					empty, err := m.propSync.IsEmptyLocally(ring.DefaultType, "narrow")
					if want := m != owners[0]; empty != want || err != nil {
						t.Errorf("%s has nothing of the bucket: %v, %v; want %v", m.cfg.Name, empty, err, want)
					}
				}
			})
		})
	}
}

// A node finds its misplaced records again after a restart, and keeps them until their owner is
// back.
//
//test:heavy
func TestMisplacedRecordsSurviveRestart(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.inPreferenceOrder(env.startCluster(3), "narrow", "k")
		nodes[0].stop()
		nodes[1].want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2", "kept", "Content-Type", "text/plain")
		change, err := props.ParseChange(ring.DefaultType, "narrow", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		if err := nodes[1].propSync.Apply(context.Background(), change); err != nil {
			t.Fatal(err)
		}
		for i := 1; i < 3; i++ {
			nodes[i].stop()
			env.restart(nodes, i)
		}
		env.await("the misplaced records to be found", func() bool {
			return nodes[1].Repair().Strays.Records == 1 && nodes[2].Repair().Strays.Records == 1 && nodes[1].Repair().Strays.Waiting != ""
		})
		time.Sleep(time.Minute)
		if r := nodes[1].Repair(); r.Strays.Records != 1 || nodes[1].Whole() {
			t.Errorf("while the owner is down: %+v, in sync: %v", r, nodes[1].Whole())
		}
		env.restart(nodes, 0)
		env.awaitInSync(nodes)
		for _, m := range nodes {
			if resp := m.want(http.StatusOK, "GET", "/buckets/narrow/keys/k", ""); resp.body != "kept" {
				t.Errorf("%s: %v", m.cfg.Name, resp)
			}
		}
	})
}

// After a change of n_val, only a scan finds the misplaced records. The cluster must not be
// reported as healthy before that scan.
func TestClusterIsNotHealthyUntilMisplacedRecordsAreCounted(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		slow := func(c *Config) { c.Pace = throttle.Config{Floor: 1, Ceiling: 1} }
		nodes := env.inPreferenceOrder(env.startCluster(3, slow), "b", "k")
		nodes[0].setProps(http.StatusNoContent, "other", `{"n_val":1}`)
		env.awaitInSync(nodes)
		// Fill all partitions, so that the scan of each one has to wait for the throttle.
		for _, key := range numberedKeys("k", 200) {
			env.storeObject(ring.Key{Bucket: "full", Key: key}, newObject(1, 10, false), nodes...)
		}
		env.storeObject(ring.Key{Bucket: "b", Key: "k"}, newObject(1, 10, false), nodes[1:]...)
		for _, m := range nodes[1:] {
			must(t, m.repair.throttle.Wait(context.Background(), 256))
		}
		change, err := props.ParseChange(ring.DefaultType, "b", []byte(`{"props":{"n_val":1}}`))
		must(t, err)
		must(t, nodes[0].propSync.Apply(context.Background(), change))
		env.await("the owner to have the key", func() bool {
			v := nodes[1].monitor.Health(context.Background())
			lacks := env.countMissing(nodes[0], []string{"k"}) > 0
			if lacks && v.State == health.Healthy {
				t.Fatalf("the owner lacks the key, and %s", v.Text)
			}
			return !lacks
		})
	})
}
