package membership

// sleep-ok: all tests run in bubbles.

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

func inTown(t *testing.T, test func(t *testing.T, w *town)) {
	synctest.Test(t, func(t *testing.T) {
		w := found(t, 1)
		defer w.close()
		test(t, w)
	})
}

// Several nodes that are started together come with one change.
func TestJoinTogether(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		for i := 4; i <= 6; i++ {
			w.begin(i, 3)
			time.Sleep(300 * time.Millisecond)
		}
		if doc := w.settled(6, time.Minute); doc.Version != 5 {
			t.Errorf("three joined with version %d, want 5: one change", doc.Version)
		}
	})
}

func TestLeave(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.begin(4, 3)
		w.settled(4, time.Minute)
		// The one that looks after changes goes, and is asked for it.
		gone := w.at(1)
		if err := gone.changer.Change(t.Context(), ring.Change{Leave: []string{gone.uuid}}); err != nil {
			t.Fatal(err)
		}
		if err := w.at(2).changer.Change(t.Context(), ring.Change{Leave: []string{selfAt(3).UUID}}); !errors.Is(err, ErrChangeOpen) {
			t.Errorf("a second change: %v", err)
		}
		w.settled(3, time.Minute)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(gone); !errors.Is(err, ErrRemoved) {
			t.Errorf("who left ended with %v", err)
		}
		// Its directory is of no use any more.
		w.crash(gone)
		w.begin(1, 3)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(gone); !errors.Is(err, ErrRemoved) {
			t.Errorf("who left and came back ended with %v", err)
		}
	})
}

func TestCancel(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.slow = 20 * time.Second
		c := w.at(2).changer
		if err := c.Cancel(t.Context()); !errors.Is(err, ErrTooLate) {
			t.Errorf("without a change: %v", err)
		}
		place := map[string]ring.Place{w.at(3).uuid: {Weight: 2}}
		for err := errors.New("not yet"); err != nil; err = c.Change(t.Context(), ring.Change{Place: place}) {
			time.Sleep(time.Second)
		}
		for err := errors.New("not yet"); err != nil; err = c.Cancel(t.Context()) {
			if errors.Is(err, ErrTooLate) {
				t.Fatal(err)
			}
		}
		if doc := w.settled(3, time.Minute); doc.Version != 3 || doc.Members[2].Weight != 1 {
			t.Errorf("after the cancel: version %d, %+v", doc.Version, doc.Members)
		}
	})
}

// A node that dies while it joins does not keep the others from giving the change up.
func TestCancelWithoutTheJoiner(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.slow = 20 * time.Second
		joins := w.begin(4, 3)
		for w.at(1).former.chain.Document().Stage != ring.StageCopying {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(joins)
		if err := w.at(2).changer.Cancel(t.Context()); err != nil {
			// The members may be busy for 20 s. After 30 s they would remove the joiner by themselves.
			time.Sleep(11 * time.Second)
			err = w.at(2).changer.Cancel(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}
		w.settled(3, time.Minute)
	})
}

// A member that is gone holds every change until it is given up. If it comes back then, it is told so.
func TestGiveUp(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		lost := w.at(2)
		w.crash(lost)
		c := w.at(3).changer
		err := c.Change(t.Context(), ring.Change{Place: map[string]ring.Place{w.at(3).uuid: {Weight: 2}}})
		// The commands of release 0.2.0 search the refusal for "does not answer", so these words must not change.
		if err == nil || !strings.Contains(err.Error(), "member n2 does not answer") {
			t.Errorf("a change beside a silent member: %v", err)
		}
		if err := c.Change(t.Context(), ring.Change{Dead: []string{lost.uuid}}); err != nil {
			t.Fatal(err)
		}
		w.begin(2, 3)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(lost); !errors.Is(err, ErrRemoved) {
			t.Errorf("who was given up ended with %v", err)
		}
		w.settled(2, time.Minute)
	})
}

// With the disk of a member its uuid is lost. A node of the same name takes its place.
func TestReplace(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.crash(w.at(3))
		again := func(cfg *FormConfig) { cfg.Self.Name = "n3" }
		fresh := w.begin(4, 3, again)
		time.Sleep(5 * time.Second)
		if reason := fresh.former.Waiting(); reason != nameTakenAdvice("n3") {
			t.Errorf("without --replace, the node waits for: %s", reason)
		}
		w.crash(fresh)
		w.begin(4, 3, again, func(cfg *FormConfig) { cfg.Replace = "n3" })
		doc := w.settled(3, time.Minute)
		if m := doc.Members[2]; m.UUID != fresh.uuid || m.Name != "n3" || m.Tokens != selfAt(3).UUID {
			t.Errorf("in its place there is %+v", m)
		}
	})
}

