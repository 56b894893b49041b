package membership

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// growToFive grows the cluster to five members, and returns the UUIDs of the last three, which the
// test will lose.
func growToFive(t *testing.T, w *testCluster) (lost []string) {
	t.Helper()
	w.startNode(4, 3)
	w.startNode(5, 3)
	w.waitForMembers(5, time.Minute)
	for i := 3; i <= 5; i++ {
		lost = append(lost, w.node(i).uuid)
	}
	return lost
}

// Two of five members continue after the other three are lost. A lost member that returns anyway
// must not serve.
func TestSplitAfterLosingMajority(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		lost := growToFive(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.node(i))
		}
		c := w.node(2).reconfigurer
		if err := c.Change(t.Context(), ring.Change{Dead: lost}); err == nil || !strings.Contains(err.Error(), `"cartwheel cluster remove n3 n4 n5 --force"`) {
			t.Errorf("without force: %v", err)
		}
		if err := c.ForceRemoveWithoutMajority(t.Context(), lost[:2]); err == nil || !strings.Contains(err.Error(), "member n5 does not respond") {
			t.Errorf("a lost member is not named: %v", err)
		}
		if err := c.ForceRemoveWithoutMajority(t.Context(), append(lost, w.node(1).uuid)); err == nil || !strings.Contains(err.Error(), "member n1 is still responding") {
			t.Errorf("a named member is up: %v", err)
		}
		if err := c.ForceRemoveWithoutMajority(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		if doc := w.waitForMembers(2, time.Minute); doc.Label == "" || w.node(1).bootstrapper.chain.Document().Label != doc.Label {
			t.Errorf("they have %+v", doc)
		}
		back := w.startNode(3, 3)
		time.Sleep(20 * time.Second)
		if by := strings.Join(back.bootstrapper.chain.RemovedBy(), " "); by != "n1 n2" {
			t.Errorf("the returning member was removed by %q", by)
		}
	})
}

// The operator is wrong, and the supposedly lost members are only behind a network partition. Both
// parts then continue, and neither adopts the other's ring after the network heals.
func TestPartsStaySeparate(t *testing.T) {
	for _, duration := range []time.Duration{0, 30 * time.Second} {
		runWithCluster(t, func(t *testing.T, w *testCluster) { splitDuringPartition(t, w, duration) })
	}
}

func splitDuringPartition(t *testing.T, w *testCluster, duration time.Duration) {
	lost := growToFive(t, w)
	cut := func(on bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for i := 1; i <= 2; i++ {
			for j := 3; j <= 5; j++ {
				w.cut[[2]string{nodeIdentity(i).Peer, nodeIdentity(j).Peer}], w.cut[[2]string{nodeIdentity(j).Peer, nodeIdentity(i).Peer}] = on, on
			}
		}
	}
	cut(true)
	w.isSplit = true
	if err := w.node(1).reconfigurer.ForceRemoveWithoutMajority(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	time.Sleep(duration)
	cut(false)
	time.Sleep(30 * time.Second)
	if err := w.node(4).reconfigurer.Change(t.Context(), ring.Change{Dead: []string{w.node(1).uuid, w.node(2).uuid}}); err != nil {
		t.Errorf("the larger part: %v", err)
	}
	time.Sleep(30 * time.Second)
	for i := 1; i <= 5; i++ {
		doc, alone := w.node(i).bootstrapper.chain.Document(), i <= 2
		if want := map[bool]int{true: 2, false: 3}[alone]; len(doc.Members) != want || (doc.Label != "") != alone || !isMember(doc, w.node(i).uuid) {
			t.Errorf("healed after %v: n%d has label %q and %d members", duration, i, doc.Label, len(doc.Members))
		}
	}
}

// The normal decision and the split decision for a version are separate, and each accepts only its
// own kind of ring.
func TestSplitHasSeparateAcceptor(t *testing.T) {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 8}
	for _, uuid := range []string{"a", "b", "c"} {
		doc.Members = append(doc.Members, ring.Member{UUID: uuid, Name: uuid, Weight: 1, Status: ring.StatusMember})
	}
	usual, err := doc.GiveUp("b", "c")
	if err != nil {
		t.Fatal(err)
	}
	alone := usual
	alone.Label = "l"
	var v acceptorState
	for i, s := range []struct {
		value   *ring.Document // nil for a prepare request
		alone   bool
		granted bool
	}{
		{nil, false, true}, {&alone, false, false}, {&usual, false, true},
		{nil, true, true}, {&usual, true, false}, {nil, false, true}, {&alone, true, true},
		{nil, false, true}, {&usual, false, true}, {nil, true, true},
	} {
		step := ballotRequest{Version: 1, Parent: doc.Hash(), Ballot: paxos.Ballot{Round: uint64(i + 1)}, Split: s.alone}
		if s.value != nil {
			step.Value = encodeRing(*s.value)
		}
		after, a := v.applyBallot(doc, step)
		if a.Granted != s.granted {
			t.Errorf("step %d: %+v", i, a)
		}
		if kept := after.Acceptor.Value; s.alone && string(kept) != string(v.Acceptor.Value) {
			t.Errorf("step %d changes what was accepted in the other decision", i)
		}
		v = after
	}
}

