package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	renewedBucket   = "renewed"
	renewedKeyCount = 8
	renewalTTL      = 6 * time.Second
	renewalTimeout  = time.Second
	// finalTTL outlasts the wait for convergence.
	finalTTL = 24 * time.Hour
)

// renewedSet is a set with one client, which sends one request at a time.
type renewedSet struct {
	c        *Cluster
	rng      *rand.Rand
	key      ring.Key
	options  quorum.Options
	renewals []*renewal
}

// checkRenewals splits the cluster while clients renew and update sets, heals it, and checks the sets. It returns the number of
// adds that have outlived their own expiry time. All other faults must be healed.
func (c *Cluster) checkRenewals(rng *rand.Rand) (kept int) {
	machines := c.activeMachines()
	if len(machines) < 2 {
		return 0
	}
	c.resetUnopposedClock()

	rng.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	split := 1 + rng.IntN(len(machines)-1)
	sides := [2][]int{machines[:split], machines[split:]}

	const healthyTime = 3 * time.Second
	partitionTime := renewalTTL + time.Duration(rng.Int64N(int64(3*renewalTTL)))
	until := time.Now().Add(healthyTime + partitionTime + time.Duration(rng.Int64N(int64(healthyTime))))

	var clients sync.WaitGroup
	var sets []*renewedSet
	for i := range renewedKeyCount {
		s := c.newRenewedSet(i, rand.New(rand.NewPCG(rng.Uint64(), 0)))
		sets = append(sets, s)
		clients.Go(func() { s.run(until, sides[i%2], machines) })
	}

	time.Sleep(healthyTime)
	c.isolateMachines(sides[0]...)
	time.Sleep(partitionTime)
	c.net.HealAll()
	clients.Wait()

	for _, s := range sets {
		kept += s.check()
	}
	return kept
}

func (c *Cluster) newRenewedSet(i int, rng *rand.Rand) *renewedSet {
	// With one replica, both sides of a small cluster accept updates.
	level := quorum.LevelQuorum
	if rng.IntN(3) == 0 {
		level = 1
	}

	return &renewedSet{
		c: c, rng: rng, key: ring.Key{Type: bucketTypeOf(crdt.Set), Bucket: renewedBucket, Key: fmt.Sprint("renewed-", i)},
		options: quorum.Options{
			N: c.plan.nval, DataType: crdt.Set, R: level, W: level, DW: level, Sloppy: true, NotFoundOK: true, Timeout: renewalTimeout,
		},
	}
}

// run sends most requests to one side, so that the set often expires on the other side.
func (s *renewedSet) run(until time.Time, usualSide, all []int) {
	for time.Now().Before(until) {
		via := usualSide[s.rng.IntN(len(usualSide))]
		if s.rng.IntN(3) == 0 {
			via = all[s.rng.IntN(len(all))]
		}

		if s.rng.IntN(5) == 0 {
			s.removeOne(via, all[s.rng.IntN(len(all))])
		} else {
			s.add(via, renewalTTL)
		}

		time.Sleep(time.Duration(s.rng.Int64N(int64(renewalTTL / 3))))
		if s.rng.IntN(50) == 0 {
			time.Sleep(renewalTTL)
		}
	}

	// An attempt that has timed out can no longer shorten the life after the second of these.
	for range 2 {
		s.add(usualSide[0], finalTTL)
		time.Sleep(2 * renewalTimeout)
	}
}

func (s *renewedSet) add(via int, ttl time.Duration) {
	element := fmt.Sprint("e", len(s.renewals))
	s.send(via, &renewal{added: element}, fmt.Sprintf(`{"add":%q}`, element), nil, ttl)
}

// removeOne reads the set at one machine, and removes one of its elements at another.
func (s *renewedSet) removeOne(via, reader int) {
	got, ok := s.c.get(reader, s.key, s.options)
	if !ok {
		return
	}

	elements := s.elementsOf(got.Object)
	if len(elements) == 0 {
		return
	}

	element := elements[s.rng.IntN(len(elements))]
	s.send(via, &renewal{removed: element}, fmt.Sprintf(`{"remove":%q}`, element), got.Object.Context(), renewalTTL)
}

func (s *renewedSet) send(via int, r *renewal, body string, read vclock.Clock, ttl time.Duration) {
	operation, _, err := crdt.ParseOperation(crdt.Set, []byte(body))
	if err != nil {
		s.c.t.Errorf("%s: %v", body, err)
		return
	}

	r.via, r.start = s.c.machines[via].name, time.Now()
	r.expiry = r.start.Add(ttl)
	r.id = (&kvClient{rng: s.rng}).randomRequestID()
	s.renewals = append(s.renewals, r)

	request := quorum.PutRequest{
		Key: s.key, Expiry: s.c.onNodeClocks(r.expiry).UnixMilli(), RequestID: r.id, Attempt: 1, Options: s.options,
		Update: &crdt.Update{Operation: operation, Context: read.Unmarked(), HasContext: read != nil},
	}
	isAcked := s.c.callCoordinator(via, func(c *quorum.Coordinator) error {
		_, err := c.Put(context.Background(), request)
		return err
	})
	if isAcked {
		r.acked = time.Now()
	}
}

// elementsOf returns the sorted elements of the set in o.
func (s *renewedSet) elementsOf(o vclock.Object) (elements []string) {
	value, err := crdt.Read(crdt.Set, o, s.c.onNodeClocks(time.Now()))
	if err == nil && value.Exists() {
		err = json.Unmarshal(value.AppendJSON(nil), &elements)
	}
	if err != nil || o.Conflicts() > 0 {
		s.c.t.Errorf("key %s: %d siblings share a dot, and the error is %v", s.key.Key, o.Conflicts(), err)
	}

	slices.Sort(elements)
	return elements
}

// onNodeClocks returns what the right clocks show at t. They have all leapt ahead if the history has waited for reaping.
func (c *Cluster) onNodeClocks(t time.Time) time.Time {
	return t.Add(time.Duration(c.machines[0].clock.leap.Load()))
}

// check waits until the owners agree, and compares their set with the requests.
func (s *renewedSet) check() (kept int) {
	var final vclock.Object
	if !s.c.waitForWithin(waitTimeout, "the convergence of "+s.key.Key, func() (reason string) {
		final, reason = s.readIfRepaired()
		return reason
	}) {
		return 0
	}

	hasCopies := func(r *renewal) bool { return len(crdt.DotsOfRequest(final, r.id)) > 1 }
	violations, kept := checkRenewedSet(s.renewals, s.elementsOf(final), hasCopies, time.Now())
	for _, v := range violations {
		s.c.t.Errorf("key %s: %s", s.key.Key, v)
	}
	if len(violations) > 0 {
		s.c.t.Logf("the requests of key %s, with w=%v:\n%v", s.key.Key, s.options.W, s.renewals)
	}
	return kept
}

// readIfRepaired returns the owners' object if no repair is pending, and otherwise the reason why not.
func (s *renewedSet) readIfRepaired() (_ vclock.Object, reason string) {
	for _, i := range s.c.activeMachines() {
		n, _ := s.c.runningNode(i)
		if n == nil {
			return vclock.Object{}, s.c.machines[i].name + " is down"
		}
		if pending := pendingRepairs(n); pending != "" {
			return vclock.Object{}, s.c.machines[i].name + ": " + pending
		}
	}

	n, _ := s.c.runningNode(s.c.activeMachines()[0])
	return s.c.readOwners(n, s.key, func(vclock.Object) {})
}
