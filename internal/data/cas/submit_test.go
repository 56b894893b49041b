package cas

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func isSubmitTo(n *testNode) func(message) bool {
	return func(m message) bool { return m.kind == cluster.KindSubmit && m.to == n }
}

func TestFailover(t *testing.T) {
	const secondOwner = 3 * roundTrip // a forward, a prepare and an accept
	for name, test := range map[string]struct {
		fault      fault
		down, busy bool
		want       time.Duration
	}{
		"open circuit breaker": {fault: fault{notSent: true}, want: secondOwner},
		"down":                 {fault: fault{dropRequest: true}, down: true, want: secondOwner},
		"silent":               {fault: fault{dropRequest: true}, want: silenceTimeout + secondOwner},
		"signs of life":        {fault: fault{dropRequest: true}, busy: true, want: testTimeout/attemptShares + secondOwner},
		// The first owner has applied the write, and the second owner finds it with a read.
		"reset":      {fault: fault{reset: true}, want: 3*roundTrip + 2*roundTrip},
		"lost reply": {fault: fault{dropReply: true}, want: silenceTimeout + 2*roundTrip},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, func(t *testing.T, c *testCluster) {
				first, client := c.byPreference[0], c.byPreference[3]
				if first.busy.Store(test.busy); test.down {
					c.reportDown(first)
				}
				c.setFault(test.fault, isSubmitTo(first))
				o := client.do(put("a", ifAbsent)).must(t, register.Applied)
				if read := client.do(get()).mustRead(t, "a"); o.took != test.want || read.Version != o.Version {
					t.Errorf("the write took %v, want %v; its version is %d, and that of the key is %d", o.took, test.want, o.Version, read.Version)
				}
			})
		})
	}
}

// An owner whose circuit breaker is open gets a write only after it has responded to a probe.
func TestWritesToUnresponsiveOwners(t *testing.T) {
	for name, via := range map[string]int{"through an owner": 0, "through another node": 3} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, func(t *testing.T, c *testCluster) {
				client := c.byPreference[via]
				client.do(put("old")).must(t, register.Applied)
				for _, n := range c.nodes {
					n.suspected.Store(true)
				}
				c.isolate(fault{dropRequest: true}, client)
				client.do(put("lost")).mustFail(t, notApplied)

				// The breakers are still open. The client's own store fails, so another owner has to propose.
				c.setFaults(nil)
				client.store.rejectVotes(storage.Prepare, storage.ErrBusy)
				client.do(get()).mustRead(t, "old")
				client.do(put("new")).must(t, register.Applied)
				client.do(put("again", ifAbsent)).must(t, register.Refused)
				client.do(get()).mustRead(t, "new")
			})
		})
	}
}

// The first attempt is refused while the lock is held. The second attempt is applied after the release.
func TestRefusalOfAnEarlierAttemptDoesNotCount(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.do(put("holder")).must(t, register.Applied)
		held := map[*testNode]chan struct{}{first: make(chan struct{}), second: make(chan struct{})}
		c.setFaults(func(m message) fault {
			if m.kind == cluster.KindSubmit {
				return fault{holdRequest: held[m.to]}
			}
			return fault{}
		})
		done := c.byPreference[3].start(put("waiter", ifAbsent))
		time.Sleep(silenceTimeout + roundTrip)
		close(held[first])
		time.Sleep(10 * roundTrip)
		first.do(remove()).must(t, register.Applied)
		close(held[second])
		(<-done).must(t, register.Applied)
		first.do(get()).mustRead(t, "waiter")
	})
}

func TestDelayedAttemptHasNoEffect(t *testing.T) {
	for name, test := range map[string]struct {
		request Request
		want    register.Outcome
		retries int           // how many other retries the key sees before the attempt arrives
		delay   time.Duration // and how much time passes
	}{
		"after a refusal":          {request: put("late", ifAbsent), want: register.Refused},
		"after a write":            {request: put("late"), want: register.Applied},
		"displaced from the table": {request: put("late"), want: register.Applied, retries: register.TableSize},
		"expired in the table":     {request: put("late", ifAbsent), want: register.Refused, delay: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, func(t *testing.T, c *testCluster) {
				first, held := c.byPreference[0], make(chan struct{})
				first.do(put("a")).must(t, register.Applied)
				c.setFault(fault{holdRequest: held}, isSubmitTo(first))
				c.byPreference[3].do(test.request).must(t, test.want)
				for i := range test.retries {
					first.do(withID(put("b"), byte(i+1), 2)).must(t, register.Applied)
				}
				time.Sleep(test.delay)
				first.do(remove()).must(t, register.Applied)
				close(held)
				c.settle()
				first.do(get()).mustRead(t, "")
			})
		})
	}
}

