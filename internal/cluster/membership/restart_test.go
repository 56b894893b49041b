package membership

// sleep-ok: all tests run in bubbles.

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// All lose power when the first disk gets a ring, for each ring of a change. They come back one by one, and end the change.
//
//test:heavy
func TestPowerOffAtEachRing(t *testing.T) {
	for version := uint64(2); version <= 6; version++ {
		for _, order := range [][]int{{1, 2, 3, 4}, {4, 3, 2, 1}, {2, 4, 1, 3}, {3, 1, 4, 2}} {
			t.Run(fmt.Sprint(version, order), func(t *testing.T) {
				inTown(t, func(t *testing.T, w *town) { powerOff(t, w, version, order) })
			})
		}
	}
}

func powerOff(t *testing.T, w *town, version uint64, order []int) {
	staged := func(cfg *FormConfig) { cfg.Staged = cfg.Expect == 1 }
	w.begin(4, 3, staged)
	time.Sleep(5 * time.Second)
	w.mu.Lock()
	w.delay = 200 * time.Millisecond // so that the others do not have the ring yet
	w.mu.Unlock()
	c := w.at(1).changer
	change := ring.Change{Join: c.Status().Joining, Leave: []string{w.at(3).uuid}}
	ctx, off := context.WithCancel(t.Context())
	w.ends.Go(func() { _ = c.Change(ctx, change) })
	w.await(1, func(d *ring.Document) bool { return d.Version >= version })
	off()
	for _, i := range order {
		w.crash(w.at(i))
	}
	for _, i := range order {
		time.Sleep(15 * time.Second)
		w.begin(i, 3, staged)
	}
	if doc := w.settled(3, 2*time.Minute); doc.Version != 6 || !isMember(&doc, w.at(4).uuid) {
		t.Errorf("they have %+v", doc)
	}
}

// n2 and n3 have accepted a ring, so it is decided, but nobody has taken it. After a restart of both, a rival proposal yields.
func TestDecisionOutlivesItsVoters(t *testing.T) {
	inTown(t, func(t *testing.T, w *town) {
		doc := *w.at(1).former.chain.Document()
		decided, rival := after(t, doc, 2), after(t, doc, 3)
		step := ballotRequest{Version: doc.Version, Parent: doc.Hash(), Value: encodeRing(decided)}
		step.Ballot.Round = 1
		proposer := w.at(1).changer
		w.at(1).stop() // its rounds would finish the decision
		for i := 2; i <= 3; i++ {
			if a := w.at(i).changer.serveBallot(step); !a.Granted {
				t.Fatal(a.Reason)
			}
			w.crash(w.at(i))
			w.begin(i, 3)
			synctest.Wait()
		}
		if got, reason := proposer.proposeRing(t.Context(), doc, rival); got == nil || got.Hash() != decided.Hash() {
			t.Errorf("the rival gets %+v, %q", got, reason)
		}
	})
}

// One member runs a program that knows no changes. The ring stays as that program can read it, and the
// others say why. After the upgrade the node that waited joins.
func TestRollingUpgrade(t *testing.T) {
	for i := 1; i <= 3; i++ {
		upgradeLast(t, i)
	}
}

func upgradeLast(t *testing.T, last int) {
	synctest.Test(t, func(t *testing.T) {
		w := newTown(t, 1)
		defer w.close()
		var old atomic.Pointer[Chain] // of the first process of that member
		w.joined = func(ctx context.Context, n *formNode, chain *Chain) error {
			if n.uuid != selfAt(last).UUID || !old.CompareAndSwap(nil, chain) {
				return w.live(ctx, n, chain)
			}
			w.mu.Lock()
			n.changer = &Changer{cfg: ChangerConfig{Chain: chain}} // never runs
			w.mu.Unlock()
			<-ctx.Done()
			return nil
		}
		w.refuses = func(from *formNode, by *Chain, kind cluster.Kind) error {
			if by == old.Load() {
				return fmt.Errorf("unknown request kind %d: this node may be of an older version", kind)
			}
			return w.refuse(from, by, kind)
		}
		for i := 1; i <= 3; i++ {
			w.begin(i, 3)
		}
		w.settled(3, time.Minute)
		n := w.begin(4, 3)
		time.Sleep(time.Minute)
		version, reason := w.at(last%3+1).former.chain.Document().Version, n.former.Waiting()
		if version != 1 || !strings.Contains(reason, selfAt(last).Name+": it runs an older version") {
			t.Errorf("version %d, and n4 waits: %s", version, reason)
		}
		w.crash(w.at(last))
		w.begin(last, 3)
		w.settled(4, time.Minute)
	})
}
