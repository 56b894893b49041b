package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// In the copy phase, nodes copy partitions while clients use the keys that are being copied. Other
// histories rarely have that race, because their clients write each of their few keys to a new
// replica before its copy begins. These clients therefore wait until a store has written a table.

const (
	// Every copySeedStep-th history ends with the copy phase, which needs a cluster of its own.
	copySeedStep = 4
	// The keys are in a few partitions, so that a table has several records.
	copiedPartitions  = 4
	keysPerPartition  = 10
	requestsPerTable  = 8
	firstCopiedKey    = 100 // above the keys that have a special role in reaping histories
	copyPhaseMembers  = 3
	copyPhaseNewcomer = copyPhaseMembers // the index of the machine that joins and leaves

	// Each table starts requests, which can cause further tables. This limit lets a step converge.
	maxTablesPerStep = 8
)

const (
	countCopyPhases  = "phases"
	countIngested    = "ingested records"
	countRacedWrites = "acknowledged writes during copies"
	countRescans     = "rescans after false mismatches"
)

// copyStep makes some nodes copy partitions. start does not wait for the copies.
type copyStep struct {
	name  string
	start func(r *copyRun)
}

var (
	wipeStep = copyStep{"wipe", (*copyRun).wipeRandomMember}
	joinStep = copyStep{"join", func(r *copyRun) { r.c.joinNode(copyPhaseNewcomer, "") }}
	// After a join, the former owners get their partitions back on top of their own delete markers.
	leaveStep = copyStep{"leave", (*copyRun).removeNewcomer}
)

// copyRun is a running copy phase.
type copyRun struct {
	c          *Cluster
	h          *History
	rng        *rand.Rand
	log        func(format string, args ...any)
	index      *indexClient
	rescans    *rescanCounter
	partitions []uint16
	keys       []ring.Key
	clients    int // the number of clients so far
	counts     map[string]int
}

// runCopies runs the copy phase of a seed, and returns the counts of what has happened.
func runCopies(t testing.TB, seed uint64) map[string]int {
	return runCopySteps(t, seed, wipeStep, joinStep, leaveStep, wipeStep)
}

