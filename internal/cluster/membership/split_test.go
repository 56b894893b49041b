package membership

// sleep-ok: all tests run in bubbles.

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// fiveOf makes a town of five, of which the last three are lost.
func fiveOf(t *testing.T, w *town) (lost []string) {
	t.Helper()
	w.begin(4, 3)
	w.begin(5, 3)
	w.settled(5, time.Minute)
	for i := 3; i <= 5; i++ {
		lost = append(lost, w.at(i).uuid)
	}
	return lost
}

// Two of five go on without the disks of the others. One of those that comes back all the same meets strangers.
func TestGoOnAlone(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		lost := fiveOf(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.at(i))
		}
		c := w.at(2).changer
		if err := c.Change(t.Context(), ring.Change{Dead: lost}); err == nil || !strings.Contains(err.Error(), `"cartwheel cluster remove n3 n4 n5 --force"`) {
			t.Errorf("without force: %v", err)
		}
		if err := c.GoOnWithout(t.Context(), lost[:2]); err == nil || !strings.Contains(err.Error(), "member n5 does not answer") {
			t.Errorf("one is not named: %v", err)
		}
		if err := c.GoOnWithout(t.Context(), append(lost, w.at(1).uuid)); err == nil || !strings.Contains(err.Error(), "member n1 is still responding") {
			t.Errorf("one lives: %v", err)
		}
		if err := c.GoOnWithout(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		if doc := w.settled(2, time.Minute); doc.Label == "" || w.at(1).former.chain.Document().Label != doc.Label {
			t.Errorf("they have %+v", doc)
		}
		back := w.begin(3, 3)
		time.Sleep(20 * time.Second)
		if doc, err := w.outcome(back); doc.Version != 0 || err != nil || !strings.Contains(back.former.Waiting(), "a separate cluster") {
			t.Errorf("who comes back: version %d, %v, waits: %s", doc.Version, err, back.former.Waiting())
		}
	})
}

// An operator may be wrong: those who seem to be lost live behind a cut. Then both parts go on, and neither takes anything of
// the other when the cut is healed.
func TestPartsAreStrangers(t *testing.T) {
	for _, long := range []time.Duration{0, 30 * time.Second} {
		inTown(t, func(t *testing.T, w *town) { livingApart(t, w, long) })
	}
}

func livingApart(t *testing.T, w *town, long time.Duration) {
	lost := fiveOf(t, w)
	cut := func(on bool) {
		w.mu.Lock()
		defer w.mu.Unlock()
		for i := 1; i <= 2; i++ {
			for j := 3; j <= 5; j++ {
				w.cut[[2]string{selfAt(i).Peer, selfAt(j).Peer}], w.cut[[2]string{selfAt(j).Peer, selfAt(i).Peer}] = on, on
			}
		}
	}
	cut(true)
	w.apart = true
	if err := w.at(1).changer.GoOnWithout(t.Context(), lost); err != nil {
		t.Fatal(err)
	}
	time.Sleep(long)
	cut(false)
	time.Sleep(30 * time.Second)
	if err := w.at(4).changer.Change(t.Context(), ring.Change{Dead: []string{w.at(1).uuid, w.at(2).uuid}}); err != nil {
		t.Errorf("the larger part: %v", err)
	}
	time.Sleep(30 * time.Second)
	for i := 1; i <= 5; i++ {
		doc, alone := w.at(i).former.chain.Document(), i <= 2
		if want := map[bool]int{true: 2, false: 3}[alone]; len(doc.Members) != want || (doc.Label != "") != alone || !isMember(doc, w.at(i).uuid) {
			t.Errorf("healed after %v: n%d has label %q and %d members", long, i, doc.Label, len(doc.Members))
		}
	}
}

// There are two decisions about one version, and each takes only its own kind of ring.
func TestVoteForGoingAlone(t *testing.T) {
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
		value   *ring.Document // nil: promise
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

// An operator gives members up, and only one of two has agreed when the others are back: the ring changes as always.
func TestGoingAloneIsNotFinished(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		lost := fiveOf(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.at(i))
		}
		ctx, stop := context.WithCancel(t.Context())
		sent := 0
		w.ballots = func(*formNode) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if sent++; sent == 2 { // the one with the ring
				stop()
			}
		}
		if err := w.at(1).changer.GoOnWithout(ctx, lost); err == nil {
			t.Fatal("it was finished")
		}
		w.begin(3, 3)
		time.Sleep(10 * time.Second)
		if err := w.at(1).changer.Change(t.Context(), ring.Change{Dead: lost[1:]}); err != nil {
			t.Fatal(err)
		}
		if doc := w.settled(3, time.Minute); doc.Label != "" {
			t.Errorf("they have %+v", doc)
		}
	})
}

