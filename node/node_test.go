package node_test

import (
	"bytes"
	"errors"
	"hash/crc32"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestOneNode(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		n.Want(http.StatusOK, "GET", "/readyz", "")
		n.Put("k", "v")
		n.Get("k", "v")
		if got := n.Want(http.StatusOK, "GET", "/buckets/b/keys/k", "").Header.Get("X-Cartwheel-Receipt"); !strings.Contains(got, "primaries=1") {
			t.Errorf("receipt of a read: %q", got)
		}
		if n.BucketProp("b", "n_val") != 3.0 || n.BucketProp("b", "allow_mult") != true {
			t.Errorf("default properties: %v, %v", n.BucketProp("b", "n_val"), n.BucketProp("b", "allow_mult"))
		}
		n.SetProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		if n.BucketProp("b", "allow_mult") != false {
			t.Error("a property was not set")
		}
		n.Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/k", "")
		n.Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		if got := n.Want(http.StatusOK, "GET", "/cluster", "").Body; !strings.Contains(got, `"ready":true`) || !strings.Contains(got, `"n1"`) {
			t.Errorf("cluster: %s", got)
		}
		if s := n.Coordinator().Stats(); s.Puts == 0 || s.Gets == 0 {
			t.Errorf("requests were not counted: %+v", s)
		}
	})
}

func TestEveryNodeServesEveryWrite(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		for i, m := range nodes {
			m.Put("of-"+m.Config.Name, m.Config.Name)
			for j := range nodes {
				nodes[(i+j)%3].Get("of-"+m.Config.Name, m.Config.Name)
			}
		}
		got := nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain").Header.Get("X-Cartwheel-Receipt")
		if !strings.Contains(got, "replicas=3") || !strings.Contains(got, "durable=3") {
			t.Errorf("receipt of a write to all: %q", got)
		}
	})
}

func TestNodeServesNoObjectsBeforeJoining(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.Start(env.Config("n1", 1, 3))
		time.Sleep(3 * time.Second)
		n.Want(http.StatusOK, "GET", "/livez", "")
		n.Want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		n.Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		n.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/k", "v", "Content-Type", "text/plain")
		n.SetProps(http.StatusServiceUnavailable, "b", `{"allow_mult":false}`)
		n.SetProps(http.StatusServiceUnavailable, "b", `{"n_val":1}`)
		if n.Props.Set().Bucket("default", "b").Lossy() {
			t.Error("a rejected change took effect")
		}
	})
}

func TestLateNodeIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		cfg := env.Config("n4", 4, 3)
		late := env.Start(cfg)
		<-late.Exited
		if !errors.Is(late.Err, membership.ErrNotMember) {
			t.Errorf("a fourth node exited with %v", late.Err)
		}
		late.Err = nil
		nodes[0].Put("k", "v")
		// The node has released all its resources, so a second start fails in the same way.
		again := env.Start(cfg)
		<-again.Exited
		if !errors.Is(again.Err, membership.ErrNotMember) {
			t.Errorf("the second attempt exited with %v", again.Err)
		}
		again.Err = nil
	})
}

// A member whose disk is not mounted waits for an operator. With three metadata files copied from
// another member, it can rejoin on an empty disk.
func TestLostDirectory(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.RealDisk)
		nodes[0].Put("k", "v")
		env.AwaitReplicasEqual(nodes, []string{"k"})
		dir, uuid := nodes[2].Config.DataDir, nodes[2].Self().UUID
		empty := env.LoseVolume(nodes[2])
		// The waiting node exits when another directory appears at its path, as it does when a disk is mounted late.
		before := fileContents(t, dir+"-lost")
		nodetest.Must(t, errors.Join(os.Rename(dir, dir+"-hidden"), os.Rename(dir+"-lost", dir)))
		<-empty.Exited
		if !maps.Equal(before, fileContents(t, dir)) {
			t.Error("the waiting node has changed the member's directory")
		}
		if empty.Err == nil || !strings.Contains(empty.Err.Error(), "was mounted, moved or deleted") {
			t.Errorf("the waiting node exited with %v", empty.Err)
		}
		empty.Err = nil
		nodetest.Must(t, errors.Join(os.RemoveAll(dir), os.Rename(dir+"-hidden", dir), empty.Store.Close()))
		nodetest.Must(t, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)))
		for _, name := range []string{"ring.json", "store.json", "cartwheel.json"} {
			data, err := os.ReadFile(filepath.Join(nodes[0].Config.DataDir, name))
			if err != nil {
				t.Fatal(err)
			}
			if name == "cartwheel.json" {
				data = bytes.ReplaceAll(data, []byte(nodes[0].Self().UUID), []byte(uuid))
			}
			if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		env.Restart(nodes, 2)
		if !strings.Contains(env.Logs.String(), "the store is missing or empty") {
			t.Error("the node did not detect its empty store")
		}
		env.Await("all nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, []string{"k"})
		nodes[2].Get("k", "v")
	})
}