func runCopySteps(t testing.TB, seed uint64, steps ...copyStep) map[string]int {
	rng := rand.New(rand.NewPCG(seed, 82))
	p := plan{seed: seed, workload: Ordinary, nodes: copyPhaseMembers, spare: 1, nval: ring.DefaultN, isCopyPhase: true}
	p.reaps = rng.IntN(3) > 0
	p.indexes = rng.IntN(4) > 0 // The commit of index entries delays the installation of a table.

	var trace logBuffer
	defer trace.logIfFailed(t)
	rescans := &rescanCounter{}
	warnings := slog.NewTextHandler(&trace, &slog.HandlerOptions{Level: slog.LevelWarn})
	c := newCluster(t, p, rng, slog.New(slog.NewMultiHandler(warnings, rescans)))
	defer time.Sleep(time.Minute) // See runFaults.
	defer c.stopAllNodes()

	r := &copyRun{c: c, h: newHistory(p), rng: rng, rescans: rescans, counts: map[string]int{countCopyPhases: 1}}
	r.log = func(format string, args ...any) {
		fmt.Fprintln(&trace, time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
	}
	r.index = newIndexClient(c, r.log, clientKey(0).Bucket)
	r.index.changePercent = 0
	if t.Failed() || !c.createBucket() || !r.index.declareAtStart() {
		return r.counts
	}

	r.chooseKeys()
	for _, step := range steps {
		if r.runStep(step); t.Failed() {
			break
		}
	}

	r.counts[countIngested] = int(c.totalStats().Ingested)
	r.counts[countRescans] = int(rescans.count.Load())
	return r.counts
}

func (r *copyRun) chooseKeys() {
	current := r.c.ringOf(0)
	missing := map[uint16]int{}
	for _, partition := range r.rng.Perm(current.Partitions())[:copiedPartitions] {
		r.partitions = append(r.partitions, uint16(partition))
		missing[uint16(partition)] = keysPerPartition
	}

	for i := firstCopiedKey; len(r.keys) < copiedPartitions*keysPerPartition; i++ {
		partition := current.Partition(clientKey(i).Name())
		if missing[partition] > 0 {
			missing[partition]--
			r.keys = append(r.keys, clientKey(i))
		}
	}
}

// runStep writes all keys, lets nodes copy them during requests and a fault, and checks the result.
func (r *copyRun) runStep(step copyStep) {
	r.writeAllKeys()
	if r.waitForConvergence() == nil {
		return
	}

	r.log("copy phase: %s", step.name)
	r.counts["step "+step.name]++
	ackedBefore := r.h.countAcknowledged()
	stopRaces := r.startRaces()
	step.start(r)
	r.c.waitForWithin(5*waitTimeout, "the copies to end", r.findUnfinishedCopy)
	stopRaces()
	r.counts[countRacedWrites] += r.h.countAcknowledged() - ackedBefore

	time.Sleep(shortTTL) // No value may expire during the checks.
	if r.c.t.Failed() || !r.c.finishMembershipChanges() {
		return
	}
	if final := r.waitForConvergence(); final != nil {
		r.checkStores()
		r.checkKeys(final)
	}
}

// newClient returns a client that has read nothing, so that its write adds a sibling.
func (r *copyRun) newClient(rng *rand.Rand) *kvClient {
	r.clients++
	return &kvClient{
		c: r.c, h: r.h, name: fmt.Sprintf("c%d", r.clients), rng: rand.New(rand.NewPCG(rng.Uint64(), 1)),
		style: quorumStyle(rng.IntN(int(numQuorumStyles))), lastReads: map[ring.Key]readResult{},
	}
}

func (r *copyRun) writeAllKeys() {
	var clients sync.WaitGroup
	for _, key := range r.keys {
		client := r.newClient(r.rng)
		clients.Go(func() { client.writeKey(key) })
	}
	clients.Wait()
}

func (r *copyRun) wipeRandomMember() {
	i := r.rng.IntN(copyPhaseMembers)
	r.log("wipe the store of %s", r.c.machines[i].name)
	r.c.stopNode(i)

	r.h.recordLoss(loss{noticed: true})
	if err := wipeObjects(r.c.machines[i].dir); err != nil {
		r.c.t.Errorf("wipe %s: %v", r.c.machines[i].name, err)
	}
	r.c.startNode(i)
}

func (r *copyRun) removeNewcomer() {
	m := r.c.machines[copyPhaseNewcomer]
	m.setIntent(intentLeaving)

	isAccepted := func() bool {
		hasLeft := r.c.intentOf(copyPhaseNewcomer) == intentAbsent // The outcome of a request may have been unknown.
		return hasLeft || r.c.requestChange(0, "/cluster/change", `{"leave":["`+m.name+`"]}`) == changeAccepted
	}
	r.c.waitFor("the request that "+m.name+" leaves", isAccepted)
}

// findUnfinishedCopy returns why some node may still have to copy a partition, or "" if none has to.
func (r *copyRun) findUnfinishedCopy() (reason string) {
	if r.c.intentOf(copyPhaseNewcomer) == intentLeaving {
		return "the leaving node is still running"
	}
	if !r.c.allMembersUp() {
		return "a node is down or not ready"
	}

	for _, i := range r.c.activeMachines() {
		n, _ := r.c.runningNode(i)
		if n == nil {
			return r.c.machines[i].name + " is down"
		}
		if pending := pendingRepairs(n); pending != "" {
			return r.c.machines[i].name + ": " + pending
		}
	}
	return r.c.checkRingSettled()
}

// waitForConvergence waits until the owners of each key agree, and returns their objects. It
// returns nil if it has failed the test.
func (r *copyRun) waitForConvergence() map[ring.Key]vclock.Object {
	final := map[ring.Key]vclock.Object{}
	findDifference := func() (reason string) {
		if reason = r.findUnfinishedCopy(); reason != "" {
			return reason
		}

		n, _ := r.c.runningNode(0)
		for _, key := range r.keys {
			final[key], reason = r.c.readOwners(n, key, func(o vclock.Object) { r.h.checkDots(key, o) })
			if reason != "" {
				return reason
			}
		}
		return ""
	}

	if !r.c.waitForWithin(waitTimeout, "the copied keys to converge", findDifference) {
		return nil
	}
	r.h.recordConvergence()
	return final
}
