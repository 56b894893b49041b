package sim

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/tools/check/linearizable"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	registerType  = "registers"
	registerSlots = 8 // the keys that are in use at the same time
	maxCheckSteps = 5_000_000
	// A key is replaced once it has this many writes with an unknown outcome, so that the check stays within maxCheckSteps.
	maxUnknownPerKey = 10
	// requestTableLife is longer than the time for which a key remembers a request, and is not reaped.
	requestTableLife = 6 * time.Minute
)

func registerKey(name string) ring.Key { return ring.Key{Type: registerType, Bucket: "b", Key: name} }

// LinearizableStats counts the operations on linearizable keys.
type LinearizableStats struct {
	Histories, Operations, Unknown, NotApplied, Retried int
	// Exempt counts the histories of which a part was not checked, and Exemptions the reasons.
	Exempt     int
	Exemptions map[string]int
}

func (s *LinearizableStats) add(p LinearizableStats) {
	s.Histories += p.Histories
	s.Operations += p.Operations
	s.Unknown += p.Unknown
	s.NotApplied += p.NotApplied
	s.Retried += p.Retried
	s.Exempt += p.Exempt
	if s.Exemptions == nil {
		s.Exemptions = map[string]int{}
	}
	addCounts(s.Exemptions, p.Exemptions)
}

func (s LinearizableStats) String() string {
	text := fmt.Sprintf("%d linearizable operations (%d retried; %d more unknown, %d not applied) in %d histories, %d of them partly exempt",
		s.Operations, s.Retried, s.Unknown, s.NotApplied, s.Histories, s.Exempt)
	for _, reason := range slices.Sorted(maps.Keys(s.Exemptions)) {
		text += fmt.Sprintf(" (%s: %d)", reason, s.Exemptions[reason])
	}
	return text
}

// registers is the workload on linearizable keys, with its history. If the plan does not include
// that workload, it has no clients and no keys, and checks nothing.
type registers struct {
	c       *Cluster
	origin  time.Time // of the times in the event log
	clients []*registerClient

	mu       sync.Mutex
	history  *linearizable.History
	isExempt bool                  // the history's keys are no longer promised to be linearizable
	slots    [registerSlots]string // the keys in use, or ""
	keys     []string              // all keys of the history
	named    int                   // the number of keys in this history and the earlier ones
	stats    LinearizableStats
}

func newRegisters(c *Cluster) *registers {
	g := &registers{c: c, origin: time.Now(), history: new(linearizable.History)}
	if c.plan.workload == Ordinary {
		return g
	}
	g.stats = LinearizableStats{Histories: 1, Exemptions: map[string]int{}}
	for i := range c.plan.limitClients(registerClientCount) {
		g.clients = append(g.clients, &registerClient{
			registers: g, id: i, rng: rand.New(rand.NewPCG(c.plan.seed, uint64(40+i))), versions: map[string]uint64{},
		})
	}
	return g
}

// createType creates the consistent bucket type with the plan's n_val, and waits until every node
// has it. It returns false if it has failed the test.
func (g *registers) createType() bool {
	return g.clients == nil || g.c.createBucketType(registerType, fmt.Sprintf(`{"props":{"consistent":true,"n_val":%d}}`, g.c.plan.nval))
}

// currentKey returns the key of a slot, and the history in which its operations are recorded.
func (g *registers) currentKey(slot int) (*linearizable.History, string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if key := g.slots[slot]; key == "" || g.history.Count(key) >= linearizable.MaxOperationsPerKey || g.history.CountUnknown(key) >= maxUnknownPerKey {
		g.slots[slot] = fmt.Sprint("lin", g.named)
		g.named++
		g.keys = append(g.keys, g.slots[slot])
	}
	return g.history, g.slots[slot]
}

// These are the events after which Cartwheel does not promise that keys are linearizable.
const (
	exemptMajorityLost = "a majority of the owners lost"
	exemptOldDirectory = "an old copy of a whole directory"
	exemptRevive       = "a restore with revive" // It writes values, but is not a part of the history.
)

// exempt must be called before such an event. It checks the history so far. The operations from now
// until the cluster has converged are not checked, and the clients then move on to new keys.
func (g *registers) exempt(reason string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.clients != nil && !g.isExempt {
		g.checkLocked()
		g.isExempt, g.stats.Exempt = true, 1
		g.stats.Exemptions[reason]++
	}
}

