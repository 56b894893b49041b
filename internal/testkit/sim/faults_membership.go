package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// membershipFaults is the table of membership changes, and of faults that target the nodes involved
// in a change.
var membershipFaults = []fault{
	{"join", 8, (*nemesis).joinOne, scopeNetwork},
	{"two joins", 5, (*nemesis).joinTwo, scopeNetwork},
	{"leave", 12, (*nemesis).requestLeave, scopeNetwork},
	{"concurrent changes", 5, (*nemesis).requestConcurrentChanges, scopeNetwork},
	{"partitioned rebalancing", 14, (*nemesis).rebalanceWhilePartitioned, scopeNetwork},
	{"cancel", 4, (*nemesis).cancelChange, scopeNetwork},
	{"weight", 4, (*nemesis).changeWeight, scopeNetwork},
	{"permanent death", 18, (*nemesis).killPermanently, scopeDisk},
	{"live member force-removed", 12, (*nemesis).forceRemoveLiveMember, scopeDisk},
	{"leader down", 8, (*nemesis).disruptLeader, scopeDisk},
	{"joining node down", 8, (*nemesis).bounceJoiningNode, scopeDisk},
}

// minMembers is the size below which operators do not shrink the cluster, so that each write can
// still be on two disks.
const minMembers = 2

// joinOne starts one new node that joins the cluster. It returns false if no machine is unused.
func (x *nemesis) joinOne() bool { return x.joinNodes(1) }

// joinTwo starts two new nodes that join the cluster. It returns false if fewer than two machines
// are unused.
func (x *nemesis) joinTwo() bool { return x.joinNodes(2) }

// joinNodes starts count new nodes on unused machines. It starts none and returns false if there
// are too few unused machines.
func (x *nemesis) joinNodes(count int) bool {
	var free []int
	for _, i := range x.rng.Perm(len(x.c.machines)) {
		if n, _ := x.c.runningNode(i); n == nil && x.c.intentOf(i) == intentAbsent && x.claimMachine(i) {
			free = append(free, i)
		}
	}
	for at, i := range free {
		if at < count && len(free) >= count {
			x.log("%s joins", x.c.machines[i].host)
			x.c.joinNode(i, "")
		}
		x.releaseMachine(i)
	}
	return len(free) >= count
}

// rebalanceWhilePartitioned starts a membership change, and then cuts all links except those of the
// change leader. The leader can still track the progress of the change, but the new owners cannot
// fetch their data. For 8 to 16 seconds, the function reads the static keys, to detect a new owner
// that serves reads before it has the data. It then heals the links. It returns false if it could
// not start a change.
func (x *nemesis) rebalanceWhilePartitioned() bool {
	leader, ok := x.changeLeader()
	if !ok || x.hasLongPartition() {
		return false
	}
	x.healLinks()
	change := []func(*nemesis) bool{(*nemesis).joinTwo, (*nemesis).joinOne, (*nemesis).requestLeave, (*nemesis).changeWeight}
	if begin := x.rng.IntN(len(change)); !slices.ContainsFunc(change[begin:], func(begin func(*nemesis) bool) bool { return begin(x) }) {
		return false
	}
	// Let the change start, which happens immediately if the nodes can reach each other.
	time.Sleep(50 * time.Millisecond)
	x.cutAllExcept(leader)
	for end := time.Now().Add(8*time.Second + x.randomDuration(8)); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		x.readStaticKeys(x.rng.IntN(len(x.c.machines)))
	}
	x.healLinks()
	return true
}

// cutAllExcept cuts all links except those of the change leader.
func (x *nemesis) cutAllExcept(leader int) {
	x.log("cut all links except those of the leader %s", x.c.machines[leader].host)
	for i, a := range x.c.machines {
		for j, b := range x.c.machines {
			if i != leader && j != leader && i != j {
				x.c.net.Cut(a.host, b.host)
			}
		}
	}
}

// pollStaticKeys reads the static keys through each machine in turn until the deadline. No client
// rewrites these keys, so new owners can get them only by rebalancing.
func (x *nemesis) pollStaticKeys(until time.Time) {
	for ; time.Now().Before(until); x.staticPolls++ {
		x.readStaticKeys(x.staticPolls % len(x.c.machines))
		time.Sleep(time.Second)
	}
}