// An operator breaks the command off. The questions end with it, and that makes no member silent.
func TestBrokenOffCommandGivesNobodyUp(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.mu.Lock()
		w.delay = 10 * time.Millisecond
		w.mu.Unlock()
		ctx, stop := context.WithCancel(t.Context())
		stop()
		c, others := w.at(1).changer, []string{w.at(2).uuid, w.at(3).uuid}
		if err := c.Change(ctx, ring.Change{Dead: others}); err == nil || strings.Contains(err.Error(), "--force") {
			t.Errorf("without force: %v", err)
		}
		time.Sleep(5 * time.Second)
		if err := c.GoOnWithout(ctx, others); err == nil || c.cfg.Chain.Document().Version != 1 {
			t.Errorf("n1 goes on without members that answer: %v", err)
		}
	})
}

// A command fails after a member has accepted its ring. The members finish the decision, and the operator is told that they may.
func TestFailedCommandMayTakeEffect(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		ctx, stop := context.WithCancel(t.Context())
		sent := 0
		w.ballots = func(*formNode) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if sent++; sent == 3 { // the first one with the ring
				w.delay = 10 * time.Millisecond
				stop()
			}
		}
		err := w.at(1).changer.Change(ctx, ring.Change{Leave: []string{w.at(3).uuid}})
		if err == nil || !strings.Contains(err.Error(), "may still") {
			t.Errorf("the operator is told: %v", err)
		}
		w.settled(2, time.Minute)
	})
}

// A first attempt to go on alone is not finished. By the second one n2 is lost and n3 is back: the second list counts.
func TestGoingAloneWithOtherSurvivors(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		lost := fiveOf(t, w)
		for i := 3; i <= 5; i++ {
			w.crash(w.at(i))
		}
		var sent atomic.Int32
		w.ballots = func(*formNode) {
			if sent.Add(1) == 2 { // the one with the ring
				w.crash(w.at(2))
			}
		}
		c := w.at(1).changer
		if err := c.GoOnWithout(t.Context(), lost); err == nil {
			t.Fatal("it was finished")
		}
		back := w.begin(3, 3)
		time.Sleep(10 * time.Second)
		lost[0] = w.at(2).uuid
		if err := c.GoOnWithout(t.Context(), lost); err != nil {
			t.Error(err)
		}
		if Removed(c.cfg.Chain.Document(), back.uuid) {
			t.Fatal("n3 answers, was not named, and is given up")
		}
		w.settled(2, time.Minute)
	})
}

// n1 has gone on alone, and n3 comes back. n3 serves nothing, with or without --join. It does not keep n1 from starting again.
func TestLostMemberComesBack(t *testing.T) {
	for _, seeds := range [][]string{nil, {selfAt(1).Peer}} {
		inTown(t, func(t *testing.T, w *town) {
			w.crash(w.at(2))
			w.crash(w.at(3))
			if err := w.at(1).changer.GoOnWithout(t.Context(), []string{w.at(2).uuid, w.at(3).uuid}); err != nil {
				t.Fatal(err)
			}
			w.settled(1, time.Minute)
			serves := func(n *formNode) bool {
				time.Sleep(10 * time.Second)
				w.mu.Lock()
				defer w.mu.Unlock()
				return n.changer != nil
			}
			back := w.begin(3, 3, func(cfg *FormConfig) { cfg.Seeds = seeds })
			if serves(back) {
				t.Errorf("--join %v: n3 serves", seeds)
			}
			w.crash(w.at(1))
			if serves(back) {
				t.Errorf("--join %v: n3 serves once n1 is away", seeds)
			}
			if n := w.begin(1, 3); !serves(n) {
				_, err := w.outcome(n)
				t.Errorf("n1 does not start again: %v", err)
			}
		})
	}
}
