package cas

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
)

func TestWriteThatReachesNoProposerFails(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		other := c.byPreference[3]
		expired := put("a")
		expired.Timeout = 0
		other.do(expired).mustFail(t, notApplied).mustWrap(t, quorum.ErrTimeout)

		c.changeRing(func(doc *ring.Document) {
			for _, owner := range c.byPreference[:3] {
				doc.Members[owner.index].Dead = true
			}
		})
		other.do(put("a")).mustFail(t, notApplied).mustWrap(t, errNoMajority)
	})
}

func TestWriteIsNotProposedAfterItsClientHasGivenUp(t *testing.T) {
	runCluster(t, 1, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		ctx := sender.NewContext(t.Context(), leavingSender{})
		_, err := n.Do(ctx, put("departed"))
		outcome{err: err}.mustFail(t, notApplied).mustWrap(t, sender.ErrLeft)

		// This write expires in the queue, and then shares its round with a request that still waits.
		n.store.pause()
		n.start(put("a"))
		expiring := put("expired")
		expiring.Timeout = roundTrip
		n.do(expiring).mustFail(t, unknown)
		read := n.propose(register.Request{Kind: register.Get})

		n.store.resume()
		(<-read).mustRead(t, "a")
	})
}

// The latest attempt has certainly had no effect, but the replies to the earlier ones leave doubt.
func TestUnknownOutcomeOfOneAttemptIsKept(t *testing.T) {
	forgotten := proposerReply{Response: Response{Result: register.Result{Outcome: register.Forgotten}}}
	lost := proposerReply{err: &UnavailableError{MayBeApplied: true}}

	for _, first := range []proposerReply{forgotten, lost} {
		u := submission{request: register.Request{Kind: register.Put}, candidates: []int{0, 1, 2}, tried: 3, latest: 2, waiting: 3}
		u.addReply(first)
		u.addReply(proposerReply{attempt: 1, Response: Response{Result: register.Result{Outcome: register.Refused}}})
		u.addReply(proposerReply{attempt: 2, err: &UnavailableError{}})

		outcome{err: u.fail(errNoMajority)}.mustFail(t, unknown)
	}
}

// The old ring may already count as drained when the round registers itself.
func TestRoundDoesNotStartUnderAReplacedRing(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		changeOnce := sync.OnceValue(func() *ring.Ring { return c.changeRing(func(*ring.Document) {}) })
		first.cfg.View = func() *quorum.View {
			defer changeOnce()
			return first.view.Load()
		}

		written := (<-first.propose(proposedPut("a"))).must(t, register.Applied)
		if want := changeOnce().Version(); written.Receipt.Ring != want {
			t.Errorf("the round has used the ring %d, want %d", written.Receipt.Ring, want)
		}
	})
}

// A proposal that arrives after a later tombstone has been reaped would resurrect the value.
func TestReapingWaitsForAProposalInFlight(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, third := c.owners()
		c.isolate(fault{delay: time.Second}, third)
		first.do(put("a")).must(t, register.Applied)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if err := first.grace.Wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the grace period has ended with %v before the proposal has arrived", err)
		}
	})
}

// The key has forgotten the first attempt, and the retry gets no reply from the first owner.
func TestFailoverKeepsTheAgeOfARetry(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.do(withID(put("once"), 1, 1)).must(t, register.Applied)
		for range register.TableSize {
			first.propose(proposedPut("later"))
		}
		c.settle()

		c.isolate(fault{dropRequest: true}, first)
		second.do(withID(put("once"), 1, 2)).must(t, register.Forgotten)
	})
}