// Only one of two survivors has accepted a split when the majority returns. The ring then changes
// normally.
func TestUnfinishedSplitHasNoEffect(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		lost := growToFive(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.node(i))
		}
		ctx, stop := context.WithCancel(t.Context())
		sent := 0
		w.beforeBallot = func(*testNode) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if sent++; sent == 2 { // the accept request
				stop()
			}
		}
		if err := w.node(1).reconfigurer.ForceRemoveWithoutMajority(ctx, lost); err == nil {
			t.Fatal("it was finished")
		}
		w.startNode(3, 3)
		time.Sleep(10 * time.Second)
		if err := w.node(1).reconfigurer.Change(t.Context(), ring.Change{Dead: lost[1:]}); err != nil {
			t.Fatal(err)
		}
		if doc := w.waitForMembers(3, time.Minute); doc.Label != "" {
			t.Errorf("they have %+v", doc)
		}
	})
}

// The operator interrupts the command. Its cancelled requests must not make healthy members appear
// unreachable.
func TestInterruptedCommandRemovesNoMember(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		w.mu.Lock()
		w.delay = 10 * time.Millisecond
		w.mu.Unlock()
		ctx, stop := context.WithCancel(t.Context())
		stop()
		c, others := w.node(1).reconfigurer, []string{w.node(2).uuid, w.node(3).uuid}
		if err := c.Change(ctx, ring.Change{Dead: others}); err == nil || strings.Contains(err.Error(), "--force") {
			t.Errorf("without force: %v", err)
		}
		time.Sleep(5 * time.Second)
		if err := c.ForceRemoveWithoutMajority(ctx, others); err == nil || c.cfg.Chain.Document().Version != 1 {
			t.Errorf("n1 force-removes members that respond: %v", err)
		}
	})
}

// A command fails after a member has accepted its ring. The members complete the decision, and the
// error warns that they may.
func TestFailedCommandMayTakeEffect(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		ctx, stop := context.WithCancel(t.Context())
		sent := 0
		w.beforeBallot = func(*testNode) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if sent++; sent == 3 { // the first accept request
				w.delay = 10 * time.Millisecond
				stop()
			}
		}
		err := w.node(1).reconfigurer.Change(ctx, ring.Change{Leave: []string{w.node(3).uuid}})
		if err == nil || !strings.Contains(err.Error(), "may still") {
			t.Errorf("the operator is told: %v", err)
		}
		w.waitForMembers(2, time.Minute)
	})
}

