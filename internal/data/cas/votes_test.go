package cas

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// storageKey returns the key under which the node stores testKey.
func (n *testNode) storageKey() storage.Key {
	name := testKey.Name()
	return storage.Key{Partition: n.view.Load().Ring.Partition(name), Name: name}
}

func ignoreVote(storage.VoteResult, error) {}

// promise makes the node promise a round for testKey to a proposer that then disappears.
func (n *testNode) promise(round uint64) {
	n.store.Vote(storage.Vote{Key: n.storageKey(), Kind: storage.Prepare, Round: round, Done: ignoreVote})
}

// accept is like promise, but for a proposal.
func (n *testNode) accept(o vclock.Object) {
	n.store.Vote(storage.Vote{Key: n.storageKey(), Kind: storage.Accept, Object: o, Done: ignoreVote})
}

func (n *testNode) replica() (r register.Replica) {
	n.store.with(func() { r = n.store.peek(n.storageKey()).Replica })
	return r
}

// firstProposal returns the first proposal of a round.
func firstProposal(round uint64, body string) vclock.Object {
	ballot := register.StartOfRound(round) + 1
	state := register.State{Ballot: ballot, Version: uint64(ballot), Value: &register.Value{Body: []byte(body)}}
	return state.Object()
}

func proposedPut(body string) register.Request {
	value := register.Value{Body: []byte(body)}
	return register.Request{Kind: register.Put, Value: value, ID: vclock.NewRequestID(), Stamp: time.Now().UnixMilli()}
}

// A proposal that has reached the store may take effect, so the outcome shows whether there was one.
func TestProposerWaitsForItsOwnPromise(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.store.pause()

		(<-first.propose(proposedPut("a"))).mustFail(t, notApplied).mustWrap(t, quorum.ErrTimeout)
	})
}

func TestProposalIsSentOnlyIfTheLocalStoreGrantsIt(t *testing.T) {
	for cause, mayBeApplied := range map[error]bool{
		storage.ErrBusy:       notApplied,
		storage.ErrRecovering: notApplied,
		storage.ErrFenced:     unknown,
	} {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			first, _, _ := c.owners()
			first.store.rejectVotes(storage.Propose, cause)

			(<-first.propose(proposedPut("a"))).mustFail(t, mayBeApplied).mustWrap(t, cause)
			if n := c.sentOf(cluster.KindAccept); n != 0 {
				t.Errorf("%d accepts were sent after the error %v", n, cause)
			}
		})
	}
}

// The store stops being the holder between the proposer's peek and its proposal.
func TestProposerThatHasLostItsRoundPreparesAgain(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.do(put("a")).must(t, register.Applied)
		first.store.pause()
		done := first.propose(proposedPut("b"))
		synctest.Wait()

		first.store.with(func() { first.store.run++ })
		first.store.resume()

		written := (<-done).must(t, register.Applied)
		if version := register.Ballot(written.Version); version.Round() != 2 {
			t.Errorf("the write has the version %v, want one of the round 2", version)
		}
	})
}

func TestStopLeavesTheOutcomeOfAProposalUnknown(t *testing.T) {
	for name, stall := range map[string]func(*testNode){
		"at the local store":  func(n *testNode) { n.store.pause() },
		"at the other owners": func(n *testNode) { n.c.isolate(fault{dropRequest: true}, n) },
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 3, func(t *testing.T, c *testCluster) {
				first, _, _ := c.owners()
				first.do(put("a")).must(t, register.Applied)
				stall(first)
				done := first.propose(proposedPut("b"))
				synctest.Wait()

				first.Stop()
				(<-done).mustFail(t, unknown).mustWrap(t, quorum.ErrClosed)
			})
		})
	}
}

func TestReceiptCountsOnlyStoredVotes(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		second.store.rejectVotes(storage.Accept, storage.ErrFenced)
		c.isolate(fault{delay: roundTrip}, third)

		want := quorum.Receipt{Replicas: 2, Primaries: 2, Durable: 2, N: 3, Ring: 7}
		if got := (<-first.propose(proposedPut("a"))).must(t, register.Applied).Receipt; got != want {
			t.Errorf("the receipt is %+v, want %+v", got, want)
		}

		third.store.rejectVotes(storage.Accept, storage.ErrFenced)
		(<-first.propose(proposedPut("b"))).mustFail(t, unknown).mustWrap(t, errNoMajority)
	})
}