func TestRetriesOfAClient(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		original := first.do(withID(put("a", ifAbsent), 1, 1)).must(t, register.Applied)
		first.do(put("b")).must(t, register.Applied)
		for _, attempt := range []int{0, 2} {
			if o := second.do(withID(put("a", ifAbsent), 1, attempt)).must(t, register.Applied); o.Version != original.Version {
				t.Errorf("the retry has the version %d, want %d", o.Version, original.Version)
			}
		}
		second.do(withID(put("different", ifAbsent), 1, 2)).must(t, register.Reused)
		for range register.TableSize {
			first.do(put("c")).must(t, register.Applied)
		}
		second.do(withID(put("a", ifAbsent), 1, 3)).must(t, register.Forgotten)
		second.do(get()).mustRead(t, "c")
		if n := second.stats.unknown.Load(); n != 1 {
			t.Errorf("%d unknown outcomes were counted, want 1", n)
		}
	})
}

// A retry that a node with a wrong clock has stamped leaves the table, which then distrusts all earlier stamps.
func TestKeyStaysWritableAfterAStampFromTheFuture(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		const ahead = 365 * 24 * time.Hour
		first.clockOffset.Store(int64(ahead))
		first.do(withID(put("a"), 1, 2)).must(t, register.Applied)
		first.clockOffset.Store(int64(ahead + time.Hour))
		first.do(remove()).must(t, register.Applied)
		first.clockOffset.Store(0)

		first.do(put("b", ifAbsent)).must(t, register.Applied)
		original := second.do(withID(put("c"), 2, 1)).must(t, register.Applied)
		if o := second.do(withID(put("c"), 2, 2)).must(t, register.Applied); o.Version != original.Version {
			t.Errorf("the retry has the version %d, want %d", o.Version, original.Version)
		}
		// A retry, and a first attempt that has waited long enough to be overtaken, may have been applied before.
		second.do(withID(put("a"), 1, 3)).must(t, register.Forgotten)
		second.do(get()).mustRead(t, "c")
		first.busy.Store(true)
		c.setFault(fault{delay: maxRestampDelay}, isSubmitTo(first))
		second.do(withID(put("a"), 1, 1)).must(t, register.Forgotten)
		second.do(get()).mustRead(t, "c")
	})
}

// A first attempt is overtaken by the client's retry, whose entry a proposer with a wrong clock drops at once.
func TestOvertakenAttemptIsNotStampedAgain(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.clockOffset.Store(int64(time.Hour))
		held := make(chan struct{})
		c.setFault(fault{holdRequest: held}, func(m message) bool { return m.kind == cluster.KindSubmit && m.from == second })
		overtaken := second.start(withID(put("a"), 1, 1))
		c.byPreference[2].do(withID(put("a"), 1, 2)).must(t, register.Applied)
		close(held)
		(<-overtaken).must(t, register.Forgotten)
	})
}

func TestFailedWrites(t *testing.T) {
	isPrepare := func(m message) bool { return m.kind == cluster.KindPrepare }
	for name, test := range map[string]struct {
		written      bool // the first owner holds a round
		disturb      func(c *testCluster)
		mayBeApplied bool
		after        string // the value after the network has healed
	}{
		"a minority": {
			disturb: func(c *testCluster) { c.isolate(fault{notSent: true}, c.byPreference[0]) },
		},
		"a minority that holds a round": {
			written: true, after: "old",
			disturb: func(c *testCluster) {
				c.isolate(fault{dropRequest: true}, c.byPreference[0])
				c.reportDown(c.byPreference[1:]...)
			},
		},
		"prepares are reset": {disturb: func(c *testCluster) { c.setFault(fault{reset: true}, isPrepare) }},
		"prepares are lost":  {disturb: func(c *testCluster) { c.setFault(fault{dropRequest: true}, isPrepare) }},
		"full disks": {
			disturb: func(c *testCluster) {
				for _, n := range c.nodes {
					n.store.rejectVotes(storage.Propose, errors.Join(storage.ErrFenced, storage.ErrNoSpace))
				}
			},
		},
		"votes are lost": {
			written: true, mayBeApplied: true, after: "new",
			disturb: func(c *testCluster) { c.isolate(fault{dropReply: true}, c.byPreference[0]) },
		},
		"a stalled disk": {
			written: true, mayBeApplied: true, after: "new",
			disturb: func(c *testCluster) {
				c.isolate(fault{notSent: true}, c.byPreference[0])
				c.byPreference[0].store.pause()
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 3, func(t *testing.T, c *testCluster) {
				first, _, third := c.owners()
				if test.written {
					first.do(put("old")).must(t, register.Applied)
				}
				test.disturb(c)
				if o := first.do(put("new")).mustFail(t, test.mayBeApplied); o.took > testTimeout {
					t.Errorf("the write took %v", o.took)
				}
				first.store.resume()
				c.settle()
				c.isolate(fault{notSent: true}, third) // The read has to ask the first owner.
				first.do(get()).mustRead(t, test.after)
			})
		})
	}
}

