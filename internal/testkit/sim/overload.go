package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/internal/server/admission"
)

// Work takes no virtual time, so a simulated node has no natural capacity. In an overload history,
// each lane of the admission control therefore has only a few slots, and rushes of dummy requests
// compete for those slots. A dummy does no I/O, which keeps the history cheap. The requests of all
// HTTP clients wait among the dummies, while the nemesis injects its usual faults.

const (
	overloadSeedStep   = 15
	overloadSeedOffset = 8

	overloadSlots = 4
	// dummyTime is how long a dummy holds its slot.
	dummyTime = 200 * time.Millisecond
)

// These are the names of the counts in Outcome.Overload. No count includes the dummies.
const (
	countOverloadHistories = "histories"
	countWaits             = "waits"
	countRefusals          = "refusals"
	countAbandonedWaits    = "abandoned waits"
	countRefusedWrites     = "refused writes checked"
	countStoredWrites      = "stored writes seen"
	countRecoveries        = "recoveries checked"
)

func (p plan) isOverloadHistory() bool {
	return p.workload == Mixed && p.seed >= firstReapingSeed && p.seed%overloadSeedStep == overloadSeedOffset
}

// smallGates returns the limits for machine i. On every second machine, a rush can fill the queue
// before its clients give up.
func smallGates(i int) admission.Config {
	return admission.Config{MaxRunning: overloadSlots, MaxRequests: [...]int{48, 1000}[i%2]}
}

// overload is the state of an overload history. It is safe for concurrent use.
type overload struct {
	c *Cluster

	mu       sync.Mutex
	controls []*admission.Controller // of the processes that have had dummies
	counts   map[string]int
	writes   int
	refused  []refusedWrite
	stored   map[string]bool // the names of the keys that any store has ever committed
}

func newOverload(c *Cluster) *overload {
	return &overload{c: c, counts: map[string]int{countOverloadHistories: 1}, stored: map[string]bool{}}
}

func (o *overload) count(name string, n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.counts[name] += n
}

// controlOf returns the admission control of machine i, or nil if its node is down.
func (o *overload) controlOf(i int) *admission.Controller {
	n, _ := o.c.runningNode(i)
	if n == nil {
		return nil
	}
	control := nodeparts.Of(n).Admission

	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Contains(o.controls, control) {
		o.controls = append(o.controls, control)
	}
	return control
}

// rush is a lasting excess of dummies at one machine.
type rush struct {
	machine  int
	duration time.Duration
	percent  int // of the capacity
	patience time.Duration
}

func drawRush(machine int, rng *rand.Rand) rush {
	return rush{
		machine:  machine,
		duration: time.Duration(2000+rng.IntN(7000)) * time.Millisecond,
		percent:  150 + rng.IntN(200),
		patience: time.Duration(300+rng.IntN(3000)) * time.Millisecond,
	}
}

// runRushes alternates between quiet times and rushes at one machine until the deadline.
func (o *overload) runRushes(machine int, until time.Time, rng *rand.Rand, logf func(string, ...any)) {
	for {
		quiet := time.Duration(rng.IntN(12_000)) * time.Millisecond
		if quiet >= time.Until(until) {
			return
		}
		time.Sleep(quiet)

		r := drawRush(machine, rng)
		r.duration = min(r.duration, time.Until(until))
		logf("overload %s with %d%% of its capacity for %v", o.c.machines[machine].name, r.percent, r.duration)
		o.runRush(r, rng)
	}
}

// runRush sends dummies and a few real writes, and returns when all of them have ended.
func (o *overload) runRush(r rush, rng *rand.Rand) {
	var requests sync.WaitGroup
	defer requests.Wait()

	interval := dummyTime / overloadSlots * 100 / time.Duration(r.percent)
	for end := time.Now().Add(r.duration); time.Now().Before(end); time.Sleep(interval) {
		for _, kind := range []admission.Kind{admission.Write, admission.Batch} {
			requests.Go(func() { o.runDummy(r.machine, kind, r.patience) })
		}
		if rng.IntN(25) == 0 {
			form := writeForms[rng.IntN(len(writeForms))]
			requests.Go(func() { o.sendWrite(r.machine, form) })
		}
	}
}

// runDummy runs one dummy, and deducts what the admission control has counted for that dummy.
func (o *overload) runDummy(machine int, kind admission.Kind, patience time.Duration) {
	control := o.controlOf(machine)
	if control == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	var ticket admission.Ticket
	request := admission.Request{Kind: kind}
	err := control.TryStart(request, &ticket)
	if errors.Is(err, admission.ErrMustWait) {
		o.count(countWaits, -1)
		err = control.Wait(ctx, request, &ticket)
	}

	switch {
	case errors.Is(err, admission.ErrAbandoned):
		o.count(countAbandonedWaits, -1)
	case err != nil:
		o.count(countRefusals, -1)
	default:
		time.Sleep(dummyTime)
		ticket.Finish(admission.Outcome{IsTypical: true, HasExpired: ctx.Err() != nil})
	}
}

// startBurst queues enough patient dummies to delay the next write at a machine by about delay.
func (o *overload) startBurst(machine int, delay time.Duration, requests *sync.WaitGroup) {
	for range overloadSlots * int(delay/dummyTime) {
		requests.Go(func() { o.runDummy(machine, admission.Write, waitTimeout) })
	}
	time.Sleep(time.Millisecond) // The dummies arrive first.
}

// finish checks the refused writes, and returns the counts. No request may be running.
func (o *overload) finish() map[string]int {
	o.checkRefusedWrites()

	for _, control := range o.controls {
		for _, stats := range control.Stats() {
			o.count(countWaits, int(stats.Waits))
			o.count(countRefusals, int(stats.Refused+stats.RefusedForKey))
			o.count(countAbandonedWaits, int(stats.Abandoned))
		}
	}
	return o.counts
}
