package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// setNValDuringPartition sets the n_val of an empty bucket to 1 on one node. That node is
// partitioned after all members have confirmed that the bucket is empty, but before they learn of
// the change.
func setNValDuringPartition(env *nodetest.Env, nodes []*nodetest.Node, at *nodetest.Node, bucket string) {
	env.T.Helper()
	change, err := props.ParseChange(ring.DefaultType, bucket, []byte(`{"props":{"n_val":1}}`))
	if err != nil {
		env.T.Fatal(err)
	}
	if empty, err := at.PropSync.BucketEmpty(context.Background(), ring.DefaultType, bucket); err != nil || !empty {
		env.T.Fatalf("the bucket is empty: %v, %v", empty, err)
	}
	var others []string
	for _, m := range nodes {
		if m != at {
			others = append(others, m.Host())
		}
	}
	env.Net.Partition([]string{at.Host()}, others)
	if err := at.PropSync.Apply(context.Background(), change); !errors.Is(err, props.ErrUnconfirmed) {
		env.T.Fatalf("got %v, want a change that is saved but unconfirmed", err)
	}
}

// Even strict quorums do not overlap while nodes disagree about n_val. They do once every node shows the new n_val.
func TestReadMissesAWriteUnderAnOldNVal(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path = "/v1/buckets/narrow/keys/k?consistency=quorum"
		nodes := env.InPreferenceOrder(env.StartCluster(3), "narrow", "k")
		env.AwaitInSync(nodes)

		setNValDuringPartition(env, nodes, nodes[0], "narrow")
		nodes[1].Want(http.StatusNoContent, "PUT", path, "early")
		nodes[0].Want(http.StatusNotFound, "GET", path, "")

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.AwaitMetadata(nodes)
		env.AwaitInSync(nodes)
		nodes[1].Want(http.StatusNoContent, "PUT", path, "late")
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", path, ""), "late")
	})
}

// A write that was acknowledged under the old n_val reaches the owner under the new n_val, whether
// or not the old owners still own the partition for other buckets. This needs no scrub, and leaves
// no misplaced record.
func TestWritesUnderAnOldNValReachTheOwner(t *testing.T) {
	longtest.Heavy(t)
	for _, members := range []int{3, 5} {
		t.Run(fmt.Sprint("members=", members), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(members)
				owners := env.InPreferenceOrder(nodes, "narrow", "k")
				setNValDuringPartition(env, nodes, owners[0], "narrow")
				owners[1].Want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2&dw=2", "acknowledged", "Content-Type", "text/plain")
				time.Sleep(20 * time.Second) // until all requests and hints have been processed
				env.Net.HealAll()
				env.Await("all nodes to know the new n_val", func() bool {
					return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return m.BucketProp("narrow", "n_val") != 1.0 })
				})
				env.AwaitInSync(nodes)
				for _, m := range nodes {
					if resp := m.Want(http.StatusOK, "GET", "/buckets/narrow/keys/k?r=all", ""); resp.Body != "acknowledged" {
						t.Errorf("%s: %v", m.Config.Name, resp)
					}
					empty, err := m.PropSync.IsEmptyLocally(ring.DefaultType, "narrow")
					if want := m != owners[0]; empty != want || err != nil {
						t.Errorf("%s has nothing of the bucket: %v, %v; want %v", m.Config.Name, empty, err, want)
					}
				}
			})
		})
	}
}

// A node finds its misplaced records again after a restart, and keeps them until their owner is
// back.
func TestMisplacedRecordsSurviveRestart(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(3), "narrow", "k")
		nodes[0].Stop()
		nodes[1].Want(http.StatusNoContent, "PUT", "/buckets/narrow/keys/k?w=2&pw=2", "kept", "Content-Type", "text/plain")
		change, err := props.ParseChange(ring.DefaultType, "narrow", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		if err := nodes[1].PropSync.Apply(context.Background(), change); err != nil {
			t.Fatal(err)
		}
		for i := 1; i < 3; i++ {
			nodes[i].Stop()
			env.Restart(nodes, i)
		}
		env.Await("the misplaced records to be found", func() bool {
			return nodes[1].Repair().Strays.Records == 1 && nodes[2].Repair().Strays.Records == 1 && nodes[1].Repair().Strays.Waiting != ""
		})
		time.Sleep(time.Minute)
		if r := nodes[1].Repair(); r.Strays.Records != 1 || nodes[1].Whole() {
			t.Errorf("while the owner is down: %+v, in sync: %v", r, nodes[1].Whole())
		}
		env.Restart(nodes, 0)
		env.AwaitInSync(nodes)
		for _, m := range nodes {
			if resp := m.Want(http.StatusOK, "GET", "/buckets/narrow/keys/k", ""); resp.Body != "kept" {
				t.Errorf("%s: %v", m.Config.Name, resp)
			}
		}
	})
}

// After a change of n_val, only a scan finds the misplaced records. The cluster must not be
// reported as healthy before that scan.
func TestClusterIsNotHealthyUntilMisplacedRecordsAreCounted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		slow := func(c *node.Config) { c.Pace = throttle.Config{Floor: 1, Ceiling: 1} }
		nodes := env.InPreferenceOrder(env.StartCluster(3, slow), "b", "k")
		nodes[0].SetProps(http.StatusNoContent, "other", `{"n_val":1}`)
		env.AwaitInSync(nodes)
		// Fill all partitions, so that the scan of each one has to wait for the throttle.
		for _, key := range nodetest.NumberedKeys("k", 200) {
			env.StoreObject(ring.Key{Bucket: "full", Key: key}, nodetest.NewObject(1, 10, false), nodes...)
		}
		env.StoreObject(ring.Key{Bucket: "b", Key: "k"}, nodetest.NewObject(1, 10, false), nodes[1:]...)
		for _, m := range nodes[1:] {
			nodetest.Must(t, m.Throttle.Wait(context.Background(), 256))
		}
		change, err := props.ParseChange(ring.DefaultType, "b", []byte(`{"props":{"n_val":1}}`))
		nodetest.Must(t, err)
		nodetest.Must(t, nodes[0].PropSync.Apply(context.Background(), change))
		env.Await("the owner to have the key", func() bool {
			v := nodes[1].Monitor.Health(context.Background())
			lacks := env.CountMissing(nodes[0], []string{"k"}) > 0
			if lacks && v.State == health.Healthy {
				t.Fatalf("the owner lacks the key, and %s", v.Text)
			}
			return !lacks
		})
	})
}