func TestRestartOfOneNode(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Put("before", "1")
		nodes[1].Stop()
		env.Await("the node to be marked as down", func() bool { return !nodetest.AllConnected([]*nodetest.Node{nodes[0], nodes[2]}) })
		nodes[0].Put("meanwhile", "2")
		nodes[1] = env.Start(nodes[1].Config)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		nodes[1].Get("before", "1")
		nodes[1].Get("meanwhile", "2")
	})
}

func TestNodeComesBackAtAnotherAddress(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Put("k", "v")
		nodes[2].Stop()
		cfg := env.Config("n3", 33, 3)
		nodes[2] = env.Start(cfg)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		nodes[2].Get("k", "v")
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain")
	})
}

func TestAllNodesComeBack(t *testing.T) {
	for name, shift := range map[string]int{"same addresses": 0, "other addresses": 20} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				nodes[0].Put("k", "v")
				nodes[0].SetProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
				for _, m := range nodes {
					m.Stop()
				}
				for i, m := range nodes {
					cfg := env.Config(m.Config.Name, i+1+shift, 3)
					if shift != 0 {
						cfg.Join = []string{"10.0.0.21:7000"} // One correct seed is enough.
					}
					nodes[i] = env.Start(cfg)
				}
				env.Await("the cluster to be back", func() bool { return nodetest.AllConnected(nodes) })
				for _, m := range nodes {
					m.Get("k", "v")
					if m.BucketProp("b", "allow_mult") != false {
						t.Errorf("%s has lost a property", m.Config.Name)
					}
				}
				nodes[1].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/all?w=all", "v", "Content-Type", "text/plain")
			})
		})
	}
}

func TestRingOverridesConfiguredN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		n.SetProps(http.StatusNoContent, "b", `{"allow_mult":false}`)
		n.Stop()
		cfg := n.Config
		cfg.N = 5 // only applies to a new cluster
		n = env.Start(cfg)
		env.Await("the node", func() bool { return n.Ready() == nil })
		if got := n.BucketProp("b", "n_val"); got != 3.0 {
			t.Errorf("default n_val %v, the ring has 3", got)
		}
		if n.BucketProp("b", "allow_mult") != false {
			t.Error("a property was lost")
		}
	})
}

func TestSecondProcessOnOneDirectory(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		env.StartCluster(1)
		cfg := env.Config("n1", 2, 1)
		if n, err := node.New(cfg); err == nil || !strings.Contains(err.Error(), "in use") {
			t.Errorf("a second process on a directory: %v", err)
			if err == nil {
				n.Close()
			}
		}
	})
}

func TestClonedDirectoryIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[2].Stop()
		nodetest.CopyDir(t, nodes[2].Config.DataDir, filepath.Join(env.Dir, "clone"))
		nodes[2] = env.Start(nodes[2].Config)
		env.Await("the cluster", func() bool { return nodetest.AllConnected(nodes) })
		cfg := env.Config("n3", 4, 3)
		cfg.DataDir = filepath.Join(env.Dir, "clone")
		clone := env.Start(cfg)
		<-clone.Exited
		if !errors.Is(clone.Err, cluster.ErrDuplicate) {
			t.Errorf("the node with a cloned directory exited with %v", clone.Err)
		}
		clone.Err = nil
		nodes[2].Put("k", "v")
		if !nodetest.AllConnected(nodes) {
			t.Error("the clone disrupted the cluster")
		}
	})
}

// fileContents returns a checksum of each file below dir.
func fileContents(t *testing.T, dir string) map[string]uint32 {
	sums := map[string]uint32{}
	nodetest.Must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(os.DirFS(dir), path)
		sums[path] = crc32.ChecksumIEEE(data)
		return err
	}))
	return sums
}
