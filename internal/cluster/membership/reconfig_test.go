package membership

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func runWithCluster(t *testing.T, test func(t *testing.T, w *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		w := startThreeMembers(t, 1)
		defer w.close()
		test(t, w)
	})
}

// Nodes that are started together join in one change.
func TestJoinTogether(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		for i := 4; i <= 6; i++ {
			w.startNode(i, 3)
			time.Sleep(300 * time.Millisecond)
		}
		if doc := w.waitForMembers(6, time.Minute); doc.Version != 5 {
			t.Errorf("three joined with version %d, want 5: one change", doc.Version)
		}
	})
}

func TestLeave(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.startNode(4, 3)
		w.waitForMembers(4, time.Minute)
		// The leader receives the command to remove itself.
		gone := w.node(1)
		if err := gone.reconfigurer.Change(t.Context(), ring.Change{Leave: []string{gone.uuid}}); err != nil {
			t.Fatal(err)
		}
		if err := w.node(2).reconfigurer.Change(t.Context(), ring.Change{Leave: []string{nodeIdentity(3).UUID}}); !errors.Is(err, ErrChangeInProgress) {
			t.Errorf("a second change: %v", err)
		}
		w.waitForMembers(3, time.Minute)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(gone); !errors.Is(err, ErrRemoved) {
			t.Errorf("the node that left exited with %v", err)
		}
		// Its data directory cannot be used again.
		w.crash(gone)
		w.startNode(1, 3)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(gone); !errors.Is(err, ErrRemoved) {
			t.Errorf("the node that left and restarted exited with %v", err)
		}
	})
}

func TestCancel(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.maxStepTime = 20 * time.Second
		c := w.node(2).reconfigurer
		if err := c.Cancel(t.Context()); !errors.Is(err, ErrNotCancellable) {
			t.Errorf("without a change: %v", err)
		}
		place := map[string]ring.Place{w.node(3).uuid: {Weight: 2}}
		for err := errors.New("not yet"); err != nil; err = c.Change(t.Context(), ring.Change{Place: place}) {
			time.Sleep(time.Second)
		}
		for err := errors.New("not yet"); err != nil; err = c.Cancel(t.Context()) {
			if errors.Is(err, ErrNotCancellable) {
				t.Fatal(err)
			}
		}
		if doc := w.waitForMembers(3, time.Minute); doc.Version != 3 || doc.Members[2].Weight != 1 {
			t.Errorf("after the cancel: version %d, %+v", doc.Version, doc.Members)
		}
	})
}

// A node that crashes while it joins does not prevent the cancellation of the change.
func TestCancelWithoutTheJoiner(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.maxStepTime = 20 * time.Second
		joins := w.startNode(4, 3)
		for w.node(1).bootstrapper.chain.Document().Stage != ring.StageCopying {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(joins)
		if err := w.node(2).reconfigurer.Cancel(t.Context()); err != nil {
			// The members may be busy for 20 s. After 30 s they would remove the joiner by themselves.
			time.Sleep(11 * time.Second)
			err = w.node(2).reconfigurer.Cancel(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}
		w.waitForMembers(3, time.Minute)
	})
}

// A member that is down blocks all changes until it is force-removed. If it returns afterwards, it
// exits with ErrRemoved.
func TestForceRemove(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		lost := w.node(2)
		w.crash(lost)
		c := w.node(3).reconfigurer
		err := c.Change(t.Context(), ring.Change{Place: map[string]ring.Place{w.node(3).uuid: {Weight: 2}}})
		if err == nil || !strings.Contains(err.Error(), "member n2 does not respond") {
			t.Errorf("a change while a member is down: %v", err)
		}
		if err := c.Change(t.Context(), ring.Change{Dead: []string{lost.uuid}}); err != nil {
			t.Fatal(err)
		}
		w.startNode(2, 3)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(lost); !errors.Is(err, ErrRemoved) {
			t.Errorf("the force-removed node exited with %v", err)
		}
		w.waitForMembers(2, time.Minute)
	})
}

