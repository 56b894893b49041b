package quorum

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// Under random failures, delays and overload, an acknowledged write is in as many stores as its
// receipt says. In addition, if any node has stored a write, then each owner has the write, has a
// hint on a fallback node, or was reported to Config.Missed.
func TestEveryOwnerGetsWriteOrHintOrRepair(t *testing.T) {
	stored, short := 0, 0
	for seed := range uint64(1000) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		runCluster(t, 3+rnd.IntN(3), 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			c.overloaded = map[int]bool{}
			for i, n := range c.nodes {
				c.overloaded[i] = rnd.IntN(4) == 0
				n.store.fsync = time.Duration(rnd.IntN(3)) * 10 * time.Millisecond
				if rnd.IntN(10) == 0 {
					n.store.hintErr = refusedError(HintsFull)
				}
				if rnd.IntN(12) == 0 {
					n.store.writeErr = refusedError(Busy)
				}
				down := rnd.IntN(8) == 0
				for j, l := range n.links {
					if j == i {
						continue
					}
					if down {
						c.nodes[j].alive[i] = rnd.IntN(3) == 0
					}
					switch rnd.IntN(10) {
					case 0:
						l.cut = true
					case 1:
						l.unresponsive = true
					case 2:
						l.delay, l.breaks = time.Duration(rnd.IntN(1000))*time.Millisecond, true
					case 3, 4:
						l.delay = time.Duration(rnd.IntN(3000)) * time.Millisecond
					}
				}
			}
			o := strictOptions(3)
			o.Sloppy, o.W, o.DW, o.PW = rnd.IntN(3) > 0, Level(1+rnd.IntN(3)), 1, Level(max(0, rnd.IntN(5)-2))
			o.Timeout = time.Duration(300+rnd.IntN(4000)) * time.Millisecond
			r := newPutRequest("v", o, nil)
			r.Attempt = 1
			done, err := c.nodes[rnd.IntN(len(c.nodes))].coordinator.Put(context.Background(), r)
			replicas, primaries := 0, 0
			count := func() {
				replicas, primaries = 0, 0
				for i, n := range owners {
					if i < 3 && n.object(testKey).HasRequest(r.RequestID) {
						primaries++
					}
					if len(n.hintedOwners(testKey)) > 0 {
						replicas++
					}
				}
				replicas += primaries
			}
			count()
			if err == nil {
				stored++
				if replicas < done.Receipt.Replicas || primaries < done.Receipt.Primaries || done.Receipt.Replicas < int(o.W) {
					t.Errorf("seed %d: %d replicas, %d of them owners; the receipt is %+v", seed, replicas, primaries, done.Receipt)
				}
			}
			time.Sleep(time.Minute)
			if count(); replicas == 0 {
				return
			}
			missed := c.takeMissed()
			for _, owner := range owners[:3] {
				has := owner.object(testKey).HasRequest(r.RequestID) || slices.Contains(missed, owner.index)
				for _, n := range owners[3:] {
					has = has || slices.Contains(n.hintedOwners(testKey), owner.index)
				}
				if !has {
					t.Errorf("seed %d: owner %d lacks the write, and has no hint and was not reported (%v)", seed, owner.index, err)
				}
			}
			if len(missed) > 0 {
				short++
			}
		})
	}
	if stored < 500 || short < 50 {
		t.Errorf("%d writes were stored, %d missed an owner: too few", stored, short)
	}
}