// A recovering owner learns from the proposer's store which rounds it may have promised. A proposer must therefore not
// use a round that its own store has not promised.
func TestProposerNeedsItsOwnPromise(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.store.rejectVotes(storage.Prepare, storage.ErrBusy)
		first.do(put("a")).must(t, register.Applied)
		if n := first.stats.proposals.Load(); n != 0 {
			t.Errorf("the first owner has sent %d proposals without its own promise", n)
		}
	})
}

// Clients append their names to a list while the network misbehaves. The final list must have each acknowledged name
// once, and no name whose write was refused or reported as not applied.
func TestOutcomesAreTrueOnAFaultyNetwork(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(12) {
		runCluster(t, 4, func(t *testing.T, c *testCluster) {
			c.nodes[0].do(put("start")).must(t, register.Applied)
			random := rand.New(rand.NewPCG(seed, 1))
			faults := []fault{
				{notSent: true}, {notSent: true}, {dropRequest: true}, {dropReply: true}, {reset: true}, {duplicate: true},
				{delay: 30 * time.Millisecond}, {delay: 2 * silenceTimeout}, {delay: testTimeout},
			}
			faults = append(faults, make([]fault, 4+2*seed)...)
			c.setFaults(func(message) fault { return faults[random.IntN(len(faults))] })
			var (
				clients sync.WaitGroup
				mu      sync.Mutex
				told    = map[string]string{}
			)
			for _, n := range c.nodes {
				clients.Go(func() {
					for i := range 25 {
						if read := n.do(get()); read.err == nil {
							name := fmt.Sprintf("n%d-%d", n.index, i)
							o := n.do(put(bodyOf(read.Value)+" "+name, ifVersion(read.Version)))
							mu.Lock()
							told[name] = o.summary()
							mu.Unlock()
						}
					}
				})
			}
			clients.Wait()
			c.setFaults(nil)
			c.settle()
			list := strings.Fields(bodyOf(c.nodes[0].do(get()).must(t, register.Read).Value))
			for name, summary := range told {
				if counts[summary]++; summary != "unknown" && slices.Contains(list, name) != (summary == "applied") {
					t.Errorf("seed %d: the outcome of %s was %q, but the list is %v", seed, name, summary, list)
				}
			}
		})
	}
	if t.Log(counts); counts["applied"] == 0 || counts["refused"] == 0 || counts["unknown"] == 0 {
		t.Errorf("some outcomes have never occurred: %v", counts)
	}
}

func (o outcome) summary() string {
	e, failed := errors.AsType[*UnavailableError](o.err)
	switch {
	case failed && e.MayBeApplied, o.Outcome == register.Forgotten:
		return "unknown"
	case failed:
		return "not applied"
	case o.Outcome == register.Applied:
		return "applied"
	}
	return "refused"
}

// The second owner must still be able to tell a first attempt from a request that the client may have sent before.
func TestFailoverOfAForgottenRetry(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		first, client := c.byPreference[0], c.byPreference[3]
		create := put("a", ifAbsent)
		client.do(withID(create, 1, 0)).must(t, register.Applied)
		for range register.TableSize {
			client.do(put("b")).must(t, register.Applied)
		}
		c.setFault(fault{dropRequest: true}, isSubmitTo(first))
		client.do(withID(create, 1, 0)).must(t, register.Forgotten)
		client.do(withID(create, 2, 1)).must(t, register.Refused)
	})
}

// timed returns r with an id that its client has created at the given time.
func timed(r Request, createdAt time.Time) Request {
	r.Since = createdAt.Add(-vclock.ClientClockMargin).UnixMilli()
	return r
}

func TestLateRetryWithTimedIDIsNotAppliedAgain(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		createdAt := time.Now()
		second.do(timed(withID(put("old"), 1, 1), createdAt)).must(t, register.Applied)
		for range register.TableSize {
			first.do(put("later")).must(t, register.Applied)
		}
		time.Sleep(2 * retryWindow)

		for _, attempt := range []int{0, 2} {
			second.do(timed(withID(put("old"), 1, attempt), createdAt)).must(t, register.Forgotten)
		}
		second.do(get()).mustRead(t, "later")

		// The first attempt of a recent write has never arrived, and another client's clock is a year behind.
		second.do(timed(withID(put("recent"), 2, 2), time.Now())).must(t, register.Applied)
		second.do(timed(withID(put("slow"), 3, 1), time.Now().AddDate(-1, 0, 0))).must(t, register.Applied)
	})
}

func TestPromptRetryIsSafeIfTheClientsClockIsAhead(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		createdAt := time.Now().Add(10 * time.Second)
		first.do(withID(put("old"), 1, 1)).must(t, register.Applied)
		for range register.TableSize {
			first.do(put("later")).must(t, register.Applied)
		}
		time.Sleep(20 * time.Second)

		first.do(timed(withID(put("old"), 1, 2), createdAt)).must(t, register.Forgotten)
	})
}