// checkLocked fails the test unless the history is linearizable, and adds it to the statistics.
func (g *registers) checkLocked() {
	t, report := g.c.t, g.history.Check(linearizable.Limits{Steps: maxCheckSteps})
	g.stats.add(LinearizableStats{Operations: report.Operations, Unknown: report.Unknown, NotApplied: report.NotApplied, Retried: report.Retried})
	for _, key := range report.Undecided {
		t.Errorf("key %s: the linearizability checker has no result after %d steps\n%s", key, maxCheckSteps,
			strings.Join(g.history.Timeline(key, g.origin), "\n"))
	}
	for _, v := range report.Violations {
		t.Errorf("not linearizable: %v\n%s", v, strings.Join(g.history.Timeline(v.Key, g.origin), "\n"))
		// The file has to outlive the test, so it is not in t.TempDir.
		f, err := os.CreateTemp("", fmt.Sprintf("cartwheel-sim-%d-%s-*.html", g.c.plan.seed, v.Key))
		if err == nil {
			t.Logf("the visualization is in %s", f.Name())
			err = errors.Join(v.Visualize(f), f.Close())
		}
		if err != nil {
			t.Errorf("save the visualization: %v", err)
		}
	}
}

// readAllVia reads every key that is in use, once through each of the given machines.
func (g *registers) readAllVia(machines ...int) {
	for slot := 0; slot < registerSlots && g.clients != nil; slot++ {
		h, key := g.currentKey(slot)
		for _, via := range machines {
			r := linearizable.Request{Key: key}
			op := h.Begin(registerClientCount, r)
			result, _ := g.c.attempt(via, casRequest(r), false)
			op.Record(result)
		}
	}
}

// requireService fails the test unless every key can be read and then written. All faults must be
// healed. The writes leave values, leases and tombstones behind.
func (g *registers) requireService() bool {
	active := g.c.activeMachines()
	for i, key := range g.keys {
		write := linearizable.Request{Key: key, Kind: linearizable.Put, Expires: i%3 == 1}
		if i%3 == 2 {
			write.Kind = linearizable.Delete
		}
		for _, r := range []linearizable.Request{{Key: key}, write} {
			if !g.c.retry(fmt.Sprintf("key %s to serve %v again", key, r), func() error {
				if r.Kind == linearizable.Put {
					r.Value = fmt.Sprint("last-", g.history.Count(key))
				}
				op := g.history.Begin(registerClientCount, r)
				result, err := g.c.attempt(active[i%len(active)], casRequest(r), r.Expires)
				op.Record(result)
				return err
			}) {
				return false
			}
		}
	}
	return true
}

// findDivergence returns "" if all owners of each key have the same state, and if awaitReaping is
// false or only keys with a live value have records. Otherwise it describes a difference.
func (g *registers) findDivergence(awaitReaping bool) (reason string) {
	first := g.c.activeMachines()[0]
	n, _ := g.c.runningNode(first)
	for _, key := range g.keys {
		o, reason := g.c.readOwners(n, registerKey(key), func(vclock.Object) {})
		if reason != "" {
			return reason
		}
		if awaitReaping && !o.Missing() && !o.Lives(n.View().Clock.Now(), false) {
			return fmt.Sprintf("key %s has no value, but was not reaped: %+v", key, n.Reaping())
		}
	}
	return ""
}

// endExemption starts a new history with new keys if the current history is exempt. The old keys
// must still be served. The cluster must have converged, and the clients must have stopped.
func (g *registers) endExemption() {
	if g.isExempt && g.requireService() {
		g.history, g.isExempt, g.slots, g.keys = new(linearizable.History), false, [registerSlots]string{}, nil
	}
}

// finish ends the workload and returns its statistics. Unless the test has failed, the cluster must
// have converged. Every key must then be served, and the records of keys without a value must be
// reaped if the plan reaps. In any case, finish checks the history.
func (g *registers) finish() LinearizableStats {
	if g.clients == nil {
		return g.stats
	}
	if c := g.c; !c.t.Failed() {
		if c.resetUnopposedClock(); g.requireService() && c.plan.reaps {
			g.awaitReaping()
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.isExempt {
		g.checkLocked()
	}
	return g.stats
}

// awaitReaping fails the test unless all tombstones, placeholders and expired values are reaped.
// Every key must then be served again, with versions above those from before.
func (g *registers) awaitReaping() {
	g.c.leapClocks(maxClockSkew + requestTableLife)
	g.c.restartSoleMember()
	if g.c.waitForWithin(waitTimeout, "the reaping of linearizable keys", func() string { return g.findDivergence(true) }) {
		g.requireService()
	}
}

// allowReaping lets the keys without a value become due for reaping, if the history has no other
// workload that the leap of the clocks would disturb.
func (g *registers) allowReaping() {
	if g.c.plan.workload == Linearizable {
		g.c.leapClocks(requestTableLife)
	}
}

// leapClocks moves all wall clocks forward, which is cheaper than letting the virtual time pass.
func (c *Cluster) leapClocks(d time.Duration) {
	for _, m := range c.machines {
		m.clock.leap.Add(int64(d))
	}
}
