package node

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/storage"
)

// No other member can restore the objects of a single node, and an unmounted disk looks like an
// emptied store. The node therefore starts only if the operator confirms the loss.
func TestEmptiedStoreIsRefused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		cfg := nodes[0].cfg
		nodes[0].stop()
		env.started = nil
		objects := filepath.Join(cfg.DataDir, "objects")
		if err := os.RemoveAll(objects); err != nil {
			t.Fatal(err)
		}
		cfg.Network = env.net.Host("10.0.0.1")
		if _, err := New(cfg); !errors.Is(err, storage.ErrEmptied) || !strings.Contains(err.Error(), "--accept-empty-store") {
			t.Fatalf("start without objects: %v", err)
		}
		if _, err := os.Stat(objects); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the refused start made something at %s: %v", objects, err)
		}
		cfg.AcceptEmptyStore = true
		m := env.start(cfg)
		env.await("the node without objects", func() bool { return m.Ready() == nil && m.Whole() })
		m.want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		m.stop()
		env.started = nil
		// Later starts do not need the flag.
		cfg.AcceptEmptyStore, cfg.Network = false, env.net.Host("10.0.0.1")
		again := env.start(cfg)
		env.await("the node again", func() bool { return again.Ready() == nil && again.Whole() })
	})
}

// The stores of two members are swapped. If they started, each would serve partitions whose keys it
// never had.
func TestForeignStoreIsRefused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2)
		a, b := nodes[0].cfg.DataDir, nodes[1].cfg.DataDir
		for _, m := range nodes {
			m.stop()
		}
		env.started = nil
		for _, move := range [][2]string{{a + "/objects", a + "/x"}, {b + "/objects", a + "/objects"}, {a + "/x", b + "/objects"}} {
			if err := os.Rename(move[0], move[1]); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range nodes {
			if _, err := New(m.cfg); !errors.Is(err, storage.ErrOwner) {
				t.Errorf("start with another node's objects: %v", err)
			}
		}
	})
}

// A node refuses a data directory that belongs to a member with another name. It only warns of
// other settings that differ from the ring.
func TestOtherNameIsRefused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		cfg := nodes[0].cfg
		nodes[0].stop()
		env.started = nil
		renamed := cfg
		renamed.Name, renamed.Network = "zebra", env.net.Host("10.0.0.1")
		m := env.start(renamed)
		env.await("the renamed node to exit", func() bool {
			select {
			case <-m.exited:
				return true
			default:
				return false
			}
		})
		if m.err == nil || !strings.Contains(m.err.Error(), "belongs to member n1") || !strings.Contains(m.err.Error(), "--name n1") {
			t.Errorf("another name: %v", m.err)
		}
		env.started, m.err = nil, nil
		moved := cfg
		moved.Zone, moved.Weight, moved.Network = "z9", 7, env.net.Host("10.0.0.1")
		m = env.start(moved)
		env.await("the node in another zone", func() bool { return m.Ready() == nil })
		for _, setting := range []string{"setting=zone given=z9", "setting=weight given=7"} {
			if !strings.Contains(env.logs.String(), setting) {
				t.Errorf("the log does not say %q", setting)
			}
		}
		if strings.Contains(env.logs.String(), "setting=n ") {
			t.Error("the log complains of a setting that was not given")
		}
	})
}
