package membership

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
)

// Older members refuse a node that has a member's name. The node must then exit with the advice that works for them.
func TestNameTakenInOlderCluster(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.startNode(4, 3, func(cfg *BootstrapConfig) {
			cfg.Self.Name = "n3"
			call := cfg.Call
			cfg.Call = func(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
				if kind == cluster.KindJoin {
					return mustMarshal(joinResponse{Refusal: "the name is taken"}), nil
				}
				return call(ctx, addr, kind, payload)
			}
		})
		time.Sleep(5 * time.Second)
		if _, err := w.outcome(n); !errors.Is(err, ErrNameTaken) || !strings.Contains(err.Error(), "--replace") {
			t.Errorf("the node ended with %v", err)
		}
	})
}

// Waiting nodes that expect each other must not bootstrap a second cluster when the members become unreachable.
func TestWaitingNodesDoNotBootstrap(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		var waiting []*testNode
		for i, name := range []string{"n2", "n3"} {
			waiting = append(waiting, w.startNode(4+i, 3, func(cfg *BootstrapConfig) {
				cfg.Self.Name, cfg.Expect, cfg.Seeds = name, 2, []string{nodeIdentity(1).Peer, nodeIdentity(4).Peer, nodeIdentity(5).Peer}
			}))
		}
		time.Sleep(5 * time.Second)
		w.crash(w.node(1))
		time.Sleep(30 * time.Second)
		for _, n := range waiting {
			if doc, err := w.outcome(n); err != nil || len(doc.Members) > 0 {
				t.Errorf("a waiting node ended with %v, or has the ring %+v", err, doc)
			}
		}
	})
}
