package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// testCluster is a testNetwork whose nodes also run a Reconfigurer once they have a ring. The
// testNetwork's mutex guards its fields.
type testCluster struct {
	*testNetwork
	hashes       map[uint64]string            // the hash of each version that any node has saved
	versions     map[string]uint64            // each node's saved version, by UUID
	maxStepTime  time.Duration                // the longest time that a member needs to drain or to copy
	progress     map[string]simulatedProgress // by UUID
	beforeBallot func(from *testNode)
	disk         *plan.Disk // reported by every member
	isSplit      bool       // the cluster has two parts, so checkSavedRing is disabled
}

// simulatedProgress holds the times at which a member finishes draining and copying for a version.
type simulatedProgress struct {
	version         uint64
	drained, copied time.Time
}

func newTestCluster(t *testing.T, seed uint64) *testCluster {
	w := &testCluster{testNetwork: newTestNetwork(t, seed), hashes: map[uint64]string{}, versions: map[string]uint64{}, progress: map[string]simulatedProgress{}}
	w.afterBootstrap, w.accessCheck = w.runMember, w.checkAccess
	return w
}

// startNode starts node i. Nodes up to expect bootstrap the cluster, and later nodes join it.
func (w *testCluster) startNode(i, expect int, change ...func(*BootstrapConfig)) *testNode {
	self := nodeIdentity(i)
	w.mu.Lock()
	n := w.nodes[self.Peer]
	if n == nil {
		n = &testNode{uuid: self.UUID, addr: self.Peer, store: newStore()}
		n.store.onSave = func(name string) { w.checkSavedRing(n, name) }
		w.nodes[self.Peer] = n
	}
	n.incarnation = w.rng.Uint64()
	w.mu.Unlock()
	cfg := w.config(n, i, 3)
	if cfg.Expect = expect; i > expect {
		cfg.Expect = 1
	}
	for _, c := range change {
		c(&cfg)
	}
	return w.run(n, cfg)
}

// checkSavedRing checks each ring that a node saves. All rings must form one chain, and the members
// must be at most one version apart.
func (w *testCluster) checkSavedRing(n *testNode, name string) {
	if name != RingFile {
		return
	}
	doc, err := ring.DecodeDocument(n.store.docs[name])
	if err != nil {
		w.t.Error(err)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isSplit {
		return
	}
	if h := w.hashes[doc.Version]; h != "" && h != doc.Hash() {
		w.t.Errorf("there are two rings of version %d", doc.Version)
	}
	w.hashes[doc.Version], w.versions[n.uuid] = doc.Hash(), doc.Version
	for _, m := range doc.Members {
		if v := w.versions[m.UUID]; !m.Dead && v > 0 && v+1 < doc.Version {
			w.t.Errorf("%s takes version %d, and %s has %d", n.uuid, doc.Version, m.UUID, v)
		}
	}
}

// runMember runs the Reconfigurer of a node that has a ring.
func (w *testCluster) runMember(ctx context.Context, n *testNode, chain *Chain) error {
	c, err := NewReconfigurer(ReconfigConfig{
		Self: n.uuid, Chain: chain, Store: n.store, RemovalRisk: noRisk, OnRing: func(ring.Document) {},
		Call: func(ctx context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if kind == cluster.KindBallot && w.beforeBallot != nil {
				// The hook may cancel the command, in which case the ballot must not be sent.
				if w.beforeBallot(n); ctx.Err() != nil {
					return nil, ctx.Err()
				}
			}
			return w.call(ctx, n, w.addrOf(uuid), kind, payload)
		},
		Alive: func(uuid string) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, o := range w.nodes {
				if o.uuid == uuid {
					return o.bootstrapper != nil && !w.cut[[2]string{n.addr, o.addr}] && !w.cut[[2]string{o.addr, n.addr}]
				}
			}
			return false
		},
		Progress: func(version uint64, all bool) Report {
			return w.reportProgress(n.uuid, chain.Document().Version, version, all)
		},
	})
	if err != nil {
		return err
	}
	w.mu.Lock()
	n.reconfigurer = c
	w.mu.Unlock()
	return c.Run(ctx)
}

