package sim

import (
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// replicationOperator takes the place of nemesis.run in a replication history. A change makes progress only while all
// members respond, so the operator injects faults at the start of each stage, and heals them a few seconds later.
type replicationOperator struct {
	*nemesis
	stats ReplicationStats
}

// changeFaults is the table of faults that target a change in progress.
var changeFaults = []fault{
	{"only the leader connected", 4, (*nemesis).connectOnlyLeader, scopeNetwork},
	{"partition between two rings", 2, (*nemesis).separateLatestRing, scopeNetwork},
	{"leader down", 2, (*nemesis).disruptLeader, scopeDisk},
	{"joining node down", 1, (*nemesis).bounceJoiningNode, scopeDisk},
	{"crash", 2, (*nemesis).crashRandomNode, scopeDisk},
	{"data loss", 2, (*nemesis).loseData, scopeDisk},
	{"permanent death", 3, (*nemesis).replaceMember, scopeDisk},
}

// startReplicationOperator starts the operator, and returns a function that runs a client until the operator has finished.
func (r *runner) startReplicationOperator(wg *sync.WaitGroup, x *nemesis) (start func(client func(until time.Time))) {
	r.c.observeRings()
	r.out.Replication = ReplicationStats{Histories: 1, Events: map[string]int{}}
	var hasFinished atomic.Bool
	wg.Go(func() {
		replicationOperator{x, r.out.Replication}.run()
		hasFinished.Store(true)
	})
	return func(client func(until time.Time)) {
		wg.Go(func() {
			for !hasFinished.Load() {
				client(time.Now().Add(registerTick))
				time.Sleep(registerTick) // A client that the plan disables returns at once.
			}
		})
	}
}

// run makes all changes of the plan, with faults before, during and after each of them.
func (x replicationOperator) run() {
	if x.plan.scenario == scenarioReturn && !x.c.writeSingleKeys() {
		return
	}
	for _, step := range x.plan.replicationSteps() {
		from := x.c.rings.latest().Replication()
		if !x.complete(step) {
			return
		}
		x.stats.countStep(x.plan, from, step)
	}
	if x.passTime(); x.plan.scenario == scenarioReturn {
		x.checkSingleKeys()
	}
}

// passTime lets the clients work between two changes. Faults take longer, so it injects them only in some calls.
func (x replicationOperator) passTime() {
	if x.rng.IntN(3) == 0 {
		x.disturb()
	} else {
		time.Sleep(2 * time.Second)
	}
}

// disturb injects random faults, and returns when it has healed them.
func (x replicationOperator) disturb() {
	before, stage := x.countAllFaults(), x.c.rings.latest().Stage()
	if stage != ring.StageNone && x.rng.IntN(3) > 0 {
		x.injectFrom(changeFaults)
	}
	switch roll := x.rng.IntN(6); {
	case roll < 2 && x.plan.zones > 0:
		x.injectFrom(zoneOutages)
	case roll == 2 && x.plan.reaps:
		x.injectFrom(reapingFaults)
	default:
		x.injectFrom(slices.DeleteFunc(slices.Clone(baseFaults), func(f fault) bool { return f.name == "heal" }))
	}
	hasInjected := x.countAllFaults() > before
	x.stats.countIf(hasInjected && stage == ring.StageCopying, eventCopyingFault)
	x.stats.countIf(hasInjected && stage == ring.StageSwitching, eventSwitchingFault)
	time.Sleep(time.Second + x.randomDuration(4))
	x.healEverything()
	x.c.resetUnopposedClock()
}

func (x *nemesis) countAllFaults() (total int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, n := range x.faultCounts {
		total += n
	}
	return total
}

// complete requests the step until the ring shows its result. It sometimes cancels the first attempt. It returns false if
// it has failed the test.
func (x replicationOperator) complete(step replicationStep) bool {
	shouldCancel, disturbed := x.rng.IntN(5) == 0, map[ring.Stage]bool{ring.StageNone: true}
	if step.killIn != ring.StageNone { // Nothing may distract the operator, because a later death would lose keys.
		shouldCancel, disturbed[ring.StageCopying] = false, true
	}
	if x.rng.IntN(3) == 0 && step.join == nil && step.killIn == ring.StageNone {
		disturbed[ring.StageCopying] = x.beginWithStaleOwners(step)
	} else {
		x.passTime()
	}
	for _, i := range step.join {
		x.c.joinNode(i, "")
	}
	for limit := time.Now().Add(5 * waitTimeout); time.Now().Before(limit); time.Sleep(5 * time.Millisecond) {
		switch r := x.c.observeRings(); {
		case r.Settled() && x.isApplied(step, r):
			return true
		case r.Settled():
			x.request(step, x.c.stableMembers())
		case r.Stage() != ring.StageNone && r.Stage() == step.killIn:
			x.killDuringChange()
			step.killIn, disturbed[ring.StageCopying] = ring.StageNone, false
		case r.Stage() == ring.StageCopying && shouldCancel && !slices.ContainsFunc(r.Members(), func(m ring.Member) bool { return m.Dead }):
			shouldCancel = false
			x.cancel()
		case !disturbed[r.Stage()]:
			disturbed[r.Stage()] = true
			x.disturb()
		}
	}
	x.c.t.Errorf("the change %+v did not complete: %s", step, x.c.checkRingSettled())
	return false
}

// beginWithStaleOwners lets owners miss writes, and starts the step while those owners still cannot catch up. A new owner
// refuses reads until it has copied, so only a stale owner that stays reveals an early switch of reads. The result says
// whether the step has begun.
func (x replicationOperator) beginWithStaleOwners(step replicationStep) bool {
	leader, ok := x.changeLeader()
	if !ok || x.plan.workload == Linearizable {
		return false
	}
	// No change starts while a member still has to hand over the records of the previous change.
	time.Sleep(2 * time.Second)
	x.cutAllExcept(leader)
	defer x.healEverything()
	x.forEachKey(func(s *kvClient, key ring.Key) { s.writeKey(key) })
	if x.request(step, []int{leader}) != changeAccepted {
		return false
	}
	x.stats.Events[eventStaleOwners]++
	if time.Sleep(6 * time.Second); x.c.observeRings().Stage() != ring.StageCopying {
		o := quorum.Options{N: x.plan.nval, Lossy: x.plan.lastWriteWins, R: 1, NotFoundOK: true, Timeout: 100 * time.Millisecond}
		x.forEachKey(func(s *kvClient, key ring.Key) {
			for _, via := range x.c.activeMachines() {
				s.readVia(via, key, o)
			}
		})
	}
	return true
}

// forEachKey calls do concurrently for the keys of the main workload, each with a new client, and waits for the calls.
func (x replicationOperator) forEachKey(do func(*kvClient, ring.Key)) {
	var wg sync.WaitGroup
	for i := range reapingKeyCount {
		s := &kvClient{c: x.c, h: x.h, name: "the operator", rng: x.forkRNG(), lastReads: map[ring.Key]readResult{}}
		wg.Go(func() { do(s, clientKey(i)) })
	}
	wg.Wait()
}

func (x replicationOperator) isApplied(step replicationStep, r *ring.Ring) bool {
	isMember := func(i int) bool {
		return slices.ContainsFunc(r.Members(), func(m ring.Member) bool { return m.Name == x.c.machines[i].name })
	}
	return r.Replication() == step.to && !slices.ContainsFunc(step.leave, isMember) &&
		!slices.ContainsFunc(step.join, func(i int) bool { return !isMember(i) })
}

// request asks one of the members for the step. It forces only a return to a total N, which always needs that.
func (x replicationOperator) request(step replicationStep, members []int) changeResult {
	// A cancellation removes the joining members for good, so new nodes have to take their names.
	if !x.c.anyRingHasMember(func(m ring.Member) bool { return m.Status == ring.StatusJoining }) {
		x.c.retryOperatorTasks()
	}
	for _, i := range step.leave {
		x.c.machines[i].setIntent(intentMaybeLeaving)
	}
	result, body := changeUnknown, x.encode(step)
	if len(members) > 0 {
		result = x.c.requestChange(members[x.rng.IntN(len(members))], "/cluster/change", body)
	}
	if x.log("the request for %s: %v", body, result); result != changeAccepted {
		time.Sleep(500 * time.Millisecond)
	}
	return result
}

// encode returns the body of the step's request.
func (x replicationOperator) encode(step replicationStep) string {
	names := func(machines []int) (list []string) {
		for _, i := range machines {
			list = append(list, x.c.machines[i].name)
		}
		return list
	}
	zones, field := map[string]string{}, "n"
	for i := 0; i < x.plan.nodes && step.assignsZones; i++ {
		zones[x.c.machines[i].name] = x.plan.zoneOf(i)
	}
	if step.to.PerZone {
		field = "n_per_zone"
	}
	body, err := json.Marshal(map[string]any{
		field: step.to.N, "zone": zones, "join": names(step.join), "leave": names(step.leave),
		"force": x.plan.scenario == scenarioReturn && !step.to.PerZone,
	})
	if err != nil {
		x.c.t.Errorf("encode the change %+v: %v", step, err)
	}
	return string(body)
}

// cancel stalls the copying while the clients write to both placements, and then cancels the change.
func (x replicationOperator) cancel() {
	leader, ok := x.changeLeader()
	if !ok {
		return
	}
	x.cutAllExcept(leader)
	time.Sleep(x.randomDuration(3))
	result := x.c.requestChange(leader, "/cluster/change/cancel", "")
	x.log("the request to cancel the change: %v", result)
	x.stats.countIf(result == changeAccepted, eventCancelled)
	x.healLinks()
	time.Sleep(x.randomDuration(3))
}

// connectOnlyLeader keeps the next owners from copying, while the leader can still advance the change.
func (x *nemesis) connectOnlyLeader() bool {
	leader, ok := x.changeLeader()
	if ok {
		x.cutAllExcept(leader)
	}
	return ok
}

// separateLatestRing cuts the nodes with the latest ring off from the other nodes. It returns false if all nodes have that ring.
func (x *nemesis) separateLatestRing() bool {
	active := x.c.activeMachines()
	informed := slices.DeleteFunc(slices.Clone(active), func(i int) bool {
		r := x.c.ringOf(i)
		return r == nil || r.Version() < x.c.rings.latest().Version()
	})
	if len(informed) == len(active) {
		return false
	}
	x.separate(informed...)
	return true
}

// replaceMember kills a member for good, provided that its replacement needs no decision of an operator.
func (x *nemesis) replaceMember() bool {
	if x.plan.newBuckets || x.plan.zones > 0 && x.c.anyRingHasMember(func(m ring.Member) bool { return m.Zone == "" }) {
		return false
	}
	return x.killPermanently()
}
