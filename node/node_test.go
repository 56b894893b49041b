package node

import (
	"bytes"
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
)

func TestOneNode(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		n.want(http.StatusOK, "GET", "/readyz", "")
		n.put("k", "v")
		n.get("k", "v")
		if got := n.want(http.StatusOK, "GET", "/buckets/b/keys/k", "").header.Get("X-Cartwheel-Receipt"); !strings.Contains(got, "primaries=1") {
			t.Errorf("receipt of a read: %q", got)
		}
		if n.bucketProp("b", "n_val") != 3.0 || n.bucketProp("b", "allow_mult") != true {
			t.Errorf("default properties: %v, %v", n.bucketProp("b", "n_val"), n.bucketProp("b", "allow_mult"))
		}
		n.setProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		if n.bucketProp("b", "allow_mult") != false {
			t.Error("a property was not set")
		}
		n.want(http.StatusNoContent, "DELETE", "/buckets/b/keys/k", "")
		n.want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		if got := n.want(http.StatusOK, "GET", "/cluster", "").body; !strings.Contains(got, `"ready":true`) || !strings.Contains(got, `"n1"`) {
			t.Errorf("cluster: %s", got)
		}
		if s := n.Coordinator().Stats(); s.Puts == 0 || s.Gets == 0 {
			t.Errorf("requests were not counted: %+v", s)
		}
	})
}

func TestEveryNodeServesEveryWrite(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		for i, m := range nodes {
			m.put("of-"+m.cfg.Name, m.cfg.Name)
			for j := range nodes {
				nodes[(i+j)%3].get("of-"+m.cfg.Name, m.cfg.Name)
			}
		}
		got := nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain").header.Get("X-Cartwheel-Receipt")
		if !strings.Contains(got, "replicas=3") || !strings.Contains(got, "durable=3") {
			t.Errorf("receipt of a write to all: %q", got)
		}
	})
}

func TestNodeServesNoObjectsBeforeJoining(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.start(env.config("n1", 1, 3))
		time.Sleep(3 * time.Second)
		n.want(http.StatusOK, "GET", "/livez", "")
		n.want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		n.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		n.want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/k", "v", "Content-Type", "text/plain")
		n.setProps(http.StatusServiceUnavailable, "b", `{"allow_mult":false}`)
		n.setProps(http.StatusServiceUnavailable, "b", `{"n_val":1}`)
		if n.props.Set().Bucket("default", "b").Lossy() {
			t.Error("a rejected change took effect")
		}
	})
}

func TestLateNodeIsRefused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		cfg := env.config("n4", 4, 3)
		late := env.start(cfg)
		<-late.exited
		if !errors.Is(late.err, membership.ErrNotMember) {
			t.Errorf("a fourth node exited with %v", late.err)
		}
		late.err = nil
		nodes[0].put("k", "v")
		// The node has released all its resources, so a second start fails in the same way.
		again := env.start(cfg)
		<-again.exited
		if !errors.Is(again.err, membership.ErrNotMember) {
			t.Errorf("the second attempt exited with %v", again.err)
		}
		again.err = nil
	})
}

// A member whose disk is not mounted waits for an operator. With three metadata files copied from
// another member, it can rejoin on an empty disk.
func TestLostDirectory(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].put("k", "v")
		env.awaitReplicasEqual(nodes, []string{"k"})
		dir, uuid := nodes[2].cfg.DataDir, nodes[2].Node.self.UUID
		empty := env.loseVolume(nodes[2])
		// The waiting node exits when another directory appears at its path, as it does when a disk is mounted late.
		before := fileContents(t, dir+"-lost")
		must(t, errors.Join(os.Rename(dir, dir+"-hidden"), os.Rename(dir+"-lost", dir)))
		<-empty.exited
		if !maps.Equal(before, fileContents(t, dir)) {
			t.Error("the waiting node has changed the member's directory")
		}
		if empty.err == nil || !strings.Contains(empty.err.Error(), "was mounted, moved or deleted") {
			t.Errorf("the waiting node exited with %v", empty.err)
		}
		empty.err = nil
		must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+"-hidden", dir), empty.store.Close()))
		must(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
		for _, name := range []string{"ring.json", "store.json", "cartwheel.json"} {
			data, err := os.ReadFile(filepath.Join(nodes[0].cfg.DataDir, name))
			if err != nil {
				t.Fatal(err)
			}
			if name == "cartwheel.json" {
				data = bytes.ReplaceAll(data, []byte(nodes[0].Node.self.UUID), []byte(uuid))
			}
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		env.restart(nodes, 2)
		if !strings.Contains(env.logs.String(), "the store is missing or empty") {
			t.Error("the node did not detect its empty store")
		}
		env.await("all nodes to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, []string{"k"})
		nodes[2].get("k", "v")
	})
}

