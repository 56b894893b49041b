package cas

import (
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

const distantRoundTrip = 500 * time.Millisecond

// moveApart cuts off one node, and gives the other links a long round trip, which the nodes know.
func (c *testCluster) moveApart(unreachable *testNode) {
	c.setFaults(func(m message) fault {
		return fault{notSent: m.involves(unreachable), delay: distantRoundTrip / 2, replyDelay: distantRoundTrip / 2}
	})
	for _, n := range c.nodes {
		n.view.Load().RoundTrip = func(int) (time.Duration, time.Time) { return distantRoundTrip, time.Now() }
	}
}

// regardAsDistant makes the node estimate a long round trip for one peer. It delays no message.
func (n *testNode) regardAsDistant(peer *testNode) {
	n.view.Load().RoundTrip = func(member int) (time.Duration, time.Time) {
		if member == peer.index {
			return distantRoundTrip, time.Now()
		}
		return 0, time.Now()
	}
}

// A refused proposer that returns before its rival has finished interrupts that rival in turn.
func TestDistantProposersTakeTurns(t *testing.T) {
	for headStart := time.Duration(0); headStart < 2*distantRoundTrip; headStart += distantRoundTrip / 20 {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			first, second, third := c.owners()
			c.moveApart(third)

			results := make(chan *UnavailableError, 2)
			for _, n := range []*testNode{first, second} {
				n.enqueue(testKey, &pending{
					Request:  register.Request{Kind: register.Put, ID: vclock.NewRequestID(), Stamp: time.Now().UnixMilli()},
					deadline: time.Now().Add(30 * time.Second),
					done:     func(_ Response, err *UnavailableError) { results <- err },
				})
				time.Sleep(headStart)
			}

			for range cap(results) {
				if err := <-results; err != nil {
					t.Errorf("with a head start of %v, a write failed: %v", headStart, err)
				}
			}
		})
	}
}

// On these links, every refusal of a stamp takes longer than maxRestampDelay.
func TestDistantKeyStaysWritableAfterAStampFromTheFuture(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.clockOffset.Store(int64(10 * time.Hour))
		first.do(withID(put("a"), 1, 2)).must(t, register.Applied)
		first.clockOffset.Store(int64(11 * time.Hour))
		first.do(remove()).must(t, register.Applied)
		first.clockOffset.Store(0)
		c.moveApart(third)
		first.busy.Store(true) // It shows signs of life, so no other owner is tried.

		write := func(r Request) outcome {
			r.Timeout = 30 * time.Second
			return second.do(r)
		}
		write(put("b")).must(t, register.Applied)
		write(withID(put("c"), 2, 1)).must(t, register.Applied)

		// A first attempt that is late even for this distance may have been overtaken by its retry.
		late := maxRestampDelay + restampRoundTrips*distantRoundTrip
		c.setFault(fault{delay: late}, isSubmitTo(first))
		write(withID(put("a"), 1, 1)).must(t, register.Forgotten)
	})
}

// The refusal of a stamp does not wait for the third owner. If that owner's distance extended the
// limit, a first attempt that its retry has overtaken would replace a later write.
func TestOneDistantOwnerDoesNotExtendTheRestampLimit(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		second.regardAsDistant(third)

		first.clockOffset.Store(int64(time.Hour))
		first.do(withID(put("old"), 2, 2)).must(t, register.Applied)
		time.Sleep(6 * time.Minute) // The next write removes that entry from the table.

		held := make(chan struct{})
		isFirstAttempt := func(m message) bool { return m.kind == cluster.KindSubmit && m.from == second }
		c.setFault(fault{holdRequest: held}, isFirstAttempt)
		first.busy.Store(true)
		request := withID(put("a"), 1, 1)
		request.Timeout = 30 * time.Second
		overtaken := second.start(request)
		time.Sleep(distantRoundTrip)

		c.byPreference[3].do(withID(put("a"), 1, 2)).must(t, register.Applied)
		first.do(put("later")).must(t, register.Applied)
		close(held)

		(<-overtaken).must(t, register.Forgotten)
		first.do(get()).mustRead(t, "later")
	})
}

func TestRefusalRoundTripIncludesTheLinksThatTheRefusalNeeds(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		check := func(receiver, distant *testNode, want time.Duration) {
			t.Helper()
			receiver.regardAsDistant(distant)

			rt, err := receiver.routeFor(testKey)
			if err != nil {
				t.Fatal(err)
			}
			if got := rt.refusalRoundTrip(); got != want {
				t.Errorf("the round trip is %v, want %v", got, want)
			}
		}

		check(second, first, distantRoundTrip) // The proposer is distant.
		check(first, second, 0)
		third.suspected.Store(true)
		check(first, second, distantRoundTrip) // The majority needs the distant owner.
	})
}
