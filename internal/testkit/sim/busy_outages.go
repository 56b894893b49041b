package sim

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/ring"
)

// Busy keys get a cluster of their own. They need two nodes that are not owners, and no earlier fault that could excuse a
// wrong value.

const (
	busyNodes = 5
	// Only every busySeedStep-th history has busy keys, so that several outages share the cost of starting the cluster.
	busySeedStep  = 7
	busyOutages   = 7
	keysPerOutage = 3
	// A key forgets a first attempt after 16 forwarded writes, and a data type after 256 operations.
	busyWrites  = 18
	busyUpdates = 260
)

// outage is a fault that begins while the forwarding node has writes in flight. Its nodes are indices of machines.
type outage struct {
	outageKind
	c         *Cluster
	rng       *rand.Rand
	number    int
	partition uint16

	owners    []int // starts with the receiver of a first attempt
	forwarder int   // receives the writes that the outage hits
	bystander int   // forwards the later writes, which gives them request ids that displace older ones
	witness   int   // the owner through which the second client reads
}

type outageKind struct {
	name  string
	begin func(o *outage)

	hasFastDisks   bool // the later writes must finish within the second before the repeat
	isOnMinority   bool // the later writes have contexts and w=1, so that they wait for no second owner
	marksRetries   bool // the later writes claim to be retries, although they too are sent once
	restartsOwners bool // the other two owners restart after the later writes
}

var outageKinds = []outageKind{
	{name: "forwarder isolated", begin: func(o *outage) { o.c.isolateMachines(o.forwarder) }},
	{name: "second owner misses the first attempt", hasFastDisks: true, begin: func(o *outage) {
		o.loseFirstReply()
		o.cut(o.owners[0], o.owners[1])
		o.cut(o.bystander, o.owners[1])
	}},
	{name: "first owner isolated", begin: (*outage).isolateFirstOwner},
	{name: "first reply lost", begin: (*outage).loseFirstReply},
	{name: "all replies lost", begin: func(o *outage) {
		for _, owner := range o.owners {
			o.cut(owner, o.forwarder)
		}
	}},
	{name: "forwarder paused", begin: func(o *outage) { o.c.net.Pause(o.c.machines[o.forwarder].host) }},
	{name: "first owner paused", begin: func(o *outage) {
		o.c.net.Pause(o.c.machines[o.owners[0]].host)
		o.witness = o.owners[1]
	}},
	{name: "forwarder and second owner partitioned", begin: func(o *outage) { o.c.isolateMachines(o.forwarder, o.owners[1]) }},

	// The remaining kinds aim at the limits of the key's and the owners' memory.
	{name: "first owner and client partitioned", isOnMinority: true, begin: func(o *outage) { o.c.isolateMachines(o.owners[0], o.bystander) }},
	{name: "first owner isolated during retries", marksRetries: true, begin: (*outage).isolateFirstOwner},
	{name: "first reply lost and owners restarted", restartsOwners: true, begin: (*outage).loseFirstReply},
}

func (o *outage) cut(from, to int) { o.c.net.Cut(o.c.machines[from].host, o.c.machines[to].host) }

func (o *outage) loseFirstReply() { o.cut(o.owners[0], o.forwarder) }

func (o *outage) isolateFirstOwner() {
	o.c.isolateMachines(o.owners[0])
	o.witness = o.owners[1]
}

// drawFillers returns the number of later writes for a key. Most keys get enough to forget the first attempt.
func (o *outage) drawFillers(test busyCase) int {
	isTyped := test.bucketType == counterType || test.bucketType == setType
	switch {
	case isTyped && o.rng.IntN(16) == 0:
		return busyUpdates
	case isTyped, o.rng.IntN(6) == 0:
		return o.rng.IntN(busyWrites / 2)
	case o.marksRetries:
		return rememberedRetries - 2 + o.rng.IntN(5)
	}
	return busyWrites + o.rng.IntN(4)
}

// busyRun is a series of outages in one cluster.
type busyRun struct {
	c       *Cluster
	log     *replicaLog
	rng     *rand.Rand
	outages int
	counts  map[string]int
}

// runBusyKeys runs the outages that the seed selects, and returns the counts of what has happened.
func runBusyKeys(t testing.TB, seed uint64) map[string]int {
	return withBusyCluster(t, seed, func(r *busyRun) {
		for _, kind := range r.rng.Perm(len(outageKinds))[:busyOutages] {
			var cases []busyCase
			for _, i := range r.rng.Perm(len(busyCases))[:keysPerOutage] {
				cases = append(cases, busyCases[i])
			}
			r.runOutage(outageKinds[kind], cases)
		}
	})
}