func TestRestartOfOneNode(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].put("before", "1")
		nodes[1].stop()
		env.await("the node to be marked as down", func() bool { return !allConnected([]*testNode{nodes[0], nodes[2]}) })
		nodes[0].put("meanwhile", "2")
		nodes[1] = env.start(nodes[1].cfg)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		nodes[1].get("before", "1")
		nodes[1].get("meanwhile", "2")
	})
}

func TestNodeComesBackAtAnotherAddress(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[0].put("k", "v")
		nodes[2].stop()
		cfg := env.config("n3", 33, 3)
		nodes[2] = env.start(cfg)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		nodes[2].get("k", "v")
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain")
	})
}

func TestAllNodesComeBack(t *testing.T) {
	for name, shift := range map[string]int{"same addresses": 0, "other addresses": 20} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				nodes[0].put("k", "v")
				nodes[0].setProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
				for _, m := range nodes {
					m.stop()
				}
				for i, m := range nodes {
					cfg := env.config(m.cfg.Name, i+1+shift, 3)
					if shift != 0 {
						cfg.Join = []string{"10.0.0.21:7000"} // One correct seed is enough.
					}
					nodes[i] = env.start(cfg)
				}
				env.await("the cluster to be back", func() bool { return allConnected(nodes) })
				for _, m := range nodes {
					m.get("k", "v")
					if m.bucketProp("b", "allow_mult") != false {
						t.Errorf("%s has lost a property", m.cfg.Name)
					}
				}
				nodes[1].want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain")
			})
		})
	}
}

func TestRingOverridesConfiguredN(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		n.setProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		n.stop()
		cfg := n.cfg
		cfg.N = 5 // only applies to a new cluster
		n = env.start(cfg)
		env.await("the node", func() bool { return n.Ready() == nil })
		if got := n.bucketProp("b", "n_val"); got != 3.0 {
			t.Errorf("default n_val %v, the ring has 3", got)
		}
		if n.bucketProp("b", "allow_mult") != false {
			t.Error("a property was lost")
		}
	})
}

func TestSecondProcessOnOneDirectory(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		env.startCluster(1)
		cfg := env.config("n1", 2, 1)
		if n, err := New(cfg); err == nil || !strings.Contains(err.Error(), "in use") {
			t.Errorf("a second process on a directory: %v", err)
			if err == nil {
				n.Close()
			}
		}
	})
}

func TestClonedDirectoryIsRefused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[2].stop()
		copyDir(t, nodes[2].cfg.DataDir, filepath.Join(env.dir, "clone"))
		nodes[2] = env.start(nodes[2].cfg)
		env.await("the cluster", func() bool { return allConnected(nodes) })
		cfg := env.config("n3", 4, 3)
		cfg.DataDir = filepath.Join(env.dir, "clone")
		clone := env.start(cfg)
		<-clone.exited
		if !errors.Is(clone.err, cluster.ErrDuplicate) {
			t.Errorf("the node with a cloned directory exited with %v", clone.err)
		}
		clone.err = nil
		nodes[2].put("k", "v")
		if !allConnected(nodes) {
			t.Error("the clone disrupted the cluster")
		}
	})
}