// A member is lost while others copy. Who takes its place need not wait until an operator gives it up.
func TestReplaceInAnOpenChange(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.slow = 20 * time.Second
		w.begin(4, 3)
		for w.at(1).former.chain.Document().Stage != ring.StageCopying {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(w.at(3))
		fresh := w.begin(5, 3, func(cfg *FormConfig) { cfg.Self.Name, cfg.Replace = "n3", "n3" })
		doc := w.settled(4, 5*time.Minute)
		if m := memberNamed(&doc, "n3"); m == nil || m.UUID != fresh.uuid || m.Tokens != selfAt(3).UUID {
			t.Errorf("in its place there is %+v", m)
		}
	})
}

// Of two nodes with one name one joins. If that dies at once and its disk is lost, the name is soon free for another one.
func TestJoinersOfOneName(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		named := func(cfg *FormConfig) { cfg.Self.Name = "n4" }
		lost, second := w.begin(4, 3, named), w.begin(5, 3, named)
		for !w.at(1).former.chain.Document().Invites() {
			time.Sleep(100 * time.Millisecond)
		}
		w.crash(lost)
		time.Sleep(time.Second)
		if reason := second.former.Waiting(); reason != nameTakenAdvice("n4") {
			t.Errorf("the second node waits for: %s", reason)
		}
		time.Sleep(joinerTimeout + replaceAfter)
		if doc := w.settled(4, time.Minute); memberNamed(&doc, "n4").UUID != second.uuid {
			t.Errorf("%+v", doc.Members)
		}
	})
}

func TestStaged(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		n := w.begin(4, 3, func(cfg *FormConfig) { cfg.Staged = true })
		time.Sleep(20 * time.Second)
		if reason := n.former.Waiting(); !strings.Contains(reason, "operator") {
			t.Errorf("it waits: %s", reason)
		}
		c := w.at(2).changer
		waiting := c.Status().Joining
		if len(waiting) != 1 || waiting[0].UUID != n.uuid {
			t.Fatalf("who waits: %+v", waiting)
		}
		if err := c.Change(t.Context(), ring.Change{Join: waiting}); err != nil {
			t.Fatal(err)
		}
		w.settled(4, time.Minute)
	})
}

// A side without a majority says so, and changes nothing. The other side goes on.
func TestMinority(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		w.isolate(w.at(1).addr, 3, true)
		change := ring.Change{Dead: []string{w.at(2).uuid, w.at(3).uuid}}
		if err := w.at(1).changer.Change(t.Context(), change); err == nil || !strings.Contains(err.Error(), "majority of the 3 voting members") {
			t.Errorf("the smaller side: %v", err)
		}
		if err := w.at(2).changer.Change(t.Context(), ring.Change{Dead: []string{w.at(1).uuid}}); err != nil {
			t.Errorf("the larger side: %v", err)
		}
		time.Sleep(20 * time.Second)
		w.isolate(w.at(1).addr, 3, false)
		w.settled(2, time.Minute)
		time.Sleep(10 * time.Second)
		if _, err := w.outcome(w.at(1)); !errors.Is(err, ErrRemoved) {
			t.Errorf("who was given up ended with %v", err)
		}
	})
}

// A proposer dies after each message of a decision. The others finish what may be decided, and can go on.
func TestProposerDies(t *testing.T) {
	for at := 1; at <= 5; at++ {
		inTown(t, func(t *testing.T, w *town) {
			ctx, stop := context.WithCancel(t.Context())
			sent, proposer := 0, w.at(3)
			w.ballots = func(from *formNode) {
				w.mu.Lock()
				defer w.mu.Unlock()
				if sent++; from == proposer && sent == at {
					for i := 1; i <= 3; i++ {
						w.cut[[2]string{from.addr, selfAt(i).Peer}] = true
					}
					stop()
				}
			}
			err := proposer.changer.Change(ctx, ring.Change{Place: map[string]ring.Place{proposer.uuid: {Weight: 2}}})
			w.crash(proposer)
			w.isolate(proposer.addr, 3, false)
			time.Sleep(5 * time.Second)
			w.begin(3, 3)
			doc := w.settled(3, time.Minute)
			if err == nil && doc.Version == 1 {
				t.Errorf("message %d: the change was decided, and is lost", at)
			}
			for range 2 { // what was left of the first change may open it again
				if err = w.at(2).changer.Change(t.Context(), ring.Change{Place: map[string]ring.Place{proposer.uuid: {Weight: 3}}}); err == nil {
					break
				}
				w.settled(3, time.Minute)
			}
			if doc = w.settled(3, time.Minute); err != nil || doc.Members[2].Weight != 3 {
				t.Errorf("message %d: then %v, %+v", at, err, doc.Members)
			}
		})
	}
}