func TestProposerWithAnOutdatedRingGetsNoVotes(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.do(put("a")).must(t, register.Applied)
		c.settle()
		before := second.replica()

		outdated := first.view.Load()
		c.changeRing(func(*ring.Document) {})
		c.changeRing(func(*ring.Document) {})
		first.view.Store(outdated)

		(<-first.propose(proposedPut("b"))).mustFail(t, unknown)
		if after := second.replica(); after != before {
			t.Errorf("the replica has changed from %+v to %+v", before, after)
		}
	})
}

func TestNodeThatIsNoOwnerRefusesEveryStep(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		other := c.byPreference[3]
		request := voteRequest{key: other.storageKey(), round: 1, object: firstProposal(1, "a")}

		for _, kind := range []cluster.Kind{cluster.KindPeek, cluster.KindPrepare, cluster.KindAccept} {
			response, err := c.byPreference[0].call(t.Context(), other.uuid(), kind, request.encode())
			if err != nil {
				t.Fatal(err)
			}
			if _, err := decodeVoteReply(response); err == nil || c.changes() != 0 {
				t.Errorf("a request of kind %d has the error %v after %d writes", kind, err, c.changes())
			}
		}
	})
}

func TestRefusedProposerSkipsToThePromisedRound(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.RaiseFloorsTo(t.Context(), uuidsOf(second, third), 1_000_000)

		(<-first.propose(proposedPut("a"))).must(t, register.Applied)
	})
}

// Each copy has arrived after a later promise, so the proposal is not chosen, and may still lose.
func TestReadDoesNotCountCopiesAsVotes(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.accept(firstProposal(1, "a"))
		for _, n := range []*testNode{second, third} {
			n.promise(2)
			n.accept(firstProposal(1, "a"))
		}
		c.setFault(fault{notSent: true}, func(m message) bool { return m.kind != cluster.KindPeek })

		first.do(get()).mustFail(t, notApplied)
	})
}

func TestReadReturnsTheStateOfTheMajority(t *testing.T) {
	for _, localRound := range []uint64{1, 3} {
		runCluster(t, 3, func(t *testing.T, c *testCluster) {
			first, second, third := c.owners()
			first.accept(firstProposal(localRound, "local"))
			second.accept(firstProposal(2, "chosen"))
			third.accept(firstProposal(2, "chosen"))

			first.do(get()).mustRead(t, "chosen")
		})
	}
}

func TestCanceledReadDoesNotReportAMissingKey(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), oneWay)
		defer cancel()

		_, err := c.nodes[0].Do(ctx, get())
		outcome{err: err}.mustFail(t, notApplied).mustWrap(t, context.DeadlineExceeded)
	})
}

func TestMalformedStateIsNotTakenForAMissingKey(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		malformed := firstProposal(1, "a")
		malformed.Siblings[0].Meta = nil
		second.accept(malformed)
		third.accept(malformed)

		second.do(get()).mustFail(t, notApplied).mustWrap(t, register.ErrMalformed)
		for _, n := range []*testNode{second, first} {
			(<-n.propose(proposedPut("b"))).mustFail(t, notApplied).mustWrap(t, register.ErrMalformed)
		}
	})
}

// leavingSender waits until the given time.
type leavingSender time.Time

func (s leavingSender) HasLeft() bool { return time.Now().After(time.Time(s)) }

func TestWriteIsNotProposedIfItsSenderLeavesDuringThePrepare(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		failure := make(chan *UnavailableError, 1)
		first.enqueue(testKey, &pending{
			Request:  proposedPut("a"),
			deadline: time.Now().Add(testTimeout),
			sender:   leavingSender(time.Now().Add(oneWay)),
			done:     func(_ Response, err *UnavailableError) { failure <- err },
		})

		if err := <-failure; err == nil || err.MayBeApplied || !errors.Is(err, sender.ErrLeft) {
			t.Errorf("the write has the error %#v, want that its sender has left", err)
		}
		first.do(get()).mustRead(t, "")
	})
}

func TestVotedIsCalledForEachStoredVote(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		var calls [3]atomic.Int64
		for i, n := range c.byPreference {
			n.cfg.Voted = func() { calls[i].Add(1) }
		}
		first, _, refusing := c.owners()
		refusing.promise(9)
		c.isolate(fault{delay: roundTrip}, refusing)

		first.do(put("a")).must(t, register.Applied)
		c.settle()

		for i, want := range []int64{2, 2, 0} {
			if got := calls[i].Load(); got != want {
				t.Errorf("owner %d has reported %d votes, want %d", i, got, want)
			}
		}
	})
}
