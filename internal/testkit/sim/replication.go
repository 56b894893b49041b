package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// This file has the plan and the quorums of replication histories, in which an operator changes N and the zones.

const (
	// The seeds of replication histories are replicationSeedOffset modulo replicationSeedStep, which selects no other kind.
	replicationSeedStep   = 15
	replicationSeedOffset = 13
)

func isReplicationSeed(seed uint64) bool {
	return seed >= firstReapingSeed && seed%replicationSeedStep == replicationSeedOffset
}

// replicationScenario selects the initial cluster and the changes of a replication history.
type replicationScenario string

const (
	scenarioResize replicationScenario = "N changes twice"
	scenarioMove   replicationScenario = "a cluster without zones moves to another zone"
	scenarioDivide replicationScenario = "a cluster without zones is divided into two zones"
	scenarioSix    replicationScenario = "two zones with n_val 6 switch to N per zone"
	scenarioReturn replicationScenario = "a member dies during a return to a total N"
)

func (p plan) isReplicationHistory() bool { return p.scenario != "" }

// changeReplication turns p into the plan of a replication history. Such a history lasts until its changes are complete,
// so it saves CPU time with slow clients.
func (p *plan) changeReplication(rng *rand.Rand) {
	defer p.useSingleReplicas(rand.New(rand.NewPCG(p.seed, 65)))
	p.rounds, p.longPartition, p.maxThinkMillis = 1, 0, 1200
	p.osDurabilityMask, p.blobFiles, p.allowDataLoss = 0, false, rng.IntN(3) > 0
	p.nval, p.spare = []int{3, 3, 3, 2, 4}[rng.IntN(5)], 1
	switch roll := rng.IntN(10); {
	case roll < 4:
		p.scenario, p.nodes = scenarioResize, 4+rng.IntN(2)
		return
	case roll < 7:
		p.scenario, p.nodes, p.spare = scenarioMove, 3, 2+rng.IntN(2)
	case roll < 8:
		p.scenario, p.nodes = scenarioDivide, 4+rng.IntN(2)
	default:
		p.scenario, p.nodes, p.nval = scenarioSix, 6, 6
	}
	p.zones, p.zoneDelay, p.newBuckets = 2, time.Duration(2+rng.IntN(19))*time.Millisecond, false
}

// limitClients returns how many of a workload's usual clients run. A replication history has half of them, to save CPU time.
func (p plan) limitClients(usual int) int {
	if p.isReplicationHistory() {
		return usual / 2
	}
	return usual
}

// replicationStep is one membership change of a replication history.
type replicationStep struct {
	to           ring.Replication
	assignsZones bool       // the initial members get their zones
	join, leave  []int      // machines
	killIn       ring.Stage // the stage in which a member dies for good, if any
}

// replicationSteps returns the changes that the operator makes one after the other.
func (p plan) replicationSteps() []replicationStep {
	rng := rand.New(rand.NewPCG(p.seed, 64))
	perZone := func(n int) ring.Replication { return ring.Replication{N: n, PerZone: true} }
	switch p.scenario {
	case scenarioResize:
		return p.resizeSteps(rng)
	case scenarioReturn:
		return p.returnSteps(rng)
	case scenarioMove:
		n := perZone(p.spare)
		steps := []replicationStep{{to: n}, {to: n, join: p.machinesIn("z1", p.nodes+p.spare)}, {to: n, leave: p.machinesIn("z0", p.nodes)}}
		steps = steps[rng.IntN(2):] // One change can both switch to N per zone and add a zone.
		steps[0].assignsZones = true
		return steps
	case scenarioDivide:
		return []replicationStep{{to: perZone(2), assignsZones: true}, {to: perZone(2), leave: p.machinesIn("z1", p.nodes)}}
	}
	first, second := perZone(3), perZone(2)
	switch rng.IntN(3) {
	case 0:
		return []replicationStep{{to: first}, {to: first, leave: p.machinesIn("z1", p.nodes)}}
	case 1:
		first, second = second, first
	}
	return []replicationStep{{to: first}, {to: second}}
}

func (p plan) resizeSteps(rng *rand.Rand) (steps []replicationStep) {
	choices := []int{1, 2, 2, 3, 4, 5, 5}
	if p.nval == 4 {
		choices = []int{2, 5} // N moves past the bucket's n_val.
	}
	for n := ring.DefaultN; len(steps) < 2; {
		// A sole replica could not be recovered.
		if next := choices[rng.IntN(len(choices))]; next != n && (next > 1 || !p.allowDataLoss) {
			n, steps = next, append(steps, replicationStep{to: ring.Replication{N: next}})
		}
	}
	if rng.IntN(2) == 0 && p.nodes < 5 {
		steps[rng.IntN(len(steps))].join = []int{p.nodes}
	}
	return steps
}

// machinesIn returns those of the first count machines that belong to the zone.
func (p plan) machinesIn(zone string, count int) (machines []int) {
	for i := range count {
		if p.zoneOf(i) == zone {
			machines = append(machines, i)
		}
	}
	return machines
}

// startsWithoutZones reports whether the initial members get their zones only with a membership change.
func (p plan) startsWithoutZones() bool {
	return p.scenario == scenarioMove || p.scenario == scenarioDivide
}

