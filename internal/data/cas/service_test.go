package cas

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func TestLifeOfAKeyOnRealStores(t *testing.T) {
	open := func(t *testing.T) Store {
		s, err := storage.Open(storage.Config{Dir: t.TempDir(), MemTableBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
		return s
	}
	runClusterWithStores(t, 4, open, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		other := c.byPreference[3]
		other.do(get()).mustRead(t, "")
		other.do(remove()).must(t, register.NotFound)

		create := put(strings.Repeat("large", 60_000), ifAbsent)
		create.Value.ContentType, create.Value.Meta = "text/plain", []vclock.Pair{{Name: "z", Value: "1"}, {Name: "a", Value: "2"}}
		created := other.do(create).must(t, register.Applied)
		for _, n := range c.nodes {
			got := n.do(get()).must(t, register.Read)
			if create.Value.Time = got.Value.Time; got.Version != created.Version || !reflect.DeepEqual(*got.Value, create.Value) {
				t.Fatalf("n%d has read the version %d with %v, want %d", n.index, got.Version, got.Value.Meta, created.Version)
			}
		}
		if got := second.do(put("x", register.Condition{}, ifAbsent)).must(t, register.Refused); got.Condition != 1 || got.Version != created.Version {
			t.Errorf("the refusal is %+v", got.Result)
		}
		swapped := second.do(put("b", ifVersion(created.Version))).must(t, register.Applied)
		c.isolate(fault{notSent: true}, first)
		deleted := other.do(remove(ifVersion(swapped.Version))).must(t, register.Applied)
		c.setFaults(nil)
		first.do(get()).mustRead(t, "")
		again := first.do(put("c", ifAbsent)).must(t, register.Applied)
		if created.Version >= swapped.Version || swapped.Version >= deleted.Version || deleted.Version >= again.Version {
			t.Errorf("the versions do not rise: %d, %d, %d, %d", created.Version, swapped.Version, deleted.Version, again.Version)
		}
		if created.Rounds != 2 || swapped.Rounds != 1 {
			t.Errorf("the first writes took %d and %d rounds, want 2 and 1", created.Rounds, swapped.Rounds)
		}
	})
}

func TestRoundTrips(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		check := func(what string, o outcome, rounds, forwards int) {
			t.Helper()
			if o.err != nil || o.Rounds != rounds || o.took != time.Duration(rounds+forwards)*roundTrip {
				t.Errorf("%s took %d rounds and %v (%v), want %d rounds and %d forwards", what, o.Rounds, o.took, o.err, rounds, forwards)
			}
		}
		o := first.do(put("a"))
		check("the first write", o, 2, 0)
		if want := (quorum.Receipt{Replicas: 2, Primaries: 2, Durable: 2, N: 3, Ring: 7}); !reflect.DeepEqual(o.Receipt, want) {
			t.Errorf("the receipt is %+v, want %+v", o.Receipt, want)
		}
		check("a later write", first.do(put("b", ifVersion(o.Version))), 1, 0)
		check("a forwarded write", second.do(put("c")), 1, 1)
		check("a read", second.do(get()), 1, 0)
		if prepares, peeks := c.sentOf(cluster.KindPrepare), c.sentOf(cluster.KindPeek); prepares != 2 || peeks != 1 {
			t.Errorf("%d prepares and %d peeks were sent, want 2 and 1", prepares, peeks)
		}
		first.store.with(func() { first.store.run++ })
		check("a write after a restart", first.do(put("d")), 2, 0)
	})
}

func TestSingleNode(t *testing.T) {
	runCluster(t, 1, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.do(put("a", ifAbsent)).must(t, register.Applied)
		n.do(put("b", ifAbsent)).must(t, register.Refused)
		n.do(get()).mustRead(t, "a")
	})
}