func (w *testCluster) addrOf(uuid string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for addr, n := range w.nodes {
		if n.uuid == uuid {
			return addr
		}
	}
	return ""
}

// reportProgress returns the report of a member, which takes a random time to drain and to copy.
func (w *testCluster) reportProgress(uuid string, have, version uint64, all bool) Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, now := w.progress[uuid], time.Now()
	if have < s.version {
		return Report{Version: s.version} // A newer ring has arrived in the meantime.
	}
	if s.version != have {
		s = simulatedProgress{version: have, drained: now.Add(w.randomStepTime())}
	}
	r := Report{Version: have, Drained: !now.Before(s.drained), WaitReason: "it is busy"}
	if all && have == version && s.copied.IsZero() {
		if !r.Drained {
			w.t.Errorf("%s is told that all have drained version %d", uuid, version)
		}
		s.copied = now.Add(w.randomStepTime())
	}
	w.progress[uuid] = s
	r.Copied = all && !now.Before(s.copied)
	r.Clean, r.Disk = r.Copied, w.disk
	return r
}

func (w *testCluster) randomStepTime() time.Duration {
	return time.Duration(w.rng.Int64N(int64(w.maxStepTime) + 1))
}

// checkAccess admits only members of the same part of the cluster, except for join requests.
func (w *testCluster) checkAccess(from *testNode, by *Chain, kind cluster.Kind) error {
	w.mu.Lock()
	f := from.bootstrapper
	w.mu.Unlock()
	if kind != cluster.KindJoin && (f == nil || f.chain.Document() == nil || isSplit(*by.Document(), *f.chain.Document())) {
		return errors.New("not in the same part of the cluster")
	}
	if doc := by.Document(); kind != cluster.KindJoin && (!isMember(doc, from.uuid) || IsRemoved(doc, from.uuid)) {
		return errors.New("no member")
	}
	return nil
}

// waitForMembers waits until all running nodes have the same ring with the given number of members,
// and no change is in progress.
func (w *testCluster) waitForMembers(members int, within time.Duration) ring.Document {
	w.t.Helper()
	reason := ""
	for until := time.Now().Add(within); time.Now().Before(until); time.Sleep(time.Second) {
		var doc ring.Document
		if doc, reason = w.commonRing(members); reason == "" {
			return doc
		}
	}
	w.t.Fatalf("after %v: %s", within, reason)
	return ring.Document{}
}

// commonRing returns the ring that all running nodes have, or the reason why they have not
// converged on a final ring with that many members.
func (w *testCluster) commonRing(members int) (doc ring.Document, reason string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		if n.bootstrapper == nil || n.err != nil {
			continue
		}
		if n.reconfigurer == nil {
			return doc, fmt.Sprintf("%s waits: %s", n.uuid, n.bootstrapper.WaitReason())
		}
		own := n.bootstrapper.chain.Document()
		_, open := own.Advance()
		switch {
		case open || own.Invites():
			return doc, fmt.Sprintf("%s has an open change, version %d, and waits: %s", n.uuid, own.Version, n.reconfigurer.Status().WaitReason)
		case doc.Version != 0 && doc.Hash() != own.Hash():
			return doc, fmt.Sprintf("versions %d and %d", doc.Version, own.Version)
		}
		doc = *own
	}
	if len(doc.Members) != members {
		return doc, fmt.Sprintf("%d members, want %d", len(doc.Members), members)
	}
	return doc, ""
}

// startThreeMembers returns a bootstrapped cluster of three members.
func startThreeMembers(t *testing.T, seed uint64) *testCluster {
	w := newTestCluster(t, seed)
	w.maxStepTime = time.Duration(rand.New(rand.NewPCG(seed, 3)).Int64N(int64(3 * time.Second)))
	for i := 1; i <= 3; i++ {
		w.startNode(i, 3)
	}
	w.waitForMembers(3, 10*time.Second)
	return w
}

func (w *testCluster) node(i int) *testNode { return w.nodes[nodeIdentity(i).Peer] }