// finalReplicas returns how many replicas a key must have at the end of a round. It does not ask the ring, which is under test.
func (c *Cluster) finalReplicas(key ring.Key) int {
	n, active := c.plan.nValOf(key), c.activeMachines()
	if c.plan.isReplicationHistory() {
		steps := c.plan.replicationSteps()
		switch final := steps[len(steps)-1].to; {
		case final.PerZone:
			zones := map[string]bool{}
			for _, i := range active {
				zones[c.plan.zoneOf(i)] = true
			}
			return final.N * len(zones)
		case n == ring.DefaultN:
			n = final.N
		}
	}
	return min(n, len(active))
}

// withReplicationQuorums returns o with random quorums for a replication history. Most requests are strict majorities.
func (c *Cluster) withReplicationQuorums(o quorum.Options, rng *rand.Rand) quorum.Options {
	levels := []quorum.Level{1, 2, quorum.LevelAll, quorum.LevelQuorum, quorum.LevelQuorum, quorum.LevelQuorum, quorum.LevelQuorum}
	if c.plan.scenario == scenarioSix || c.countsPerZone() {
		levels = append(levels, quorum.LevelLocalQuorum, quorum.LevelLocalQuorum, quorum.LevelEachQuorum)
	}
	level := levels[rng.IntN(len(levels))]
	o.R, o.W, o.DW = level, level, level
	o.Sloppy, o.RepairBefore = rng.IntN(3) == 0, rng.IntN(4) == 0
	if rng.IntN(3) == 0 && (level == quorum.LevelQuorum || level.IsZoned()) {
		o.PR, o.PW = quorum.LevelQuorum, quorum.LevelQuorum
	}
	return o
}

// These are the events that replication histories count. A long run must have all of them.
const (
	eventRaised         = "N raised"
	eventLowered        = "N lowered"
	eventPassedNVal     = "N moved past a bucket's n_val"
	eventCancelled      = "changes cancelled"
	eventFromNoZones    = "switches to N per zone without zones"
	eventFromSix        = "switches to N per zone from n_val 6"
	eventZoneAdded      = "zones added"
	eventZoneRetired    = "zones retired"
	eventCopyingFault   = "faults while copying"
	eventSwitchingFault = "faults while switching"
	eventCopiedRead     = "reads that had to see a copied write"
	eventJointRead      = "reads that had to see a write to two placements"
	eventExpiring       = "acknowledged writes with a TTL"
	eventStaleOwners    = "changes begun with stale owners"
	eventLocalList      = "local lists"
	eventLocalQuery     = "local queries"
	eventLocalMirror    = "local mirrors at the end"
	eventSingleDeath    = "deaths during a return to n_val 1"
	eventSingleRead     = "reads with n_val 1 after such a death"
)

var replicationEvents = []string{
	eventRaised, eventLowered, eventPassedNVal, eventCancelled, eventFromNoZones, eventFromSix, eventZoneAdded, eventZoneRetired,
	eventCopyingFault, eventSwitchingFault, eventCopiedRead, eventJointRead, eventExpiring, eventLocalList, eventLocalQuery, eventLocalMirror,
	eventStaleOwners, eventSingleDeath, eventSingleRead,
}

// ReplicationStats holds the statistics of replication histories.
type ReplicationStats struct {
	Histories int
	Events    map[string]int
}

func (s *ReplicationStats) add(t ReplicationStats) {
	if s.Histories += t.Histories; s.Events == nil {
		s.Events = map[string]int{}
	}
	addCounts(s.Events, t.Events)
}

func (s ReplicationStats) String() string {
	return fmt.Sprintf("%d histories: %s", s.Histories, formatCounts(s.Events))
}

func (s ReplicationStats) countIf(hasOccurred bool, event string) {
	if hasOccurred {
		s.Events[event]++
	}
}

// countStep counts a completed step, before which the cluster's N was from.
func (s ReplicationStats) countStep(p plan, from ring.Replication, step replicationStep) {
	to := step.to
	s.countIf(from.PerZone == to.PerZone && to.N > from.N, eventRaised)
	s.countIf(from.PerZone == to.PerZone && to.N < from.N, eventLowered)
	s.countIf(!to.PerZone && p.nval != ring.DefaultN && min(from.N, to.N) < p.nval && p.nval < max(from.N, to.N), eventPassedNVal)
	s.countIf(step.assignsZones, eventFromNoZones)
	s.countIf(p.scenario == scenarioSix && !from.PerZone, eventFromSix)
	s.countIf(to.PerZone && step.join != nil, eventZoneAdded)
	s.countIf(to.PerZone && step.leave != nil, eventZoneRetired)
}

// countRequests counts the requests of the main workload, whose clients must have stopped.
func (s ReplicationStats) countRequests(h *History, rings *ringLog) {
	writes := map[ring.Key][]*write{}
	for _, w := range h.writes {
		s.countIf(w.ttl > 0 && !w.acked.IsZero(), eventExpiring)
		if w.asked != nil && w.key.Bucket != staticBucket && !h.lastWriteWins {
			writes[w.key] = append(writes[w.key], w)
		}
	}
	for _, r := range h.reads {
		required := slices.DeleteFunc(slices.Clone(writes[r.key]), func(w *write) bool { return !w.mustBeVisibleTo(&r) || h.readMayMiss(w, r.end) })
		s.countIf(slices.ContainsFunc(required, func(w *write) bool { return rings.wasCopied(w, r.receipt.Ring) }), eventCopiedRead)
		s.countIf(slices.ContainsFunc(required, func(w *write) bool { return rings.at(w.receipt.Ring).Also() != nil }), eventJointRead)
	}
}
