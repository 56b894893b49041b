package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
)

const (
	pairSeedStep = 5
	pairMachines = 4
	// maxReported limits the violations that each checker prints, because one bug usually causes many.
	maxReported = 5
)

var (
	documentBucket = client.Bucket{Name: "documents"} // has the index and the change feed
	setBucket      = client.Bucket{Type: "sets", Name: "tags"}
	lockBucket     = client.Bucket{Type: "consistent", Name: "locks"}
)

// isPairSeed reports whether a seed selects a pair history, if the workload is Mixed.
func isPairSeed(seed uint64) bool { return seed >= firstReapingSeed && seed%pairSeedStep == 0 }

// pairs is the state of a pair history, in which applications use locks, sessions, an index and a change feed
// through the Go client, while an operator works on the cluster.
type pairs struct {
	// operator has the cluster, and the procedures that a pair history shares with recovery histories. Its own
	// clients never run.
	operator *recovery
	t        testing.TB
	rng      *rand.Rand    // only for choices that timing cannot affect, so that a seed always has the same scenarios
	ttl      time.Duration // the property of the documents and sets, or 0 if nothing expires
	resolve  string        // the property of the documents and locks
	firstKey int           // the first document that the sessions currently write; see keysInUse

	// connect sets the following fields for each cluster.
	admin       *client.Client
	sessions    []*sessionClient
	follower    *feedCopy
	checkpoints []*feedCopy // the follower's state after each scenario
	hasLostLog  bool

	mu        sync.Mutex // guards the following fields
	history   elementHistory
	holds     []lockHold
	condition string // what the operator is doing, or ""
	stats     PairStats
}

// runPairs runs the pair history for a seed. Violations fail the test. The caller must be in a synctest bubble.
func runPairs(t testing.TB, seed uint64) Outcome {
	// The bubble starts in 2000, but the versions of linearizable keys use the clock only from 2026 on.
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
	rng := rand.New(rand.NewPCG(seed, 0x9a12))
	clusterPlan := plan{seed: seed, workload: Ordinary, nodes: []int{1, 1, 1, 3, 4}[rng.IntN(5)], nval: 3, reaps: rng.IntN(2) == 0}
	clusterPlan.spare, clusterPlan.hasWrongClock = pairMachines-clusterPlan.nodes, true
	var trace logBuffer
	defer trace.logIfFailed(t)
	r := &recovery{rng: rand.New(rand.NewPCG(seed, 1)), typed: newHistory(clusterPlan), out: Outcome{Faults: map[string]int{}}}
	r.log = func(format string, args ...any) {
		fmt.Fprintln(&trace, time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
	}
	p := &pairs{operator: r, t: t, rng: rng, stats: newPairStats(),
		ttl:     []time.Duration{0, 0, 5 * time.Second, 20 * time.Second, time.Hour}[rng.IntN(5)],
		resolve: []string{client.ResolveSiblings, "union", "lww"}[rng.IntN(3)]}
	p.history.latestWins, p.stats.Histories = p.resolve == "lww", 1
	r.c = newCluster(t, clusterPlan, rng, slog.New(slog.NewTextHandler(&trace, &slog.HandlerOptions{Level: slog.LevelWarn})))
	defer time.Sleep(time.Minute)         // see Run
	defer func() { r.c.stopAllNodes() }() // A scenario may replace the cluster.
	if p.connect(); p.createBuckets() {
		for done := 0; p.checkConverged() && done < scenariosPerRun; done++ {
			p.runRandomScenario()
		}
	}
	p.checkHistory()
	t.Logf("seed %d, pairs, %d initial nodes, ttl %v, resolve %s, reaping %v: %s",
		seed, clusterPlan.nodes, p.ttl, p.resolve, clusterPlan.reaps, formatCounts(r.out.Faults))
	return Outcome{Pairs: p.stats, RepairStats: RepairStats{Ingested: r.c.totalStats().Ingested}}
}

// connect creates the clients of a new cluster, in which earlier session tokens and cursors are not valid.
func (p *pairs) connect() {
	p.admin, p.sessions, p.follower, p.checkpoints, p.hasLostLog = p.newClient(), nil, newFeedCopy(), nil, false
	for range 2 {
		p.sessions = append(p.sessions, &sessionClient{p: p, name: p.operator.newName("session "), session: p.newClient().Session()})
	}
}

// createBuckets sets the properties of the three buckets. It returns false if it has failed the test.
func (p *pairs) createBuckets() bool {
	c := p.operator.c
	return c.createBucketType(setBucket.Type, fmt.Sprintf(`{"props":{"datatype":"set","ttl":%v}}`, p.ttl.Seconds())) &&
		c.createBucketType(lockBucket.Type,
			fmt.Sprintf(`{"props":{"consistent":true,"ttl":%v,"resolve":%q}}`, min(p.ttl, lockBucketTTL).Seconds(), p.resolve)) &&
		p.operator.setProps(documentBucket.Name, map[string]any{"ttl": p.ttl.Seconds(), "resolve": p.resolve, "changes": longRetention}) &&
		c.retry("the declaration of the index", func() error { return p.declareIndex(true) })
}

// record calls update with p.mu held.
func (p *pairs) record(update func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	update()
}

// checkHistory runs the checkers over all requests. The clients must have stopped.
func (p *pairs) checkHistory() {
	ofLocks, exempt := checkLocks(p.holds, p.history.drops)
	ofElements, results := p.history.check()
	p.stats.Exempt[exemptLockDropped], p.stats.Elements = exempt, results
	for _, v := range slices.Concat(ofLocks[:min(len(ofLocks), maxReported)], ofElements[:min(len(ofElements), maxReported)]) {
		p.t.Error(v)
	}
}