// A first split is not completed. Before the second attempt, n2 is lost and n3 returns, so only the
// second list of lost members may count.
func TestSecondSplitWithOtherSurvivors(t *testing.T) {
	runWithCluster(t, func(t *testing.T, w *testCluster) {
		lost := growToFive(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.node(i))
		}
		var sent atomic.Int32
		w.beforeBallot = func(*testNode) {
			if sent.Add(1) == 2 { // the accept request
				w.crash(w.node(2))
			}
		}
		c := w.node(1).reconfigurer
		if err := c.ForceRemoveWithoutMajority(t.Context(), lost); err == nil {
			t.Fatal("it was finished")
		}
		back := w.startNode(3, 3)
		time.Sleep(10 * time.Second)
		lost[0] = w.node(2).uuid
		if err := c.ForceRemoveWithoutMajority(t.Context(), lost); err != nil {
			t.Error(err)
		}
		if IsRemoved(c.cfg.Chain.Document(), back.uuid) {
			t.Fatal("n3 is up and was not named, but is force-removed")
		}
		w.waitForMembers(2, time.Minute)
	})
}

// n3 returns after n1 has split off. n3 must not serve, with or without --join, and must not
// prevent n1 from restarting.
func TestLostMemberReturnsAfterSplit(t *testing.T) {
	for _, seeds := range [][]string{nil, {nodeIdentity(1).Peer}} {
		runWithCluster(t, func(t *testing.T, w *testCluster) {
			w.crash(w.node(2))
			w.crash(w.node(3))
			if err := w.node(1).reconfigurer.ForceRemoveWithoutMajority(t.Context(), []string{w.node(2).uuid, w.node(3).uuid}); err != nil {
				t.Fatal(err)
			}
			w.waitForMembers(1, time.Minute)
			serves := func(n *testNode) bool {
				time.Sleep(10 * time.Second)
				w.mu.Lock()
				defer w.mu.Unlock()
				return n.reconfigurer != nil && len(n.bootstrapper.chain.RemovedBy()) == 0
			}
			back := w.startNode(3, 3, func(cfg *BootstrapConfig) { cfg.Seeds = seeds })
			if serves(back) {
				t.Errorf("--join %v: n3 serves", seeds)
			}
			w.crash(w.node(1))
			if serves(back) {
				t.Errorf("--join %v: n3 serves once n1 is down", seeds)
			}
			if n := w.startNode(1, 3); !serves(n) {
				_, err := w.outcome(n)
				t.Errorf("n1 does not start again: %v", err)
			}
		})
	}
}

func TestSuggestedRemovalNamesMembersWithoutAVote(t *testing.T) {
	doc := ring.Document{Members: []ring.Member{
		{UUID: "1", Name: "up", Status: ring.StatusMember},
		{UUID: "2", Name: "voter2", Status: ring.StatusMember},
		{UUID: "3", Name: "voter3", Status: ring.StatusMember},
		{UUID: "4", Name: "highest", Status: ring.StatusMember},
		{UUID: "5", Name: "joining", Status: ring.StatusJoining},
		{UUID: "6", Name: "removed", Status: ring.StatusMember, Dead: true},
	}}
	if got := checkMajority(doc, map[string]Report{"1": {}, "5": {}}); !strings.Contains(got, "remove voter2 voter3 highest --force") {
		t.Errorf("with one of three voters: %q", got)
	}
	if got := checkMajority(doc, map[string]Report{"1": {}, "2": {}}); got != "" {
		t.Errorf("with two of three voters: %q", got)
	}
}

// A survivor may hear of the split from a removed member before it has adopted the split.
func TestRemovalDoesNotApplyToTheSurvivorsRing(t *testing.T) {
	doc := ring.Document{Cluster: "c", Members: []ring.Member{{UUID: "1"}, {UUID: "2"}}}
	r := removal{Part: doc.Part(), By: []string{"1", "stranger"}}
	if got := r.removers(&doc); len(got) != 1 {
		t.Errorf("with the old ring: %v", got)
	}
	doc.Label = "survivors"
	if got := r.mergedWith(r, &doc).removers(&doc); len(got) != 0 {
		t.Errorf("with the new ring: %v", got)
	}
}