func TestReadsAndWaitingForALockWriteNothing(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		for _, n := range c.nodes {
			n.do(get()).mustRead(t, "")
			n.do(remove()).must(t, register.NotFound)
			n.do(put("x", ifVersion(1))).must(t, register.Refused)
		}
		if c.settle(); c.changes() != 0 {
			t.Errorf("requests for a missing key have written %d records", c.changes())
		}
		c.nodes[0].do(put("holder", ifAbsent)).must(t, register.Applied)
		c.settle()
		before := c.changes()
		for _, n := range c.nodes {
			n.do(get()).mustRead(t, "holder")
			n.do(put("waiter", ifAbsent)).must(t, register.Refused)
			n.do(withID(put("waiter", ifAbsent), 1, 1)).must(t, register.Refused)
		}
		if c.settle(); c.changes() != before {
			t.Errorf("reads and refusals have written %d records", c.changes()-before)
		}
	})
}

// The first owner has missed a delete, so its own state would refuse the write.
func TestStaleProposerDoesNotRefuse(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, _ := c.owners()
		first.do(put("old")).must(t, register.Applied)
		c.isolate(fault{notSent: true}, first)
		second.do(remove()).must(t, register.Applied)
		c.setFaults(nil)
		first.do(put("new", ifAbsent)).must(t, register.Applied)
	})
}

func TestReadSettlesAnUnfinishedWrite(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.do(put("old")).must(t, register.Applied)
		c.isolate(fault{notSent: true}, first)
		first.do(put("new")).mustFail(t, unknown)
		second.do(get()).mustRead(t, "old")
		c.isolate(fault{dropRequest: true}, third)
		second.do(get()).mustRead(t, "new")
		c.isolate(fault{dropRequest: true}, first)
		third.do(get()).mustRead(t, "new")
	})
}

func TestReadDoesNotWaitForASilentOwner(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.do(put("a")).must(t, register.Applied)
		c.isolate(fault{dropRequest: true}, first)
		if o := c.byPreference[3].do(get()).mustRead(t, "a"); o.took != minHedgeDelay+roundTrip {
			t.Errorf("the read took %v", o.took)
		}
	})
}

func TestWaitingRequestsShareAProposal(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		var writes, reads []<-chan outcome
		for i := range 1 + 2*register.MaxWrites + 1 {
			writes, reads = append(writes, first.start(put(fmt.Sprint(i)))), append(reads, first.start(get()))
		}
		start := (<-writes[0]).must(t, register.Applied).Version
		for i, done := range writes[1:] {
			if o := (<-done).must(t, register.Applied); o.Version != start+uint64(i)+1 {
				t.Errorf("write %d has the version %d after %d", i+1, o.Version, start)
			}
		}
		for _, done := range reads {
			if o := (<-done).must(t, register.Read); o.Value != nil && bodyOf(o.Value) != fmt.Sprint(o.Version-start) {
				t.Errorf("read %q with the version %d", o.Value.Body, o.Version)
			}
		}
		// A read that meets a proposal in flight may need a proposal of its own.
		if n := first.stats.proposals.Load(); n < 4 || n > 6 {
			t.Errorf("%d writes took %d proposals", len(writes), n)
		}
	})
}

func TestRacingCreatorsHaveOneWinner(t *testing.T) {
	for name, start := range map[string]func(c *testCluster, i int) <-chan outcome{
		"through all nodes": func(c *testCluster, i int) <-chan outcome { return c.nodes[i%4].start(put(fmt.Sprint(i), ifAbsent)) },
		"at duelling proposers": func(c *testCluster, i int) <-chan outcome {
			r := put(fmt.Sprint(i), ifAbsent)
			return c.byPreference[i%3].propose(register.Request{
				Kind: r.Kind, Value: r.Value, Conditions: r.Conditions, ID: vclock.NewRequestID(), Stamp: time.Now().UnixMilli(),
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 4, func(t *testing.T, c *testCluster) {
				var racers []<-chan outcome
				for i := range 16 {
					racers = append(racers, start(c, i))
				}
				var winners []string
				for i, done := range racers {
					if o := <-done; o.Outcome == register.Applied {
						winners = append(winners, fmt.Sprint(i))
					} else {
						o.must(t, register.Refused)
					}
				}
				if len(winners) != 1 {
					t.Fatalf("the winners are %v", winners)
				}
				c.nodes[0].do(get()).mustRead(t, winners[0])
			})
		})
	}
}

