package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"cartwheel/quorum"
)

// This file has the plan, the quorums and the faults of zone histories.

const (
	// The seeds of zone histories are zoneSeedOffset modulo zoneSeedStep, so none selects a recovery or pair history.
	zoneSeedStep   = 15
	zoneSeedOffset = 2
	// movingMachine is the only machine whose zone operators change. Its links stay as they are.
	movingMachine = 6
)

// isZoneSeed reports whether a seed selects a zone history, unless the workload is Linearizable.
func isZoneSeed(seed uint64) bool {
	return seed >= firstReapingSeed && seed%zoneSeedStep == zoneSeedOffset
}

// spreadOverZones turns p into the plan of a zone history. Such a history has twice the usual number of
// replicas, so it saves CPU time by leaving out blob files, and most clients that have no quorums with zones.
func (p *plan) spreadOverZones(rng *rand.Rand) {
	const maxMachines = 8
	p.zones, p.nval = 2, 6
	p.zoneDelay = time.Duration(2+rng.IntN(39)) * time.Millisecond
	p.nodes = p.nval + rng.IntN(maxMachines-p.nval-p.spare+1)
	p.rounds, p.roundDuration, p.longPartition = 1, 25*time.Second, 0
	p.maxThinkMillis = min(p.maxThinkMillis, 600)
	p.workload, p.indexes, p.feed, p.newBuckets = Ordinary, false, false, false
	p.blobFiles = false
	// The checker can then require every acknowledged write to survive.
	p.osDurabilityMask, p.lastWriteWins = 0, false
	p.allowDataLoss, p.noRestarts = true, false
}

func (p plan) isZoneHistory() bool { return p.zoneDelay > 0 && !p.isReplicationHistory() }

// zoneOf returns the zone in which a machine starts.
func (p plan) zoneOf(machine int) string {
	if p.scenario == scenarioMove {
		return fmt.Sprint("z", machine/p.nodes)
	}
	return fmt.Sprint("z", machine%p.zones)
}

// fixedZoneOf is like zoneOf, but returns "" if the machine's zone may change.
func (p plan) fixedZoneOf(machine int) string {
	if p.spare > 0 && machine == movingMachine {
		return ""
	}
	return p.zoneOf(machine)
}

// canSpareInZone reports whether the zone of machine i keeps minMembers of the given members without that
// machine, so that a local quorum still has two disks. Outside zone histories, the result is always true.
func (p plan) canSpareInZone(i int, members []int) bool {
	if !p.isZoneHistory() {
		return true
	}
	remaining := slices.DeleteFunc(slices.Clone(members), func(m int) bool { return m == i || p.fixedZoneOf(m) != p.zoneOf(i) })
	return len(remaining) >= minMembers
}

// withZoneQuorums returns o with random quorums for a zone history. Most requests are strict and local.
func withZoneQuorums(o quorum.Options, rng *rand.Rand) quorum.Options {
	level := quorum.LevelLocalQuorum
	switch rng.IntN(10) {
	case 0:
		level = quorum.LevelQuorum
	case 1, 2:
		level = quorum.LevelEachQuorum
	}
	o.R, o.W, o.DW = level, level, level
	o.Sloppy = rng.IntN(3) == 0
	if rng.IntN(2) == 0 {
		o.PR, o.PW = quorum.LevelQuorum, quorum.LevelQuorum
	}
	o.RepairBefore = rng.IntN(4) == 0
	return o
}

// zoneFaults is the table of additional faults for zone histories.
var zoneFaults = slices.Concat(zoneOutages, []fault{{"zone change", 3, (*nemesis).changeZone, scopeNetwork}})

var zoneOutages = []fault{
	{"cut between zones", 5, (*nemesis).cutBetweenZones, scopeNetwork},
	{"cut within a zone", 5, (*nemesis).cutWithinZone, scopeNetwork},
	{"zone crash", 1, (*nemesis).crashZone, scopeDisk},
}

// randomZone returns the machines of a random zone and those of the other zone, in random order.
func (x *nemesis) randomZone() (inside, outside []int) {
	machines := x.rng.Perm(len(x.c.machines))
	for _, i := range machines {
		if x.plan.zoneOf(i) == x.plan.zoneOf(machines[0]) {
			inside = append(inside, i)
		} else {
			outside = append(outside, i)
		}
	}
	return inside, outside
}

// cutBetweenZones cuts all links between the zones, sometimes in only one direction.
func (x *nemesis) cutBetweenZones() bool {
	inside, outside := x.randomZone()
	oneWay := x.rng.IntN(4) == 0
	x.log("cut the zone %s off (only outgoing: %v)", x.plan.zoneOf(inside[0]), oneWay)
	for _, a := range x.hostsOf(inside) {
		for _, b := range x.hostsOf(outside) {
			x.c.net.Cut(a, b)
			if !oneWay {
				x.c.net.Cut(b, a)
			}
		}
	}
	return true
}

// cutWithinZone heals all links, and then cuts a machine off from its own zone. Only the other zone then
// responds to that machine, and those responses must not count towards a local quorum.
func (x *nemesis) cutWithinZone() bool {
	x.healNetwork()
	inside, _ := x.randomZone()
	hosts := x.hostsOf(inside)
	x.log("cut %s off from its zone", hosts[0])
	x.c.net.Partition(hosts[:1], hosts[1:])
	return true
}

// crashZone cuts the power of all machines in a random zone, and restarts their nodes later.
func (x *nemesis) crashZone() (crashed bool) {
	inside, _ := x.randomZone()
	for _, i := range inside {
		crashed = x.bounceNode(i, true) || crashed
	}
	return crashed
}

// ensurePowerCut waits for the faults in the background, and then crashes a zone if no machine has lost power yet.
func (x *nemesis) ensurePowerCut() {
	x.wg.Wait()
	if x.c.powerCuts.Load() == 0 && x.crashZone() {
		x.countFault("zone crash")
	}
}

// changeZone heals all links, and requests that movingMachine moves to the other zone.
func (x *nemesis) changeZone() bool {
	if x.plan.spare == 0 || !slices.Contains(x.c.stableMembers(), movingMachine) {
		return false
	}
	x.healNetwork()
	x.zoneChanges++
	name, zone := x.c.machines[movingMachine].name, x.plan.zoneOf(movingMachine+x.zoneChanges)
	x.wg.Go(func() {
		result := x.c.requestChange(movingMachine, "/cluster/change", fmt.Sprintf(`{"zone":{%q:%q}}`, name, zone))
		x.log("the request that %s moves to the zone %s: %v", name, zone, result)
	})
	return true
}