// readStaticKeys reads each static key with R=1 through the given machine, and records the reads in
// the history. All owners have these keys, so History.Check later requires every successful read to
// find them.
func (x *nemesis) readStaticKeys(via int) {
	if x.plan.workload == Linearizable {
		return
	}
	reader := &kvClient{c: x.c, h: x.h, name: "the static key reader", lastReads: map[ring.Key]readResult{}}
	for _, name := range staticKeyNames() {
		reader.readVia(via, staticKey(name), quorum.Options{N: staticNVal, R: 1, PR: 1, NotFoundOK: true,
			Timeout: 50 * time.Millisecond})
	}
}

// requestLeave asks the cluster in the background, through a random member, to let a random member
// leave, and updates that machine's intent with the outcome. It returns false if no more than
// minMembers stable members remain.
func (x *nemesis) requestLeave() bool {
	all := x.c.stableMembers()
	if len(all) <= minMembers {
		return false
	}
	i, via := all[x.rng.IntN(len(all))], all[x.rng.IntN(len(all))]
	if !x.plan.canSpareInZone(i, all) {
		return false
	}
	m := x.c.machines[i]
	x.log("request that %s leaves, through %s", m.host, x.c.machines[via].host)
	m.setIntent(intentMaybeLeaving)
	x.wg.Go(func() {
		before := x.cancelEvents.Load()
		result := x.c.requestChange(via, "/cluster/change", `{"leave":["`+m.name+`"]}`)
		x.log("the request that %s leaves: %v", m.host, result)
		switch {
		case result == changeRefused:
			m.setIntent(intentMember)
		case result == changeAccepted && x.cancelEvents.Load() == before:
			m.setIntent(intentLeaving)
		}
	})
	return true
}

// requestConcurrentChanges simulates two operators who request membership changes at the same time.
func (x *nemesis) requestConcurrentChanges() bool {
	first := x.requestLeave()
	return x.rng.IntN(2) == 0 && x.changeWeight() || x.requestLeave() || first
}

// changeWeight requests a new weight for a random member, which changes its share of the
// partitions.
func (x *nemesis) changeWeight() bool {
	all := x.c.stableMembers()
	if len(all) == 0 {
		return false
	}
	m, via, weight := x.c.machines[all[x.rng.IntN(len(all))]], all[x.rng.IntN(len(all))], 1+x.rng.IntN(3)
	x.log("request that %s gets weight %d", m.host, weight)
	x.wg.Go(func() { x.c.requestChange(via, "/cluster/change", fmt.Sprintf(`{"weight":{%q:%d}}`, m.name, weight)) })
	return true
}

// cancelChange asks a random member to cancel the current membership change. Members that were
// about to leave may then stay.
func (x *nemesis) cancelChange() bool {
	all := x.c.stableMembers()
	if len(all) == 0 {
		return false
	}
	via := all[x.rng.IntN(len(all))]
	x.log("request to cancel the membership change, through %s", x.c.machines[via].host)
	x.wg.Go(func() {
		x.markLeavesUncertain()
		result := x.c.requestChange(via, "/cluster/change/cancel", "")
		x.log("the request to cancel the membership change: %v", result)
		x.markLeavesUncertain()
	})
	return true
}

// markLeavesUncertain records that a cancellation may have undone the accepted requests to leave.
// Force-removals are not affected.
func (x *nemesis) markLeavesUncertain() {
	x.cancelEvents.Add(1)
	for _, m := range x.c.machines {
		m.mu.Lock()
		if m.intent == intentLeaving && !m.forceRemoved {
			m.intent = intentMaybeLeaving
		}
		m.mu.Unlock()
	}
}

// claimVictim claims a random member for this round's only data loss, and sets x.dataLost. The
// caller must release the machine. ok is false if no further data loss is allowed, if the member is
// already claimed, or if too few other members would remain to form a majority and to hold the
// other replicas.
func (x *nemesis) claimVictim() (i int, ok bool) {
	all := x.c.stableMembers()
	if !x.plan.allowDataLoss || x.dataLost || len(all) <= minMembers {
		return 0, false
	}
	i = all[x.rng.IntN(len(all))]
	x.dataLost = x.plan.canSpareInZone(i, all) && x.claimRunning(i)
	return i, x.dataLost
}