func TestDuellingProposersFinish(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		versions := map[uint64]bool{}
		for range 20 {
			var duel []<-chan outcome
			for _, n := range c.nodes {
				duel = append(duel, n.propose(register.Request{Kind: register.Put, ID: vclock.NewRequestID(), Stamp: time.Now().UnixMilli()}))
			}
			for _, done := range duel {
				versions[(<-done).must(t, register.Applied).Version] = true
			}
		}
		if refusals := c.nodes[0].stats.refusedRounds.Load(); len(versions) != 60 || refusals == 0 {
			t.Errorf("60 writes have %d versions, and n0 was refused %d times", len(versions), refusals)
		}
	})
}

func TestExpiryIsAWrite(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		third.clockOffset.Store(int64(-time.Hour))
		lease := put("lease")
		lease.Value.Expiry = time.Now().Add(time.Minute).UnixMilli()
		version := first.do(lease).must(t, register.Applied).Version

		second.clockOffset.Store(int64(time.Hour))
		second.do(get()).mustRead(t, "lease") // The clock of the proposer decides.
		time.Sleep(time.Minute)
		third.do(get()).mustRead(t, "lease")
		second.do(get()).mustRead(t, "")
		third.do(get()).mustRead(t, "")
		if s := second.state(); s.Value != nil || s.Version <= version {
			t.Errorf("the state after the expiry is %+v", s)
		}
		third.do(put("renewed", ifVersion(version))).must(t, register.Refused)
	})
}

// replaceTwoOwners starts a membership change in which c.byPreference[0] stays, 1 and 2 leave, and 3 and 4 join. Each
// placement then has a majority that shares no member with the other placement.
func (c *testCluster) replaceTwoOwners(stage ring.Stage) {
	c.changeRing(func(doc *ring.Document) {
		doc.Stage = stage
		for i, status := range []ring.Status{ring.StatusMember, ring.StatusLeaving, ring.StatusLeaving, ring.StatusJoining, ring.StatusJoining} {
			doc.Members[c.byPreference[i].index].Status = status
		}
	})
}

func TestJointQuorums(t *testing.T) {
	for name, test := range map[string]struct {
		unreachable []int // by preference; 0 stays, 1 and 2 leave, and 3 and 4 join
		available   bool
	}{
		"a majority of both":       {[]int{2, 4}, true},
		"only the current owners":  {[]int{3, 4}, false},
		"only the next owners":     {[]int{1, 2}, false},
		"all but the common owner": {[]int{0}, true},
	} {
		for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
			t.Run(name+"/"+string(stage), func(t *testing.T) {
				runCluster(t, 5, func(t *testing.T, c *testCluster) {
					c.nodes[0].do(put("before")).must(t, register.Applied)
					c.replaceTwoOwners(stage)
					var unreachable []*testNode
					for _, i := range test.unreachable {
						unreachable = append(unreachable, c.byPreference[i])
					}
					c.isolate(fault{notSent: true}, unreachable...)
					client := c.byPreference[0]
					if client == unreachable[0] {
						client = c.byPreference[3]
					}
					if test.available {
						client.do(get()).mustRead(t, "before")
						client.do(put("during", register.Condition{})).must(t, register.Applied)
						client.do(get()).mustRead(t, "during")
						return
					}
					client.do(get()).mustFail(t, notApplied)
					for range 2 { // The first write may skip the prepare.
						if o := client.do(put("during")); o.err == nil {
							t.Errorf("a write has succeeded with %+v", o.Receipt)
						}
					}
				})
			})
		}
	}
}

