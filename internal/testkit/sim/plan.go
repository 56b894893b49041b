package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// Workload selects the clients of a history.
type Workload string

const (
	// Ordinary leaves out the linearizable keys. Creating their type changes the ring version, so the
	// regression seeds that predate them need this workload. It also leaves out the change feed, whose
	// reads repair replicas and can hide a bug of the other repair mechanisms.
	Ordinary     Workload = "ordinary"
	Linearizable Workload = "linearizable" // only linearizable keys, which is much cheaper than Mixed
	Mixed        Workload = "mixed"
)

// plan holds the parameters of a history, which its seed determines before the history starts.
type plan struct {
	seed             uint64
	workload         Workload
	nodes            int           // the number of nodes that bootstrap the cluster
	spare            int           // extra machines for membership changes; 0 means no changes
	rounds           int           // each round runs faults and load, and then waits for convergence
	roundDuration    time.Duration // in virtual time
	longPartition    time.Duration // duration of the network partition that starts the first round, or 0
	storagePause     time.Duration // how long all disks pause at the start of the only round, or 0
	maxThinkMillis   int           // maximum pause between two requests of a client
	hintBytes        int64         // each node's limit for hints; 0 selects the default
	allowDataLoss    bool          // one disk may lose data in each round
	liveSnapshot     bool          // the history starts with restoreLiveSnapshot
	noRestarts       bool          // excludes the faults with scopeDisk, so nodes keep their memory
	nval             int           // the n_val of the clients' bucket
	lastWriteWins    bool          // a property of the clients' bucket
	newBuckets       bool          // enables newBucketClient
	dataTypes        bool          // enables typedClient
	indexes          bool          // gives the values terms, and enables indexClient
	readsRanges      bool          // enables rangeClient
	feed             bool          // enables the mirrors, which follow change feeds
	reaps            bool          // reap deleted and expired keys immediately, instead of never
	zones            int           // the number of zones, assigned round-robin; 0 means no zones
	zoneDelay        time.Duration // the one-way delay between zones, in zone and replication histories
	isCopyPhase      bool          // the cluster belongs to runCopies
	hasWrongClock    bool          // one clock may be wrong from the start
	blobFiles        bool          // stores even small records in blob files
	osDurabilityMask uint          // bit i gives machine i durability=os instead of fsync

	scenario  replicationScenario // "" outside replication histories
	freshness *freshnessPlan      // enables freshnessClient
}

const (
	keyCount    = 5
	clientCount = 4
	// tinyHintBytes allows only a few hints, so that a node reaches the limit within seconds.
	tinyHintBytes = 2 << 10
)

// newPlan returns the plan for a seed. rng must be derived from that seed.
func newPlan(seed uint64, workload Workload, rng *rand.Rand) plan {
	p := plan{seed: seed, workload: workload, nodes: []int{3, 3, 4, 5, 5, 5}[rng.IntN(6)], rounds: 1, roundDuration: 25 * time.Second, maxThinkMillis: 200}
	switch rng.IntN(8) {
	case 0:
		p.roundDuration, p.maxThinkMillis = 90*time.Second, 600
		p.longPartition = time.Minute + time.Duration(rng.IntN(15_000))*time.Millisecond
	case 1, 2:
		p.rounds, p.roundDuration = 2, 15*time.Second
	}
	if rng.IntN(5) == 0 {
		p.hintBytes = tinyHintBytes
	}
	p.allowDataLoss = rng.IntN(2) == 0
	// Options that were added later use their own generators, so that the regression seeds keep
	// their meaning.
	p.noRestarts = rand.New(rand.NewPCG(seed, 7)).IntN(4) == 0
	p.randomizeCluster(rand.New(rand.NewPCG(seed, 8)))
	if rng := rand.New(rand.NewPCG(seed, 11)); rng.IntN(2) == 0 {
		p.spare = 1 + rng.IntN(2)
		// Let machines die permanently, unless the only other replica of a write could be in a page
		// cache, or there is no other replica.
		p.allowDataLoss = p.osDurabilityMask == 0 && min(p.nodes, p.nval) > 1
	}
	p.blobFiles = seed >= firstReapingSeed && rand.New(rand.NewPCG(seed, 42)).IntN(4) == 0
	p.dataTypes = seed >= firstReapingSeed && workload != Linearizable
	p.readsRanges = p.dataTypes
	p.hasWrongClock = seed >= firstReapingSeed
	p.indexes, p.feed = p.dataTypes, p.dataTypes && workload == Mixed
	p.newBuckets = p.newBuckets && workload != Linearizable
	if seed >= firstReapingSeed && seed%2 == 1 {
		p.reaps, p.roundDuration, p.maxThinkMillis = true, p.roundDuration+5*time.Second, 2*p.maxThinkMillis+400
	}
	if isZoneSeed(seed) && workload != Linearizable {
		p.spreadOverZones(rand.New(rand.NewPCG(seed, 53)))
	}
	if isSnapshotSeed(seed) {
		p.addLiveSnapshot()
	}
	if isPauseSeed(seed) {
		p.addStoragePause(rand.New(rand.NewPCG(seed, 72)))
	}
	if isReplicationSeed(seed) {
		p.changeReplication(rand.New(rand.NewPCG(seed, 62)))
	}
	// Zone and replication histories have their own quorums and distances.
	if workload == Mixed && !p.isZoneHistory() && !p.isReplicationHistory() {
		p.freshness = drawFreshnessPlan(rand.New(rand.NewPCG(seed, 70)), p)
	}
	return p
}