// With a thousand members a ring takes some 200 KiB. Each question is in memory once, whoever is asked, and only one member
// gives its ring to a node that has an older one.
func TestManyMembersAreAskedTheSameBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doc := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 1}
		for i := range 1000 {
			uuid := fmt.Sprintf("u%04d", i)
			doc.Members = append(doc.Members, ring.Member{UUID: uuid, Name: uuid, Peer: uuid + ":1", Weight: 1, Status: ring.StatusMember})
		}
		promiseCount, err := doc.GiveUp("u0999")
		if err != nil {
			t.Fatal(err)
		}
		chain, err := NewChain(newStore())
		if err == nil {
			_, err = chain.Take(doc)
		}
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		asked, newer := map[*byte]int{}, uint64(0)
		c, err := NewChanger(ChangerConfig{
			Self: "u0000", Chain: chain, Store: newStore(), RemovalRisk: noRisk, Alive: func(string) bool { return true }, Taken: func(ring.Document) {},
			State: func(uint64, bool) Report { return Report{Version: chain.Document().Version, Drained: true} },
			Call: func(_ context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
				mu.Lock()
				defer mu.Unlock()
				asked[&payload[0]] += len(payload)
				if kind == cluster.KindHello {
					return mustMarshal(hello{Document: encodeRing(promiseCount)}), nil
				}
				return mustMarshal(progressResponse{Report: Report{Version: newer}}), nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		c.pollMembers(t.Context(), true) // all have an older ring
		if len(asked) != 2 {
			t.Errorf("a question and a ring for all are %d messages", len(asked))
		}
		clear(asked)
		newer = 2
		c.pollMembers(t.Context(), true)
		if chain.Document().Version != 2 || len(asked) != 2 {
			t.Errorf("a question to all and a greeting to one are %d messages, and bring version %d", len(asked), chain.Document().Version)
		}
	})
}

// All machines name n1 in --join, n1 as well. Its successor finds nobody there, and must not serve an empty cluster of its own.
func TestJoinerFoundsNoCluster(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		for i, flag := range []func(*FormConfig){
			func(cfg *FormConfig) { cfg.Replace = "n1" },
			func(cfg *FormConfig) { cfg.Staged = true },
		} {
			n := w.begin(4+i, 3, flag, func(cfg *FormConfig) { cfg.Seeds = []string{cfg.Self.Peer} })
			time.Sleep(10 * time.Second)
			if doc, reason := n.former.chain.Document(), n.former.Waiting(); doc != nil || !strings.Contains(reason, "--join") {
				t.Errorf("%s has the ring %v, and waits: %s", n.uuid, doc, reason)
			}
		}
	})
}

// n3 leaves because n4 comes. If n4 is lost, only an operator may decide that n3 leaves all the same.
func TestNobodyLeavesForALostJoiner(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		n := w.begin(4, 3, func(cfg *FormConfig) { cfg.Staged = true })
		time.Sleep(5 * time.Second)
		w.crash(n)
		c := w.at(1).changer
		if err := c.Change(t.Context(), ring.Change{Join: c.Status().Joining, Leave: []string{w.at(3).uuid}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * joinerTimeout)
		if waitReason := c.Status().Waits; !strings.Contains(waitReason, "n4 does not answer") {
			t.Fatalf("the ring has %d members, and waits for %q", len(c.cfg.Chain.Document().Members), waitReason)
		}
		if err := c.Cancel(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.settled(3, time.Minute)
	})
}

// The change continues with a node that takes the place of the lost joiner.
func TestLostJoinerIsSubstituted(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		n := w.begin(4, 3, func(cfg *FormConfig) { cfg.Staged = true })
		time.Sleep(5 * time.Second)
		w.crash(n)
		c := w.at(1).changer
		if err := c.Change(t.Context(), ring.Change{Join: c.Status().Joining, Leave: []string{w.at(3).uuid}}); err != nil {
			t.Fatal(err)
		}
		successor := w.begin(5, 3, func(cfg *FormConfig) { cfg.Replace, cfg.Staged = "n4", true })
		if doc := w.settled(3, 2*time.Minute); !isMember(&doc, successor.uuid) || isMember(&doc, w.at(3).uuid) {
			t.Errorf("the ring is %+v", doc)
		}
	})
}

// await waits until node i has a ring that is ok.
func (w *town) await(i int, ok func(*ring.Document) bool) {
	w.t.Helper()
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
		if doc := w.at(i).former.chain.Document(); doc != nil && ok(doc) {
			return
		}
	}
	w.t.Fatalf("n%d has %+v", i, w.at(i).former.chain.Document())
}

// All present owners are lost while reads ask a new member. That member ends the change.
func TestOnlyTheJoinerSurvives(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		n := w.begin(4, 3)
		w.await(4, func(d *ring.Document) bool { return d.Stage == ring.StageSwitching })
		var lost []string
		for i := 1; i <= 3; i++ {
			w.crash(w.at(i))
			lost = append(lost, w.at(i).uuid)
		}
		if err := n.changer.GoOnWithout(t.Context(), lost); err != nil {
			t.Fatal(err)
		}
		w.settled(1, time.Minute)
	})
}