// The owners of one placement miss the messages of a single step. The messages are lost without an error, so only the count
// of the votes can stop the request.
func TestEachStepWaitsForBothPlacements(t *testing.T) {
	for name, step := range map[string]struct {
		lost         []cluster.Kind
		request      Request
		mayBeApplied bool
	}{
		"read":    {[]cluster.Kind{cluster.KindPeek, cluster.KindPrepare}, get(), notApplied}, // A failed read tries a round.
		"prepare": {[]cluster.Kind{cluster.KindPrepare}, put("a"), notApplied},
		"accept":  {[]cluster.Kind{cluster.KindAccept}, put("a"), unknown},
	} {
		for placement, silent := range map[string]int{"leaving": 1, "joining": 3} {
			for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
				t.Run(name+"/"+placement+"/"+string(stage), func(t *testing.T) {
					runCluster(t, 5, func(t *testing.T, c *testCluster) {
						c.replaceTwoOwners(stage)
						c.setFaults(func(m message) fault {
							return fault{
								notSent:     m.kind == cluster.KindSubmit, // Only the common owner proposes.
								dropRequest: slices.Contains(step.lost, m.kind) && slices.Contains(c.byPreference[silent:silent+2], m.to),
							}
						})
						c.byPreference[0].do(step.request).mustFail(t, step.mayBeApplied)
					})
				})
			}
		}
	}
}

func TestForceRemovedOwnersCountTowardsTheMajority(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		c.changeRing(func(doc *ring.Document) { doc.Members[first.index].Dead = true })
		c.setFaults(func(m message) fault {
			if m.to == first {
				t.Errorf("a message of kind %d went to the force-removed owner", m.kind)
			}
			return fault{}
		})
		third.do(put("a")).must(t, register.Applied)
		c.changeRing(func(doc *ring.Document) { doc.Members[second.index].Dead = true })
		third.do(put("b")).mustFail(t, notApplied)
		third.do(get()).mustFail(t, notApplied)
	})
}

func TestRingChangeWaitsForARound(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		done := first.start(put("a"))
		version := c.changeRing(func(*ring.Document) {}).Version()
		if first.Drained(version) {
			t.Error("the old ring is drained during a round")
		}
		(<-done).must(t, register.Applied)
		if c.settle(); !first.Drained(version) {
			t.Error("the old ring is not drained after the round")
		}
	})
}

func TestOnlyOpenTypesAreServed(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		for _, r := range []Request{get(), put("a")} {
			for _, r.Key.Type = range []string{"reserved", ring.DefaultType} {
				c.nodes[0].do(r).mustFail(t, notApplied).mustWrap(t, ErrNotConsistent)
			}
			c.nodes[1].view.Store(nil)
			c.nodes[1].do(r).mustFail(t, notApplied).mustWrap(t, quorum.ErrNotReady)
		}
	})
}

func TestOnlyOwnersVote(t *testing.T) {
	runCluster(t, 4, func(t *testing.T, c *testCluster) {
		v := c.byPreference[0].view.Load()
		keyOf := func(k ring.Key) storage.Key {
			return storage.Key{Partition: v.Ring.Partition(k.Name()), Name: k.Name()}
		}
		key, version := keyOf(testKey), v.Ring.Version()
		for name, test := range map[string]struct{ got, want error }{
			"an owner":          {checkOwner(v, version, key), nil},
			"another member":    {checkOwner(c.byPreference[3].view.Load(), version, key), errWrongRing},
			"an unknown ring":   {checkOwner(v, version-1, key), errWrongRing},
			"a wrong partition": {checkOwner(v, version, storage.Key{Partition: key.Partition ^ 1, Name: key.Name}), errWrongRing},
			"a reserved type":   {checkOwner(v, version, keyOf(ring.Key{Type: "reserved", Bucket: "b", Key: "k"})), ErrNotConsistent},
			"no ring":           {checkOwner(nil, version, key), quorum.ErrNotReady},
		} {
			if test.got != test.want {
				t.Errorf("%s: the error is %v, want %v", name, test.got, test.want)
			}
		}
	})
}