// killPermanently crashes a random member in the background, discards its disk, and records the
// data loss. Either a new node with the same name replaces the member, or an operator force-removes
// it at the end of the round. It returns false if claimVictim finds no member.
func (x *nemesis) killPermanently() bool {
	i, ok := x.claimVictim()
	if !ok {
		return false
	}
	m, rng, downtime, replaced := x.c.machines[i], x.forkRNG(), x.randomDuration(8), x.rng.IntN(3) > 0 || x.plan.isReplicationHistory()
	x.log("%s dies permanently (will be replaced: %v)", m.host, replaced)
	n, _ := x.c.runningNode(i)
	if !replaced {
		m.setIntent(intentAbsent)
	}
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		x.c.crashNode(x.h, i, false, rng)
		x.h.recordLoss(loss{noticed: true})
		x.c.markRetired(n)
		// Even a replacement needs the operator if a new bucket has an n_val of 1.
		if !replaced || x.plan.newBuckets {
			x.c.queueForceRemoval(n)
		}
		if !replaced {
			return
		}
		time.Sleep(downtime)
		x.c.joinNode(i, m.name)
	})
	return true
}

// forceRemoveLiveMember requests in the background that a member that is still running be
// force-removed, usually after it has isolated that member. It records an ongoing data loss, and
// returns false if claimVictim finds no member.
func (x *nemesis) forceRemoveLiveMember() bool {
	i, ok := x.claimVictim()
	if !ok {
		return false
	}
	m, others := x.c.machines[i], x.otherMachines(i)
	via := others[x.rng.IntN(len(others))]
	if x.rng.IntN(3) > 0 {
		x.c.net.Partition([]string{m.host}, x.hostsOf(others))
	}
	x.log("request to force-remove the running node %s", m.host)
	m.setIntent(intentMaybeLeaving)
	x.h.recordLoss(loss{ongoing: true})
	x.wg.Go(func() {
		defer x.releaseMachine(i)
		result := x.c.requestChange(via, "/cluster/change", `{"remove":["`+m.name+`"]}`)
		x.log("the request to force-remove %s: %v", m.host, result)
		if result == changeAccepted {
			m.mu.Lock()
			if m.intent == intentMaybeLeaving {
				m.intent, m.forceRemoved = intentLeaving, true
			}
			m.mu.Unlock()
		}
	})
	return true
}

// otherMachines returns the indices of all active machines except i.
func (x *nemesis) otherMachines(i int) []int {
	return slices.DeleteFunc(x.c.activeMachines(), func(j int) bool { return j == i })
}

// disruptLeader freezes, restarts or crashes the member that drives membership changes.
func (x *nemesis) disruptLeader() bool {
	leader, ok := x.changeLeader()
	switch {
	case !ok:
		return false
	case x.rng.IntN(3) == 0:
		return x.freezeNode(leader)
	}
	return x.bounceNode(leader, x.rng.IntN(3) > 0)
}

// changeLeader returns the machine of the member that drives membership changes, which is the
// stable member with the lowest UUID. ok is false if there is no stable member.
func (x *nemesis) changeLeader() (i int, ok bool) {
	all := x.c.stableMembers()
	if len(all) == 0 {
		return 0, false
	}
	uuid := func(i int) string {
		if n, _ := x.c.runningNode(i); n != nil {
			return n.Self().UUID
		}
		return "none"
	}
	return slices.MinFunc(all, func(a, b int) int { return strings.Compare(uuid(a), uuid(b)) }), true
}

// bounceJoiningNode restarts or crashes a node that is still joining, if there is one.
func (x *nemesis) bounceJoiningNode() bool {
	x.c.stableMembers()
	for i, m := range x.c.machines {
		m.mu.Lock()
		joining := m.joining && m.intent == intentMember
		m.mu.Unlock()
		if joining && x.bounceNode(i, x.rng.IntN(3) > 0) {
			return true
		}
	}
	return false
}
