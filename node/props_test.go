package node

import (
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/data/props"
)

func TestPropertiesReachAllNodes(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		for _, m := range nodes {
			// The response was sent only after all live members had the change.
			if m.bucketProp("b", "allow_mult") != false {
				t.Errorf("%s does not have the property", m.cfg.Name)
			}
		}
		nodes[2].stop()
		nodes[1].setProps(http.StatusNoContent, "b", `{"r":1}`)
		nodes[0].setProps(http.StatusNoContent, "other", `{"w":1}`)
		nodes[2] = env.start(nodes[2].cfg)
		env.await("the restarted node to fetch the changes that it missed", func() bool {
			return nodes[2].Ready() == nil && nodes[2].bucketProp("b", "r") == 1.0 && nodes[2].bucketProp("other", "w") == 1.0
		})
		for _, m := range nodes {
			if m.bucketProp("b", "allow_mult") != false || m.bucketProp("b", "r") != 1.0 {
				t.Errorf("%s: allow_mult %v, r %v", m.cfg.Name, m.bucketProp("b", "allow_mult"), m.bucketProp("b", "r"))
			}
		}
	})
}

// Properties survive a crash through their log. A clean shutdown writes all of them to props.json,
// which is the only file that older versions read.
func TestPropertiesSurviveCrashAndShutdown(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startCluster(1)[0]
		m.setProps(http.StatusNoContent, "a", `{"r":1}`)
		m.setProps(http.StatusNoContent, "b", `{"w":1}`)
		crashed := filepath.Join(env.dir, "crashed")
		copyDir(t, m.cfg.DataDir, crashed)
		m.stop()
		document, err := os.ReadFile(filepath.Join(m.cfg.DataDir, props.SnapshotFile))
		if err != nil || !strings.Contains(string(document), `"bucket":"a"`) || !strings.Contains(string(document), `"bucket":"b"`) {
			t.Errorf("after a clean shutdown %s has %s, %v", props.SnapshotFile, document, err)
		}
		if log, err := os.ReadFile(filepath.Join(crashed, props.LogFile)); err != nil || len(log) == 0 {
			t.Errorf("the log has %q, %v: the test shows nothing", log, err)
		}
		for _, dir := range []string{m.cfg.DataDir, crashed} {
			cfg := m.cfg
			cfg.DataDir, cfg.Network = dir, env.net.Host("10.0.0.1")
			again := env.start(cfg)
			env.await("the node to be ready", func() bool { return again.Ready() == nil })
			if again.bucketProp("a", "r") != 1.0 || again.bucketProp("b", "w") != 1.0 {
				t.Errorf("%s: r %v, w %v", dir, again.bucketProp("a", "r"), again.bucketProp("b", "w"))
			}
			again.stop()
		}
	})
}

func TestNValChangesOnlyWhileTheBucketIsEmpty(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].setProps(http.StatusNoContent, "empty", `{"n_val":1}`)
		nodes[1].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		// One object on one node blocks the change, whichever node receives the request.
		nodes[2].put("k", "v")
		for _, m := range nodes {
			m.setProps(http.StatusConflict, "b", `{"n_val":2}`)
			m.setProps(http.StatusNoContent, "b", `{"n_val":1,"r":1}`)
		}
		nodes[0].want(http.StatusConflict, "DELETE", "/buckets/b/props", "")
		// A tombstone also counts as an object.
		nodes[0].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/k", "")
		nodes[0].setProps(http.StatusConflict, "b", `{"n_val":2}`)
		// A bucket whose name only shares a prefix is not affected.
		nodes[0].setProps(http.StatusNoContent, "b2", `{"n_val":2}`)

		nodes[2].stop()
		resp := nodes[0].setProps(http.StatusServiceUnavailable, "empty", `{"n_val":2}`)
		if !strings.Contains(resp.body, "n3") {
			t.Errorf("the error does not name the member that is down: %v", resp)
		}
		nodes[0].setProps(http.StatusNoContent, "empty", `{"r":1}`)
	})
}

// A change of properties that arrives while the first view is being built must appear in the next
// view.
func TestPropertiesChangeWhileFirstViewIsBuilt(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		change, err := props.ParseChange("", "b", []byte(`{"props":{"n_val":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		// Simulate a node that has read the properties but has no view yet.
		n.viewMu.Lock()
		first := n.view.Swap(nil)
		applied := make(chan error)
		go func() { applied <- n.propSync.Apply(t.Context(), change) }()
		for n.props.Set().Placement() == first.Placement {
			runtime.Gosched()
		}
		for range 10_000 { // Give the change enough time to overtake the view.
			runtime.Gosched()
		}
		n.view.Store(first)
		n.viewMu.Unlock()
		if err := <-applied; err != nil {
			t.Fatal(err)
		}
		if n.View().Placement != n.props.Set().Placement() {
			t.Error("the view lacks the change")
		}
	})
}

// prefixFunc is a fake store that only implements HasPrefix.
type prefixFunc func(prefix string) (bool, error)

func (f prefixFunc) HasPrefix(prefix string) (bool, error) { return f(prefix) }

// A new view may mark a member as down, so it must not wait while the store checks whether buckets
// are empty.
func TestViewUpdateDoesNotWaitForDisk(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		synctest.Wait()
		checks := 0
		n.propSync.Objects = prefixFunc(func(string) (bool, error) {
			checks++
			if !n.viewMu.TryLock() {
				t.Error("the store is asked with the lock that the next view needs")
				return false, nil
			}
			n.viewMu.Unlock()
			return false, nil
		})
		n.setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		if checks < 2 { // one check for the client's request, and one for the Merkle trees
			t.Errorf("the store was checked %d times, so the test proves nothing", checks)
		}
	})
}

func TestGossipDocumentsRejectInvalidData(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		d := ringDocument{n.Node}
		own, err := d.Encode()
		if err != nil || d.Merge(own) != nil {
			t.Errorf("a node's own document: %v, %v", err, d.Merge(own))
		}
		other := n.View().Ring.Document()
		other.N = 2
		data, err := other.Encode()
		if err != nil {
			t.Fatal(err)
		}
		for _, bad := range [][]byte{nil, []byte("?"), data} {
			if d.Merge(bad) == nil {
				t.Errorf("merged %q into the ring", bad)
			}
		}
		if n.props.Merge([]byte("?")) == nil {
			t.Error("merged nonsense into the properties")
		}
	})
}

// Nodes exchange all n_vals in use before an anti-entropy session. An n_val that does not fit into
// that message would stop anti-entropy in the whole cluster.
func TestLargeNValDoesNotStopRepair(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		for _, n := range []string{"100000", "2147483647", "65"} {
			if resp := nodes[0].setProps(http.StatusBadRequest, "wide", `{"n_val":`+n+`}`); !strings.Contains(resp.body, `"n_val":"more_than_64"`) {
				t.Errorf("n_val %s: %v", n, resp)
			}
		}
		nodes[0].setProps(http.StatusNoContent, "wide", `{"n_val":64}`)
		env.await("anti-entropy to verify all partitions", func() bool {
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
