package cas

import (
	"errors"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
)

// The majority responds before the owner with the high promise, whose refusal would come too late.
func TestSettleLeavesEveryOwnerClean(t *testing.T) {
	for _, position := range []int{1, 2} {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			first := c.byPreference[0]
			written := first.do(put("a")).must(t, register.Applied)
			c.settle()

			slow := c.byPreference[position]
			slow.promise(40)
			c.isolate(fault{replyDelay: 10 * roundTrip}, slow)
			if err := first.Settle(t.Context(), testKey, testTimeout); err != nil {
				t.Fatal(err)
			}
			c.settle()

			state := first.state()
			if state.Version != written.Version || bodyOf(state.Value) != "a" {
				t.Errorf("the round has changed the state to %+v", state)
			}
			for _, n := range c.nodes {
				if r := n.replica(); !r.VotesFor(state.Ballot) {
					t.Errorf("n%d has the replica %+v, which is no vote for %v", n.index, r, state.Ballot)
				}
			}
		})
	}
}

func TestSettleNeedsEveryOwnerThatIsNotForceRemoved(t *testing.T) {
	for _, f := range []fault{{notSent: true}, {replyDelay: 2 * testTimeout}} {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			first, _, third := c.owners()
			c.isolate(f, third)
			if first.Settle(t.Context(), testKey, testTimeout) == nil {
				t.Errorf("the key counts as settled, although an owner has the fault %+v", f)
			}

			c.changeRing(func(doc *ring.Document) { doc.Members[third.index].Dead = true })
			if err := first.Settle(t.Context(), testKey, testTimeout); err != nil {
				t.Errorf("a force-removed owner prevents the round: %v", err)
			}
		})
	}
}

func TestSettleFailsUnlessItsProposalIsChosen(t *testing.T) {
	for _, f := range []fault{{notSent: true}, {dropRequest: true}} {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			c.setFault(f, func(m message) bool { return m.kind == cluster.KindAccept })

			if c.byPreference[0].Settle(t.Context(), testKey, testTimeout) == nil {
				t.Errorf("the key counts as settled, although the accepts have the fault %+v", f)
			}
		})
	}
}

func TestDecideFailsWhileItsRoundIsQueued(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.store.pause()
		first.propose(proposedPut("a"))
		time.Sleep(roundTrip)

		if first.Decide(t.Context(), testKey, roundTrip) == nil {
			t.Error("the key counts as decided without a round")
		}
	})
}

func TestOnlyAnOwnerOfALinearizableKeyRunsARound(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		other := c.byPreference[3]
		if other.Decide(t.Context(), testKey, testTimeout) == nil {
			t.Error("a node has decided a key that it does not own")
		}

		reserved := ring.Key{Type: "reserved", Bucket: "b", Key: "k"}
		for _, err := range []error{
			other.Decide(t.Context(), reserved, testTimeout),
			other.Settle(t.Context(), reserved, testTimeout),
		} {
			if !errors.Is(err, ErrNotConsistent) {
				t.Errorf("a round for a reserved type has the error %v", err)
			}
		}

		if n := c.changes(); n != 0 {
			t.Errorf("the stores have written %d records", n)
		}
	})
}

func TestResolveGivesTheWinnerANewVersion(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.do(put("loser")).must(t, register.Applied)
		winner := first.state()
		winner.Value = &register.Value{Body: []byte("winner")}

		if err := first.Resolve(t.Context(), testKey, testTimeout, &winner); err != nil {
			t.Fatal(err)
		}

		if read := second.do(get()).mustRead(t, "winner"); read.Version <= winner.Version {
			t.Errorf("the winner has the version %d, and the loser had %d", read.Version, winner.Version)
		}
	})
}