// firstReapingSeed is the lowest seed that can select a reaping or recovery history, or use data
// types. It is above the regression seeds that predate those. From here on, the odd seeds reap.
const firstReapingSeed = 10_000

// randomizeCluster gives some plans an unusual cluster size, n_val, durability or bucket
// configuration.
func (p *plan) randomizeCluster(rng *rand.Rand) {
	switch rng.IntN(16) {
	case 0:
		p.nodes, p.longPartition = 1, 0
	case 1, 2:
		p.nodes = 2
	}
	p.nval = []int{3, 3, 3, 3, 3, 1, 2, 5}[rng.IntN(8)]
	p.lastWriteWins = rng.IntN(6) == 0
	p.newBuckets = rng.IntN(4) == 0
	switch rng.IntN(8) {
	case 0:
		p.osDurabilityMask = ^uint(0)
	case 1:
		p.osDurabilityMask = uint(rng.IntN(1 << p.nodes))
	}
	// A sole replica could not be recovered.
	p.allowDataLoss = (p.allowDataLoss || p.osDurabilityMask != 0) && min(p.nodes, p.nval) > 1
}

// minOwnersRead returns the minimum number of owners in the read of a delete or remove with these options. It
// returns 0 if the membership may change, because the number is then unknown.
func (p plan) minOwnersRead(o quorum.Options) int {
	if p.spare > 0 {
		return 0
	}

	n := min(p.nval, p.nodes)
	owners := guaranteeFor(o, o.PR, o.R)(n)
	if isEventual := o.R == 1 && o.W == 1; isEventual {
		return owners
	}
	return max(owners, min(resolveQuorum(o.R, n), n/2+1))
}

// ownerGuarantee returns how many of a key's n owners are guaranteed to have an acknowledged write,
// even if the owners have changed since.
type ownerGuarantee func(n int) int

// guaranteeFor returns the guarantee of a request whose owner quorum (PR or PW) is owners, and
// whose overall quorum (R or W) is replicas. With a sloppy quorum, only the owner quorum counts.
func guaranteeFor(o quorum.Options, owners, replicas quorum.Level) ownerGuarantee {
	return func(n int) int {
		if o.Sloppy {
			return resolveQuorum(owners, n)
		}
		return max(resolveQuorum(owners, n), resolveQuorum(replicas, n))
	}
}

// resolveQuorum converts a consistency level into a number of replicas out of n.
func resolveQuorum(level quorum.Level, n int) int {
	switch level {
	case quorum.LevelQuorum:
		return n/2 + 1
	case quorum.LevelAll:
		return n
	}
	return min(int(level), n)
}

// nValOf returns the n_val of the key's bucket.
func (p plan) nValOf(key ring.Key) int {
	switch key.Bucket {
	case staticBucket:
		return staticNVal
	case plainBucket:
		return ring.DefaultN
	}
	return p.nval
}

func (p plan) durabilityOf(machine int) storage.Durability {
	if p.osDurabilityMask>>machine&1 == 1 {
		return storage.OS
	}
	return storage.Fsync
}

func (p plan) String() string {
	text := fmt.Sprintf("seed %d, %s workload, %d nodes, %d x %v", p.seed, p.workload, p.nodes, p.rounds, p.roundDuration)
	if p.isZoneHistory() {
		text += fmt.Sprintf(", two zones %v apart", p.zoneDelay)
	}
	if p.isReplicationHistory() {
		text = fmt.Sprintf("seed %d, %s workload, %d nodes, %s", p.seed, p.workload, p.nodes, p.scenario)
	}
	if p.isOverloadHistory() {
		text += ", overload"
	}
	if p.storagePause > 0 {
		text += fmt.Sprintf(", all disks pause for %v", p.storagePause)
	}
	if p.liveSnapshot {
		text += ", snapshot of a running node"
	}
	if p.freshness != nil {
		text += ", " + p.freshness.String()
	}
	if p.blobFiles {
		text += ", blob files"
	}
	if p.ingestBytes() > 0 {
		text += ", ingested tables"
	}
	if p.spare > 0 {
		text += fmt.Sprintf(", %d spare machines", p.spare)
	}
	if p.longPartition > 0 {
		text += fmt.Sprintf(", network partition for %v", p.longPartition)
	}
	if p.hintBytes > 0 {
		text += fmt.Sprintf(", hints limited to %d bytes", p.hintBytes)
	}
	if p.noRestarts {
		text += ", no restarts"
	}
	if p.nval != 3 {
		text += fmt.Sprintf(", n_val %d", p.nval)
	}
	if p.reaps {
		text += ", reaping"
	}
	if p.newBuckets {
		text += ", property changes in new buckets"
	}
	if p.lastWriteWins {
		text += ", last-write-wins"
	}
	for i := range p.nodes + p.spare {
		if p.durabilityOf(i) == storage.OS {
			text += fmt.Sprintf(", n%d has durability=os", i+1)
		}
	}
	return text
}
