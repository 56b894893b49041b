package node_test

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/base/fsync"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestClusterReportsAHangAndResumes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var isPaused atomic.Bool
		defer isPaused.Store(false)
		nodes := env.StartCluster(3, nodetest.TwoPartitions, func(c *node.Config) {
			c.Storage.Commit = func(commit func() error) error {
				for isPaused.Load() {
					time.Sleep(time.Second)
				}
				return commit()
			}
		})
		nodes[0].Want(204, "PUT", "/buckets/b/keys/before?w=all&dw=all", "v", "Content-Type", "text/plain")

		isPaused.Store(true)
		nodes[0].Want(503, "PUT", "/v1/buckets/b/keys/late", "v")
		time.Sleep(45 * time.Second)
		for _, m := range nodes {
			m.Want(200, "GET", "/readyz", "")
			m.Want(200, "GET", "/v1/buckets/b/keys/before", "")
			nodetest.WantContains(t, m.Want(503, "GET", "/readyz?quorum=true", ""), "the disk hangs")
			nodetest.WantContains(t, m.Want(200, "GET", "/v1/cluster", ""), "its disk hangs")
			wantSeries(m, "cartwheel_storage_hung", 1)
			wantSeries(m, "cartwheel_storage_fenced", 1)
		}
		wantMetadataChangesRefused(t, nodes[0])

		isPaused.Store(false)
		time.Sleep(5 * time.Second)
		for _, m := range nodes {
			m.Want(200, "GET", "/readyz?quorum=true", "")
			m.Want(200, "GET", "/v1/buckets/b/keys/late", "")
			m.Put("after", "v")
			m.Want(204, "PUT", "/v1/buckets/b/props", `{"props":{"r":1}}`)
			wantSeries(m, "cartwheel_storage_hung", 0)
			wantSeries(m, "cartwheel_storage_fenced", 0)
			if health := m.Want(200, "GET", "/v1/cluster", "").Body; strings.Contains(health, "read-only") {
				t.Errorf("the health is still %s", health)
			}
		}
	})
}

// wantMetadataChangesRefused sends the requests that write metadata files to a node whose disk hangs.
func wantMetadataChangesRefused(t *testing.T, m *nodetest.Node) {
	t.Helper()
	for _, r := range []struct{ method, path, body string }{
		{"PUT", "/v1/buckets/b/props", `{"props":{"r":1}}`},
		{"DELETE", "/v1/buckets/b/props", ""},
		{"PUT", "/v1/types/new/props", `{"props":{"datatype":"set"}}`},
		{"POST", "/v1/buckets/b/changes", ""},
		{"POST", "/types/counters/buckets/b/datatypes/k", `{"increment":1}`},
		{"POST", "/v1/cluster/change", `{"leave":["n3"],"force":true}`},
		{"POST", "/v1/cluster/change/pause", ""},
		{"POST", "/v1/cluster/data-loss/acknowledge", `{"ids":["3f2a9c01b7de"]}`},
	} {
		refusal := m.Want(503, r.method, r.path, r.body, "Content-Type", "application/json")
		nodetest.WantContains(t, refusal, "the disk hangs")
		nodetest.WantContains(t, refusal, "another node")
	}

	nodetest.WantContains(t, m.Want(200, "POST", "/v1/cluster/scrub", ""), "the disk hangs")
	if m.Props.Set().HasType("counters") {
		t.Error("the node has saved a built-in type")
	}
}

func TestShutdownStopsServingWhileAWorkerWaitsForTheDisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		thaw := make(chan struct{})
		defer close(thaw)
		stopObserving := fsync.Observe(func(f *os.File) error {
			if strings.Contains(f.Name(), antientropy.ScrubFile) {
				<-thaw
			}
			return nil
		})
		defer stopObserving()
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]

		m.Cancel()
		time.Sleep(time.Millisecond)
		if !strings.Contains(env.Logs.String(), "a shutdown was requested") {
			t.Error("the log does not confirm the request")
		}

		time.Sleep(20 * time.Second)
		if !strings.Contains(env.Logs.String(), "jobs=[scrub]") {
			t.Error("the log does not name the job that waits")
		}
		if resp, err := m.Request("GET", "/readyz", ""); err == nil {
			t.Errorf("the node still serves clients: %v", resp)
		}
	})
}