// A member that loses its disk also loses its UUID. A new node with the same name replaces it.
func TestReplace(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.crash(w.node(3))
		again := func(cfg *BootstrapConfig) { cfg.Self.Name = "n3" }
		fresh := w.startNode(4, 3, again)
		time.Sleep(5 * time.Second)
		if reason := fresh.bootstrapper.WaitReason(); reason != nameTakenAdvice("n3") {
			t.Errorf("without --replace, the node waits for: %s", reason)
		}
		w.crash(fresh)
		w.startNode(4, 3, again, func(cfg *BootstrapConfig) { cfg.Replace = "n3" })
		doc := w.waitForMembers(3, time.Minute)
		if m := doc.Members[2]; m.UUID != fresh.uuid || m.Name != "n3" || m.Tokens != nodeIdentity(3).UUID {
			t.Errorf("in its place there is %+v", m)
		}
	})
}

// A member is lost while data is being copied. Its replacement does not need an operator to
// force-remove the member first.
func TestReplaceDuringChange(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.maxStepTime = 20 * time.Second
		w.startNode(4, 3)
		for w.node(1).bootstrapper.chain.Document().Stage != ring.StageCopying {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(w.node(3))
		fresh := w.startNode(5, 3, func(cfg *BootstrapConfig) { cfg.Self.Name, cfg.Replace = "n3", "n3" })
		doc := w.waitForMembers(4, 5*time.Minute)
		if m := memberNamed(&doc, "n3"); m == nil || m.UUID != fresh.uuid || m.Tokens != nodeIdentity(3).UUID {
			t.Errorf("in its place there is %+v", m)
		}
	})
}

// Only one of two nodes with the same name joins. If that node is lost immediately, the name soon
// becomes free for the other node.
func TestJoinersWithSameName(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		named := func(cfg *BootstrapConfig) { cfg.Self.Name = "n4" }
		lost, second := w.startNode(4, 3, named), w.startNode(5, 3, named)
		for !w.node(1).bootstrapper.chain.Document().Invites() {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(lost)
		time.Sleep(time.Second)
		if reason := second.bootstrapper.WaitReason(); reason != nameTakenAdvice("n4") {
			t.Errorf("the second node waits for: %s", reason)
		}
		time.Sleep(joinerTimeout + replaceAfter)
		if doc := w.waitForMembers(4, time.Minute); memberNamed(&doc, "n4").UUID != second.uuid {
			t.Errorf("%+v", doc.Members)
		}
	})
}

func TestStagedNodeWaitsForOperator(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.startNode(4, 3, func(cfg *BootstrapConfig) { cfg.Staged = true })
		time.Sleep(20 * time.Second)
		if reason := n.bootstrapper.WaitReason(); !strings.Contains(reason, "operator") {
			t.Errorf("it waits: %s", reason)
		}
		c := w.node(2).reconfigurer
		waiting := c.Status().Joining
		if len(waiting) != 1 || waiting[0].UUID != n.uuid {
			t.Fatalf("waiting nodes: %+v", waiting)
		}
		if err := c.Change(t.Context(), ring.Change{Join: waiting}); err != nil {
			t.Fatal(err)
		}
		w.waitForMembers(4, time.Minute)
	})
}

func TestLeaderIgnoresAnOlderJoiner(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		c := w.node(2).reconfigurer
		before := c.cfg.Chain.Document().Version

		// A member of 0.14.0 records such a request without a check.
		for range 20 {
			c.mu.Lock()
			err := c.joiners.recordRequest(joiner{Node: nodeIdentity(4), Release: 1<<23 - 1}, time.Now())
			c.mu.Unlock()
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}

		if after := c.cfg.Chain.Document().Version; after != before {
			t.Errorf("the ring has changed from version %d to %d", before, after)
		}
	})
}