func TestFullQueue(t *testing.T) {
	for name, test := range map[string]struct {
		body     []byte
		accepted int
	}{
		"requests": {nil, 1 + maxPendingPerKey},
		"bytes":    {make([]byte, maxPendingBytes/4+1), 4},
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 1, func(t *testing.T, c *testCluster) {
				n, r := c.nodes[0], put("")
				r.Value.Body = test.body
				n.store.pause()
				var waiting []<-chan outcome
				for range test.accepted {
					waiting = append(waiting, n.start(r))
				}
				n.do(r).mustFail(t, notApplied).mustWrap(t, quorum.ErrOverloaded)
				n.store.resume()
				for _, done := range waiting {
					(<-done).must(t, register.Applied)
				}
				c.settle()
				n.do(put("later")).must(t, register.Applied)
			})
		})
	}
}

func TestStopFailsWaitingRequests(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		first.do(put("a")).must(t, register.Applied)
		c.isolate(fault{dropRequest: true}, first)
		proposed, read := first.start(put("b")), first.start(get())
		queued := first.propose(register.Request{Kind: register.Delete, ID: vclock.NewRequestID(), Stamp: time.Now().UnixMilli()})
		start := time.Now()
		first.Stop()
		(<-proposed).mustFail(t, unknown).mustWrap(t, quorum.ErrClosed)
		(<-read).mustFail(t, notApplied).mustWrap(t, quorum.ErrClosed)
		(<-queued).mustFail(t, notApplied).mustWrap(t, quorum.ErrClosed)
		submitted := c.sentOf(cluster.KindSubmit)
		first.do(put("c")).mustFail(t, notApplied).mustWrap(t, quorum.ErrClosed)
		if first.Close(); time.Since(start) != 0 {
			t.Errorf("stopping and closing took %v", time.Since(start))
		}
		if s := first.state(); bodyOf(s.Value) != "b" || c.sentOf(cluster.KindSubmit) != submitted {
			t.Errorf("the service has gone on after Stop, and its state is %+v", s)
		}
	})
}

func TestCanceledRequest(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, _, _ := c.owners()
		ctx, cancel := context.WithTimeout(context.Background(), oneWay)
		defer cancel()
		for _, mayBeApplied := range []bool{unknown, notApplied} { // The context ends during the first request.
			_, err := first.Do(ctx, put(fmt.Sprint(mayBeApplied)))
			outcome{err: err}.mustFail(t, mayBeApplied).mustWrap(t, context.DeadlineExceeded)
		}
		c.settle()
		first.do(get()).mustRead(t, "true")
	})
}

func TestRaisedFloorsEndARound(t *testing.T) {
	runCluster(t, 3, func(t *testing.T, c *testCluster) {
		first, second, third := c.owners()
		first.do(put("a")).must(t, register.Applied)
		c.isolate(fault{notSent: true}, first)
		raised, err := second.RaiseFloors(context.Background(), []string{first.uuid(), third.uuid()}, 40)
		if err != nil || len(raised) != 1 || raised[0] != third.uuid() || second.store.Acceptor().Floor != 41 || third.store.Acceptor().Floor != 41 {
			t.Fatalf("raised %v (%v) to %+v and %+v", raised, err, second.store.Acceptor(), third.store.Acceptor())
		}
		c.setFaults(nil)
		if o := first.do(put("b")).must(t, register.Applied); register.Ballot(o.Version).Round() != 1 || o.Rounds != 3 {
			t.Errorf("the write has the version %v after %d rounds", register.Ballot(o.Version), o.Rounds)
		}
		other := put("c")
		other.Key.Key = "other"
		if o := <-c.nodes[0].start(other); register.Ballot(o.must(t, register.Applied).Version).Round() <= 41 {
			t.Errorf("a new key has the version %v, which is not above the floor", register.Ballot(o.Version))
		}
	})
}
