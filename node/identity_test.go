package node_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

// No other member can restore the objects of a single node, and an unmounted disk looks like an
// emptied store. The node therefore starts only if the operator confirms the loss.
func TestEmptiedStoreIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		cfg := nodes[0].Config
		nodes[0].Stop()
		objects := filepath.Join(cfg.DataDir, "objects")
		if err := os.RemoveAll(objects); err != nil {
			t.Fatal(err)
		}
		cfg.Network = env.Net.Host("10.0.0.1")
		if _, err := node.New(cfg); !errors.Is(err, storage.ErrEmptied) || !strings.Contains(err.Error(), "--accept-empty-store") {
			t.Fatalf("start without objects: %v", err)
		}
		if _, err := os.Stat(objects); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the refused start made something at %s: %v", objects, err)
		}
		cfg.AcceptEmptyStore = true
		m := env.Start(cfg)
		env.Await("the node without objects", func() bool { return m.Ready() == nil && m.Whole() })
		m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		m.Stop()
		// Later starts do not need the flag.
		cfg.AcceptEmptyStore, cfg.Network = false, env.Net.Host("10.0.0.1")
		again := env.Start(cfg)
		env.Await("the node again", func() bool { return again.Ready() == nil && again.Whole() })
	})
}

// The stores of two members are swapped. If they started, each would serve partitions whose keys it
// never had.
func TestForeignStoreIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		a, b := nodes[0].Config.DataDir, nodes[1].Config.DataDir
		for _, m := range nodes {
			m.Stop()
		}
		for _, move := range [][2]string{{a + "/objects", a + "/x"}, {b + "/objects", a + "/objects"}, {a + "/x", b + "/objects"}} {
			if err := os.Rename(move[0], move[1]); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range nodes {
			if _, err := node.New(m.Config); !errors.Is(err, storage.ErrOwner) {
				t.Errorf("start with another node's objects: %v", err)
			}
		}
	})
}

// A node refuses a data directory that belongs to a member with another name. It only warns of
// other settings that differ from the ring.
func TestOtherNameIsRefused(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		cfg := nodes[0].Config
		nodes[0].Stop()
		renamed := cfg
		renamed.Name, renamed.Network = "zebra", env.Net.Host("10.0.0.1")
		m := env.Start(renamed)
		env.Await("the renamed node to exit", func() bool {
			select {
			case <-m.Exited:
				return true
			default:
				return false
			}
		})
		if m.Err == nil || !strings.Contains(m.Err.Error(), "belongs to member n1") || !strings.Contains(m.Err.Error(), "--name n1") {
			t.Errorf("another name: %v", m.Err)
		}
		m.Err = nil
		moved := cfg
		moved.Zone, moved.Weight, moved.Network = "z9", 7, env.Net.Host("10.0.0.1")
		m = env.Start(moved)
		env.Await("the node in another zone", func() bool { return m.Ready() == nil })
		for _, setting := range []string{"setting=zone given=z9", "setting=weight given=7"} {
			if !strings.Contains(env.Logs.String(), setting) {
				t.Errorf("the log does not say %q", setting)
			}
		}
		if strings.Contains(env.Logs.String(), "setting=n ") {
			t.Error("the log complains of a setting that was not given")
		}
	})
}