// The minority side of a network partition rejects a change, and the majority side can continue.
func TestMinorityCannotChangeRing(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.isolate(w.node(1).addr, 3, true)
		change := ring.Change{Dead: []string{w.node(2).uuid, w.node(3).uuid}}
		if err := w.node(1).reconfigurer.Change(t.Context(), change); err == nil || !strings.Contains(err.Error(), "majority of the 3 voting members") {
			t.Errorf("the smaller side: %v", err)
		}
		if err := w.node(2).reconfigurer.Change(t.Context(), ring.Change{Dead: []string{w.node(1).uuid}}); err != nil {
			t.Errorf("the larger side: %v", err)
		}
		time.Sleep(20 * time.Second)
		w.isolate(w.node(1).addr, 3, false)
		w.waitForMembers(2, time.Minute)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(w.node(1)); !errors.Is(err, ErrRemoved) {
			t.Errorf("the force-removed node exited with %v", err)
		}
	})
}

// The proposer crashes after each message of a decision in turn. The other members complete any
// possibly decided ring, and can make further changes.
func TestProposerCrashes(t *testing.T) {
	for at := 1; at <= 5; at++ {
		runWithCluster(t, func(t *testing.T, w *testCluster) {
			ctx, stop := context.WithCancel(t.Context())
			sent, proposer := 0, w.node(3)
			w.beforeBallot = func(from *testNode) {
				w.mu.Lock()
				defer w.mu.Unlock()
				if sent++; from == proposer && sent == at {
					for i := 1; i <= 3; i++ {
						w.cut[[2]string{from.addr, nodeIdentity(i).Peer}] = true
					}
					stop()
				}
			}
			err := proposer.reconfigurer.Change(ctx, ring.Change{Place: map[string]ring.Place{proposer.uuid: {Weight: 2}}})
			w.crash(proposer)
			w.isolate(proposer.addr, 3, false)
			time.Sleep(5 * time.Second)
			w.startNode(3, 3)
			doc := w.waitForMembers(3, time.Minute)
			if err == nil && doc.Version == 1 {
				t.Errorf("message %d: the change was decided, and is lost", at)
			}
			for range 2 { // The first change may still be resumed, and block this attempt.
				if err = w.node(2).reconfigurer.Change(t.Context(), ring.Change{Place: map[string]ring.Place{proposer.uuid: {Weight: 3}}}); err == nil {
					break
				}
				w.waitForMembers(3, time.Minute)
			}
			if doc = w.waitForMembers(3, time.Minute); err != nil || doc.Members[2].Weight != 3 {
				t.Errorf("message %d: then %v, %+v", at, err, doc.Members)
			}
		})
	}
}

// With a thousand members, a ring takes about 200 KiB. A poll must therefore share each encoded
// request among all recipients, and fetch a newer ring from only one member.
func TestPollSharesEncodedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doc := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 1}
		for i := range 1000 {
			uuid := fmt.Sprintf("u%04d", i)
			doc.Members = append(doc.Members, ring.Member{UUID: uuid, Name: uuid, Peer: uuid + ":1", Weight: 1, Status: ring.StatusMember})
		}
		next, err := doc.GiveUp("u0999")
		if err != nil {
			t.Fatal(err)
		}
		chain, err := NewChain(newStore())
		if err == nil {
			_, err = chain.Adopt(doc)
		}
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		payloads, newer := map[*byte]int{}, uint64(0)
		c, err := NewReconfigurer(ReconfigConfig{
			Self: "u0000", Chain: chain, Store: newStore(), RemovalRisk: noRisk, Alive: func(string) bool { return true }, OnRing: func(ring.Document) {},
			Progress: func(uint64, bool) Report { return Report{Version: chain.Document().Version, Drained: true} },
			Call: func(_ context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
				mu.Lock()
				defer mu.Unlock()
				payloads[&payload[0]] += len(payload)
				if kind == cluster.KindHello {
					return mustMarshal(hello{Document: encodeRing(next)}), nil
				}
				return mustMarshal(progressResponse{Report: Report{Version: newer}}), nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		c.pollMembers(t.Context(), true) // All members report an older ring.
		if len(payloads) != 2 {
			t.Errorf("the poll and the ring use %d distinct payloads", len(payloads))
		}
		clear(payloads)
		newer = 2
		c.pollMembers(t.Context(), true)
		if chain.Document().Version != 2 || len(payloads) != 2 {
			t.Errorf("the poll and one hello use %d distinct payloads, and result in version %d", len(payloads), chain.Document().Version)
		}
	})
}

