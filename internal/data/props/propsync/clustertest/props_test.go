package clustertest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/nodetest"
)

func TestPropertiesReachAllNodes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		for _, m := range nodes {
			// The response was sent only after all live members had the change.
			if m.BucketProp("b", "allow_mult") != false {
				t.Errorf("%s does not have the property", m.Config.Name)
			}
		}
		nodes[2].Stop()
		nodes[1].SetProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].SetProps(http.StatusNoContent, "other", `{"w":1}`)
		nodes[2] = env.Start(nodes[2].Config)
		env.Await("the restarted node to fetch the changes that it missed", func() bool {
			return nodes[2].Ready() == nil && nodes[2].BucketProp("b", "r") == 1.0 && nodes[2].BucketProp("other", "w") == 1.0
		})
		for _, m := range nodes {
			if m.BucketProp("b", "allow_mult") != false || m.BucketProp("b", "r") != 1.0 {
				t.Errorf("%s: allow_mult %v, r %v", m.Config.Name, m.BucketProp("b", "allow_mult"), m.BucketProp("b", "r"))
			}
		}
	})
}

// Properties survive a crash through their log. A clean shutdown writes all of them to props.json,
// which is the only file that older versions read.
func TestPropertiesSurviveCrashAndShutdown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.SetProps(http.StatusNoContent, "a", `{"r":1}`)
		m.SetProps(http.StatusNoContent, "b", `{"w":1}`)
		crashed := filepath.Join(env.Dir, "crashed")
		nodetest.CopyDir(t, m.Config.DataDir, crashed)
		m.Stop()
		document, err := os.ReadFile(filepath.Join(m.Config.DataDir, props.SnapshotFile))
		if err != nil || !strings.Contains(string(document), `"bucket":"a"`) || !strings.Contains(string(document), `"bucket":"b"`) {
			t.Errorf("after a clean shutdown %s has %s, %v", props.SnapshotFile, document, err)
		}
		if log, err := os.ReadFile(filepath.Join(crashed, props.LogFile)); err != nil || len(log) == 0 {
			t.Errorf("the log has %q, %v: the test shows nothing", log, err)
		}
		for _, dir := range []string{m.Config.DataDir, crashed} {
			cfg := m.Config
			cfg.DataDir, cfg.Network = dir, env.Net.Host("10.0.0.1")
			again := env.Start(cfg)
			env.Await("the node to be ready", func() bool { return again.Ready() == nil })
			if again.BucketProp("a", "r") != 1.0 || again.BucketProp("b", "w") != 1.0 {
				t.Errorf("%s: r %v, w %v", dir, again.BucketProp("a", "r"), again.BucketProp("b", "w"))
			}
			again.Stop()
		}
	})
}

func TestNValChangesOnlyWhileTheBucketIsEmpty(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		nodes[1].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		// One object on one node blocks the change, whichever node receives the request.
		nodes[2].Put("k", "v")
		for _, m := range nodes {
			m.SetProps(http.StatusConflict, "b", `{"n_val":2}`)
			m.SetProps(http.StatusNoContent, "b", `{"n_val":1,"r":1}`)
		}
		nodes[0].Want(http.StatusConflict, "DELETE", "/buckets/b/props", "")
		// A tombstone also counts as an object.
		nodes[0].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/k", "")
		nodes[0].SetProps(http.StatusConflict, "b", `{"n_val":2}`)
		// A bucket whose name only shares a prefix is not affected.
		nodes[0].SetProps(http.StatusNoContent, "b2", `{"n_val":2}`)

		nodes[2].Stop()
		resp := nodes[0].SetProps(http.StatusServiceUnavailable, "empty", `{"n_val":2}`)
		if !strings.Contains(resp.Body, "n3") {
			t.Errorf("the error does not name the member that is down: %v", resp)
		}
		nodes[0].SetProps(http.StatusNoContent, "other", `{"n_val":3,"r":1}`)
	})
}

// Nodes exchange all n_vals in use before an anti-entropy session. An n_val that does not fit into
// that message would stop anti-entropy in the whole cluster.
func TestLargeNValDoesNotStopRepair(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		for _, n := range []string{"100000", "2147483647", "65"} {
			if resp := nodes[0].SetProps(http.StatusBadRequest, "wide", `{"n_val":`+n+`}`); !strings.Contains(resp.Body, `"n_val":"more_than_64"`) {
				t.Errorf("n_val %s: %v", n, resp)
			}
		}
		nodes[0].SetProps(http.StatusNoContent, "wide", `{"n_val":64}`)
		env.Await("anti-entropy to verify all partitions", func() bool {
			for _, m := range nodes {
				verified := m.Repair().Verified
				for _, v := range verified {
					if v.Never > 0 {
						return false
					}
				}
				if len(verified) != 2 {
					return false
				}
			}
			return true
		})
	})
}