// withBusyCluster calls run with a new cluster, and returns the counts.
func withBusyCluster(t testing.TB, seed uint64, run func(*busyRun)) map[string]int {
	rng := rand.New(rand.NewPCG(seed, 64))
	c := newCluster(t, plan{nodes: busyNodes, nval: ring.DefaultN, workload: Ordinary}, rng, slog.New(slog.DiscardHandler))
	defer time.Sleep(time.Minute) // See runFaults.
	defer c.stopAllNodes()

	r := &busyRun{c: c, log: c.startReplicaLog(), rng: rng, counts: map[string]int{}}
	if r.waitUntilInSync() && c.createAbandonedTypes() && c.createBucketType(counterType, `{"props":{"datatype":"counter"}}`) {
		run(r)
	}
	return r.counts
}

func (r *busyRun) waitUntilInSync() bool {
	return r.c.waitFor("the nodes of the busy keys to be up and in sync", func() bool {
		return r.c.allMembersUp() && !slices.ContainsFunc(r.c.activeMachines(), func(i int) bool {
			n, _ := r.c.runningNode(i)
			return !n.Whole()
		})
	})
}

// newOutage assigns the roles for a random partition.
func (r *busyRun) newOutage(kind outageKind) *outage {
	r.outages++
	current := r.c.ringOf(0)
	o := &outage{outageKind: kind, c: r.c, rng: rand.New(rand.NewPCG(r.rng.Uint64(), 0)), number: r.outages}
	o.partition = uint16(o.rng.IntN(current.Partitions()))
	for _, member := range current.Owners(o.partition, ring.DefaultN) {
		o.owners = append(o.owners, r.c.machineNamed(current.Members()[member].Name))
	}

	others := slices.DeleteFunc(o.rng.Perm(busyNodes), func(i int) bool { return slices.Contains(o.owners, i) })
	o.forwarder = others[0]
	o.bystander = others[1]
	return o
}

// runOutage runs each case on a new key during one outage, and checks the keys once the cluster has recovered.
func (r *busyRun) runOutage(kind outageKind, cases []busyCase) {
	o := r.newOutage(kind)
	for _, m := range r.c.machines {
		m.disk.isFast.Store(o.hasFastDisks)
	}

	var keys []*busyKey
	for _, test := range cases {
		k := newBusyKey(test, o, o.drawFillers(test))
		if k.write(o.forwarder, k.first, "?w=all&pw=all", nil) { // This write also obtains a lease.
			keys = append(keys, k)
		}
	}

	var firstClients, secondClients sync.WaitGroup
	r.sendFirstAttempts(o, keys, &firstClients)
	end := time.Now().Add(time.Duration(500+o.rng.IntN(4500)) * time.Millisecond)
	o.witness = o.owners[0]
	o.begin(o)

	for _, k := range keys {
		secondClients.Go(func() { k.isFinished = k.keepBusy() })
	}
	secondClients.Wait()
	if o.restartsOwners {
		for _, i := range o.owners[1:] {
			r.c.crashNode(nil, i, false, o.rng) // With fsync, there is no loss to record.
			r.c.startNode(i)
		}
	}

	time.Sleep(time.Until(end))
	r.c.net.HealAll()
	for _, m := range r.c.machines {
		r.c.net.Resume(m.host)
	}
	firstClients.Wait()
	time.Sleep(minLease) // The network still delivers the attempts that it has held.

	if r.waitUntilInSync() {
		r.counts["outage "+o.name]++
		for _, k := range keys {
			k.check(r.log.eventsOf(k.key.Name()), r.counts)
		}
	}
}

// sendFirstAttempts starts the first clients, and returns while their forwarded writes are in flight.
func (r *busyRun) sendFirstAttempts(o *outage, keys []*busyKey, clients *sync.WaitGroup) {
	r.log.holdForwards(r.c.machines[o.forwarder].name)
	for _, k := range keys {
		clients.Go(func() { k.isAcked = k.write(o.forwarder, k.once, "", k.nextHeader(o.owners[0])) })
	}
	time.Sleep(timeUntilForwarded)

	if receivers := r.log.releaseForwards(); len(receivers) > 0 {
		first := r.c.machineNamed(receivers[o.rng.IntN(len(receivers))])
		if i := slices.Index(o.owners, first); i > 0 {
			o.owners = slices.Insert(slices.Delete(o.owners, i, i+1), 0, first)
		}
	}

	// Most outages begin before the owner has the write, and the others while it replicates the write.
	delay := healthyLink.Delay / 2
	if o.rng.IntN(4) == 0 {
		delay += time.Duration(o.rng.IntN(800)) * time.Microsecond
	}
	time.Sleep(delay)
}