// All nodes, including n1, have only n1 in --join. The replacement of n1 finds no other node there,
// and must not bootstrap an empty cluster.
func TestJoinerDoesNotBootstrap(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		for i, flag := range []func(*BootstrapConfig){
			func(cfg *BootstrapConfig) { cfg.Replace = "n1" },
			func(cfg *BootstrapConfig) { cfg.Staged = true },
		} {
			n := w.startNode(4+i, 3, flag, func(cfg *BootstrapConfig) { cfg.Seeds = []string{cfg.Self.Peer} })
			time.Sleep(10 * time.Second)
			if doc, reason := n.bootstrapper.chain.Document(), n.bootstrapper.WaitReason(); doc != nil || !strings.Contains(reason, "--join") {
				t.Errorf("%s has the ring %v, and waits: %s", n.uuid, doc, reason)
			}
		}
	})
}

// n3 leaves in the same change in which n4 joins. If n4 is lost, only an operator may decide that
// n3 still leaves.
func TestLeaveWaitsForLostJoiner(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.startNode(4, 3, func(cfg *BootstrapConfig) { cfg.Staged = true })
		time.Sleep(5 * time.Second)
		w.crash(n)
		c := w.node(1).reconfigurer
		if err := c.Change(t.Context(), ring.Change{Join: c.Status().Joining, Leave: []string{w.node(3).uuid}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * joinerTimeout)
		if waitReason := c.Status().WaitReason; !strings.Contains(waitReason, "n4 does not respond") {
			t.Fatalf("the ring has %d members, and waits for %q", len(c.cfg.Chain.Document().Members), waitReason)
		}
		if err := c.Cancel(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.waitForMembers(3, time.Minute)
	})
}

// The change continues with a node that takes the place of the lost joiner.
func TestLostJoinerIsSubstituted(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.startNode(4, 3, func(cfg *BootstrapConfig) { cfg.Staged = true })
		time.Sleep(5 * time.Second)
		w.crash(n)
		c := w.node(1).reconfigurer
		if err := c.Change(t.Context(), ring.Change{Join: c.Status().Joining, Leave: []string{w.node(3).uuid}}); err != nil {
			t.Fatal(err)
		}
		successor := w.startNode(5, 3, func(cfg *BootstrapConfig) { cfg.Replace, cfg.Staged = "n4", true })
		if doc := w.waitForMembers(3, 2*time.Minute); !isMember(&doc, successor.uuid) || isMember(&doc, w.node(3).uuid) {
			t.Errorf("the ring is %+v", doc)
		}
	})
}

// waitForRing waits until ok is true for the ring of node i.
func (w *testCluster) waitForRing(i int, ok func(*ring.Document) bool) {
	w.t.Helper()
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
		if doc := w.node(i).bootstrapper.chain.Document(); doc != nil && ok(doc) {
			return
		}
	}
	w.t.Fatalf("n%d has %+v", i, w.node(i).bootstrapper.chain.Document())
}

// All previous owners are lost during the switching stage. The joining member completes the change
// alone.
func TestOnlyTheJoinerSurvives(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		n := w.startNode(4, 3)
		w.waitForRing(4, func(d *ring.Document) bool { return d.Stage == ring.StageSwitching })
		var lost []string
		for i := 1; i <= 3; i++ {
			w.crash(w.node(i))
			lost = append(lost, w.node(i).uuid)
		}
		if err := n.reconfigurer.ForceRemoveWithoutMajority(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		w.waitForMembers(1, time.Minute)
	})
}
