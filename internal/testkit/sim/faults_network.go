package sim

import (
	"slices"
	"time"

	"cartwheel/internal/testkit/memnet"
)

// healthyLink has a small delay and loses no packets.
var healthyLink = memnet.Link{Delay: 200 * time.Microsecond, Jitter: 300 * time.Microsecond, ResetOnHeal: 0.5}

// hostsOf returns the host names of the machines with the given indices.
func (x *nemesis) hostsOf(machines []int) (hosts []string) {
	for _, i := range machines {
		hosts = append(hosts, x.c.machines[i].host)
	}
	return hosts
}

// setLinks applies l to the links from host to all other machines, and adds the delay between zones or sites.
func (c *Cluster) setLinks(host string, l memnet.Link) {
	from := slices.IndexFunc(c.machines, func(m *machine) bool { return m.host == host })
	for to, m := range c.machines {
		link := l
		if c.plan.zoneDelay > 0 && c.plan.zoneOf(from) != c.plan.zoneOf(to) {
			link.Delay += c.plan.zoneDelay
		}
		if d := c.distances.Load(); d != nil {
			link.Delay += d.oneWayDelay(from, to)
		}
		if to != from {
			c.net.SetLink(host, m.host, link)
		}
	}
}

// isolateMachines cuts the links between the given machines and all other machines. Clients can
// still reach both sides.
func (c *Cluster) isolateMachines(machines ...int) {
	var inside, outside []string
	for i, m := range c.machines {
		if slices.Contains(machines, i) {
			inside = append(inside, m.host)
		} else {
			outside = append(outside, m.host)
		}
	}
	c.net.Partition(inside, outside)
}

// healLinks restores all cut links, except those of the long network partition.
func (x *nemesis) healLinks() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.c.net.HealAll()
	if x.left != nil {
		x.c.net.Partition(x.left, x.right)
	}
}

// cutOneWay cuts the link from one random machine to another.
func (x *nemesis) cutOneWay() bool {
	a, b := x.randomHostPair()
	x.log("cut the link from %s to %s", a, b)
	x.c.net.Cut(a, b)
	return true
}

// cutBothWays cuts both links between two random machines.
func (x *nemesis) cutBothWays() bool {
	a, b := x.randomHostPair()
	x.log("cut both links between %s and %s", a, b)
	x.c.net.Partition([]string{a}, []string{b})
	return true
}

// isolateMachine cuts all links between a random machine and the other machines.
func (x *nemesis) isolateMachine() bool {
	hosts := x.hostsOf(x.rng.Perm(len(x.c.machines)))
	x.log("isolate %s", hosts[0])
	x.c.net.Partition(hosts[:1], hosts[1:])
	return true
}

// isolateOneWay cuts either all outgoing or all incoming links of a random machine. That machine
// and the others then disagree about which nodes are down.
func (x *nemesis) isolateOneWay() bool {
	hosts := x.hostsOf(x.rng.Perm(len(x.c.machines)))
	outgoing := x.rng.IntN(2) == 0
	x.log("isolate %s in one direction (outgoing: %v)", hosts[0], outgoing)
	for _, h := range hosts[1:] {
		if outgoing {
			x.c.net.Cut(hosts[0], h)
		} else {
			x.c.net.Cut(h, hosts[0])
		}
	}
	return true
}

// partitionWithBridge partitions the cluster into two halves, and leaves one machine connected to
// both.
func (x *nemesis) partitionWithBridge() bool {
	hosts := x.hostsOf(x.rng.Perm(len(x.c.machines)))
	half := 1 + (len(hosts)-1)/2
	x.log("partition %v from %v, with %s connected to both sides", hosts[1:half], hosts[half:], hosts[0])
	x.c.net.Partition(hosts[1:half], hosts[half:])
	return true
}

// flapLink repeatedly cuts and heals a random link in the background, for up to ten seconds.
func (x *nemesis) flapLink() bool {
	a, b := x.randomHostPair()
	duration, oneWay, rng := time.Second+x.randomDuration(9), x.rng.IntN(2) == 0, x.forkRNG()
	x.log("the link between %s and %s flaps for %v (one way: %v)", a, b, duration, oneWay)
	pause := func() { time.Sleep(time.Duration(100+rng.IntN(800)) * time.Millisecond) }
	x.wg.Go(func() {
		for end := time.Now().Add(duration); time.Now().Before(end); {
			x.c.net.Cut(a, b)
			if !oneWay {
				x.c.net.Cut(b, a)
			}
			pause()
			if !x.arePartitioned(a, b) {
				x.c.net.Heal(a, b)
				x.c.net.Heal(b, a)
			}
			pause()
		}
	})
	return true
}

// healNetwork restores all cut links, except those of the long network partition. It logs this, and
// always returns true, for use in a fault table.
func (x *nemesis) healNetwork() bool {
	x.log("heal the links")
	x.healLinks()
	return true
}

// degradeLinks makes the outgoing links of a random machine slow, and makes them drop and duplicate
// packets.
func (x *nemesis) degradeLinks() bool {
	a, _ := x.randomHostPair()
	x.log("delay, drop and duplicate the traffic from %s", a)
	x.c.setLinks(a, memnet.Link{Delay: 2 * time.Millisecond, Jitter: x.randomDuration(1) / 4, Drop: 0.2, Duplicate: 0.2, ResetOnHeal: 0.5})
	return true
}

// resetConnections resets all connections between two random machines.
func (x *nemesis) resetConnections() bool {
	a, b := x.randomHostPair()
	x.log("reset the connections between %s and %s", a, b)
	x.c.net.Reset(a, b)
	return true
}

// pauseHost holds all network traffic of a random machine for up to six seconds. Its node keeps
// running.
func (x *nemesis) pauseHost() bool {
	a := x.c.machines[x.rng.IntN(len(x.c.machines))].host
	duration := x.randomDuration(6)
	x.log("pause the traffic of %s for %v", a, duration)
	x.c.net.Pause(a)
	x.wg.Go(func() { time.Sleep(duration); x.c.net.Resume(a) })
	return true
}

// hasLongPartition reports whether the long network partition is in effect.
func (x *nemesis) hasLongPartition() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.left != nil
}

// startLongPartition heals all links, and then partitions the cluster into two random sides for the
// given time, which is long enough for each side to declare the other dead. It does not wait for
// the end, at which all links are healed again. Other faults do not heal this partition.
func (x *nemesis) startLongPartition(duration time.Duration) {
	hosts := x.hostsOf(x.rng.Perm(len(x.c.machines)))
	at := 1 + x.rng.IntN(len(hosts)-1)
	x.log("partition %v from %v for %v", hosts[:at], hosts[at:], duration)
	x.countFault("long partition")
	x.mu.Lock()
	x.left, x.right = hosts[:at], hosts[at:]
	x.mu.Unlock()
	x.healLinks()
	x.wg.Go(func() {
		time.Sleep(duration)
		x.mu.Lock()
		x.left, x.right = nil, nil
		x.mu.Unlock()
		x.log("the long partition ends")
		x.healLinks()
	})
}
