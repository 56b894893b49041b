package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Outcome holds the statistics of one or more histories. Tests use it to verify that the histories
// have exercised the cluster.
type Outcome struct {
	Operations     int
	Acknowledged   int
	Compared       int // request pairs with overlapping quorums that were checked
	Listings       int // listings that succeeded
	FailedListings int // listings that failed
	Resent         int // successful resends of acknowledged writes
	ResentChecked  int // writes resent after they were replaced, and checked
	Replaced       int // keys without contexts whose later write was checked
	Woken          int // keys that were checked after a node woke up with their first attempts
	ForwardedLate  int // writes that were forwarded to that node while it was paused
	Rings          int // ring versions after the initial one
	Faults         map[string]int
	Abandoned      map[string]int // writes that followed an abandoned attempt, by their fate
	Busy           map[string]int // what has happened to the busy keys
	Copies         map[string]int // the steps, faults and records of the copy phase
	Flapping       map[string]int // the flaps and writes of the flapping phase
	Freshness      map[string]int // the trials of a bucket's quorums, by category
	Overload       map[string]int // the waits and refusals of overload histories
	Ranges         map[string]int // the range reads and their required keys, by kind
	Starts         map[string]int // by their decision about the actors; see startCounter
	RepairStats    RepairStats
	Typed          TypedStats
	Linearizable   LinearizableStats
	Index          IndexStats
	Feed           FeedStats
	Pairs          PairStats
	Zones          ZoneStats
	Replication    ReplicationStats
	Digest         string // a hash of one history's messages and results; empty in a total
}

// add adds the statistics of p to o.
func (o *Outcome) add(p Outcome) {
	o.Operations += p.Operations
	o.Acknowledged += p.Acknowledged
	o.Compared += p.Compared
	o.Listings += p.Listings
	o.FailedListings += p.FailedListings
	o.Resent += p.Resent
	o.ResentChecked += p.ResentChecked
	o.Replaced += p.Replaced
	o.Woken += p.Woken
	o.ForwardedLate += p.ForwardedLate
	o.Rings += p.Rings
	o.RepairStats.add(p.RepairStats)
	o.Typed.add(p.Typed)
	o.Linearizable.add(p.Linearizable)
	o.Index.add(p.Index)
	o.Feed.add(p.Feed)
	o.Pairs.add(p.Pairs)
	o.Zones.add(p.Zones)
	o.Replication.add(p.Replication)
	if o.Faults == nil {
		o.Faults, o.Abandoned = map[string]int{}, map[string]int{}
		o.Busy = map[string]int{}
		o.Copies = map[string]int{}
		o.Flapping = map[string]int{}
		o.Overload = map[string]int{}
		o.Ranges = map[string]int{}
		o.Starts = map[string]int{}
		o.Freshness = map[string]int{}
	}
	addCounts(o.Freshness, p.Freshness)
	addCounts(o.Busy, p.Busy)
	addCounts(o.Copies, p.Copies)
	addCounts(o.Flapping, p.Flapping)
	addCounts(o.Overload, p.Overload)
	addCounts(o.Ranges, p.Ranges)
	addCounts(o.Starts, p.Starts)
	addCounts(o.Faults, p.Faults)
	addCounts(o.Abandoned, p.Abandoned)
}

// formatCounts lists the counts in the order of their names.
func formatCounts(counts map[string]int) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		items = append(items, fmt.Sprintf("%s %d", name, counts[name]))
	}
	return strings.Join(items, ", ")
}

func (o Outcome) String() string {
	return fmt.Sprintf("%d operations, %d acknowledged writes, %d pairs compared, %d listings (%d more failed), "+
		"%d writes resent (%d after they were replaced), %d keys with late attempts, %d more at a paused node (%d forwarded), "+
		"%d hints, %d read repairs, %d records reaped, %d quarantined, %d ingested, %d ring changes, %v, "+
		"%v, %d refused rounds, %v, %v; writes after abandoned attempts: %s; faults: %s",
		o.Operations, o.Acknowledged, o.Compared, o.Listings, o.FailedListings, o.Resent, o.ResentChecked, o.Replaced, o.Woken,
		o.ForwardedLate, o.RepairStats.Hints,
		o.RepairStats.ReadRepairs, o.RepairStats.Reaped, o.RepairStats.Quarantined, o.RepairStats.Ingested, o.Rings, o.Typed,
		o.Linearizable, o.RepairStats.RefusedRounds, o.Index, o.Feed, formatCounts(o.Abandoned), formatCounts(o.Faults))
}

// Run runs the history for a seed and a workload, and reports each violation as a test error. The caller must be
// in a synctest bubble. If the test fails, Run also logs the faults and the nodes' warnings in
// chronological order, and leaves all messages in a file in the temporary directory.
func Run(test testing.TB, seed uint64, workload Workload) (out Outcome) {
	t := newDigestingTest(&failureLog{TB: test, seed: seed})
	defer func() { // A history that ends with Fatal also prints its digest.
		out.Digest = t.finish(out)
		t.Logf("seed %d: history digest %s", seed, out.Digest)
	}()

	out = runFaults(t, seed, workload)
	if workload == Mixed && seed%busySeedStep == 0 && !t.Failed() {
		out.Busy = runBusyKeys(t, seed)
	}
	if workload == Mixed && seed%copySeedStep == 0 && !t.Failed() {
		out.Copies = runCopies(t, seed)
	}
	if workload == Mixed && seed%flapSeedStep == flapSeedOffset && !t.Failed() {
		out.Flapping = runFlapping(t, seed)
	}
	return out
}

// runFaults runs the main part of a history, whose kind depends on the seed.
func runFaults(t testing.TB, seed uint64, workload Workload) Outcome {
	if workload == Mixed && isPairSeed(seed) {
		return runPairs(t, seed)
	}
	if isRecoverySeed(seed) || isSplitSeed(seed, workload) {
		return runRecovery(t, seed, workload)
	}
	rng := rand.New(rand.NewPCG(seed, 0xca47))
	start := time.Now()
	var trace logBuffer
	defer trace.logIfFailed(t)
	logf := func(format string, args ...any) {
		fmt.Fprintf(&trace, "%8.3fs "+format+"\n", append([]any{time.Since(start).Seconds()}, args...)...)
	}
	p := newPlan(seed, workload, rng)
	starts := &startCounter{counts: map[string]int{}}
	warnings := slog.NewTextHandler(&trace, &slog.HandlerOptions{Level: slog.LevelWarn})
	c := newCluster(t, p, rng, slog.New(slog.NewMultiHandler(warnings, starts)))
	// Wait for memberlist's probes in flight, which outlive its shutdown until they time out. The
	// bubble reports any goroutine that still runs after that.
	defer time.Sleep(time.Minute)
	defer c.stopAllNodes()
	h := newHistory(p)
	if !c.registers.createType() || workload != Linearizable && !(c.createBucket() && c.writeStaticKeys(h)) ||
		p.dataTypes && !c.createTypedBuckets() || workload == Mixed && !c.createAbandonedTypes() {
		return Outcome{}
	}
	if p.spare > 0 {
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		go c.logRingChanges(ctx, logf)
	}
	stopWatching := make(chan struct{})
	defer close(stopWatching)
	go c.watchClocks(h, stopWatching)

	r := &runner{c: c, h: h, typedClients: newTypedClients(c, h), logf: logf, out: Outcome{Faults: map[string]int{}, Abandoned: map[string]int{}}}
	if p.freshness != nil {
		r.freshnessClient = newFreshnessClient(c)
		if !r.freshnessClient.runWhileHealthy() {
			return Outcome{}
		}
	}
	r.listClient = &listClient{c: c, h: r.h, rng: rand.New(rand.NewPCG(seed, 4))}
	r.newBucketClient = &newBucketClient{c: c, h: r.h, rng: rand.New(rand.NewPCG(seed, 6))}
	r.retryClient = newRetryClient(c, r.h, rand.New(rand.NewPCG(seed, 5)))
	r.replaceClient = &replaceClient{c: c, h: h, rng: rand.New(rand.NewPCG(seed, 61))}
	r.indexClient = newIndexClient(c, logf, clientKey(0).Bucket, staticBucket, rangeBucket)
	r.rangeClient = newRangeClient(c, h, logf)
	r.mirrors = newMirrors(c, h, logf, clientKey(0).Bucket)
	defer r.mirrors.stop()
	if !r.rangeClient.createBuckets() || !r.indexClient.declareAtStart() || !r.mirrors.begin() {
		return Outcome{}
	}
	r.rangeClient.runWithoutRepair(r.indexClient)
	for i := range clientCount {
		r.kvClients = append(r.kvClients, &kvClient{
			c: c, h: r.h, name: fmt.Sprintf("c%d", i), rng: rand.New(rand.NewPCG(rng.Uint64(), 1)),
			style: quorumStyle(rng.IntN(int(numQuorumStyles))), maxThinkMillis: p.maxThinkMillis, lastReads: map[ring.Key]readResult{},
		})
	}
	for i := range p.rounds {
		if !r.runRound(i, rng) {
			break
		}
	}
	if p.freshness != nil {
		r.out.Freshness = r.freshnessClient.check(h)
	}
	c.checkRollbackAlarms(trace.String(), r.out.Faults)
	r.out.Starts = starts.result()
	r.out.Ranges = r.rangeClient.counts
	r.out.Feed = r.mirrors.stop()
	r.out.Linearizable = c.registers.finish()
	r.out.Acknowledged = r.h.countAcknowledged()
	r.out.Listings, r.out.FailedListings = r.listClient.succeeded, r.listClient.failed
	for _, s := range r.kvClients {
		r.out.Operations += s.ops
	}
	r.out.Resent, r.out.Index = r.retryClient.resends, r.indexClient.stats
	r.out.RepairStats, r.out.Typed = c.totalStats(), h.typedStats()
	if p.isZoneHistory() {
		r.out.Zones = c.zoneStats(h)
	}
	if workload == Mixed && !t.Failed() {
		if c.distances.Load() != nil {
			c.setDistances(nil) // The late attempts are timed for a fast network.
		}
		rng := rand.New(rand.NewPCG(seed, 63))
		r.out.Woken, r.out.ForwardedLate = c.checkLateAttempts(rng, rng.IntN(3) > 0)
	}
	if workload == Mixed && p.dataTypes && !t.Failed() {
		r.out.Typed.Renewed = c.checkRenewals(rand.New(rand.NewPCG(seed, 151)))
	}
	if p.isReplicationHistory() {
		r.out.Replication.countRequests(h, &c.rings)
		r.out.Replication.countLocalScans(r)
	}
	if c.overload != nil {
		r.out.Overload = c.overload.finish()
		t.Logf("seed %d: overload: %s", seed, formatCounts(r.out.Overload))
	}
	t.Logf("%v: %v", p, r.out)
	return r.out
}

// runner holds the cluster and the clients of a running history.
type runner struct {
	c               *Cluster
	h               *History
	kvClients       []*kvClient
	typedClients    []*typedClient
	retryClient     *retryClient
	replaceClient   *replaceClient
	listClient      *listClient
	indexClient     *indexClient
	rangeClient     *rangeClient
	mirrors         *mirrors
	newBucketClient *newBucketClient
	freshnessClient *freshnessClient // nil if the plan has none
	logf            func(format string, args ...any)
	out             Outcome
}

// runRound runs round i: it runs the clients and the nemesis for the planned time, waits for
// convergence, and checks all invariants. It returns false if the test has failed.
func (r *runner) runRound(i int, rng *rand.Rand) bool {
	c, until := r.c, time.Now().Add(r.c.plan.roundDuration)
	x := &nemesis{
		c: c, h: r.h, plan: c.plan, rng: rand.New(rand.NewPCG(rng.Uint64(), 2)), log: r.logf,
		claimed: map[int]bool{}, faultCounts: r.out.Faults,
	}
	longPartition := c.plan.longPartition
	if i > 0 {
		longPartition = 0
	}
	var wg sync.WaitGroup
	start := func(client func(until time.Time)) { wg.Go(func() { c.plan.runClient(client, until) }) }
	if c.plan.isReplicationHistory() {
		start = r.startReplicationOperator(&wg, x)
	} else {
		wg.Go(func() { x.run(until, longPartition) })
	}
	if c.plan.workload != Linearizable {
		r.startOrdinaryClients(start, x)
	}
	for _, s := range c.registers.clients {
		start(s.run)
	}
	if c.overload != nil {
		for machine := range c.machines {
			rushRNG := rand.New(rand.NewPCG(rng.Uint64(), 71))
			wg.Go(func() { c.overload.runRushes(machine, until, rushRNG, r.logf) })
		}
	}
	wg.Wait()
	c.resetUnopposedClock()
	r.logf("all faults healed")
	if c.overload != nil {
		c.overload.checkRecovery()
	}
	if c.plan.spare > 0 && !c.finishMembershipChanges() {
		return false
	}
	if !c.waitFor("all nodes to see each other as up", c.allMembersUp) {
		return false
	}
	if i == c.plan.rounds-1 && c.plan.workload != Linearizable {
		c.checkRetriedWrites(r.h)
	}
	final := c.waitForConvergence(r.h)
	if final == nil {
		return false
	}
	r.logf("the cluster has converged")
	r.mirrors.checkConverged(allKeys())
	c.registers.endExemption()
	if n, _ := c.runningNode(c.activeMachines()[0]); n != nil {
		r.out.Rings = int(n.View().Ring.Version()) - 1
	}
	if c.plan.workload != Linearizable {
		r.checkOrdinaryKeys(final)
	}
	return !c.t.Failed()
}

// startOrdinaryClients starts all clients except those of the linearizable keys.
func (r *runner) startOrdinaryClients(start func(client func(until time.Time)), x *nemesis) {
	for _, s := range r.kvClients {
		start(s.run)
	}
	for _, s := range r.typedClients {
		start(s.run)
	}
	if !r.c.plan.reaps && r.c.plan.zones == 0 {
		start(r.retryClient.run)
	}
	if r.c.plan.workload == Mixed {
		start(r.replaceClient.run)
	}
	if r.freshnessClient != nil {
		start(r.freshnessClient.run)
	}
	start(r.listClient.run)
	start(r.indexClient.run)
	for _, run := range r.rangeClient.workers {
		start(run)
	}
	if r.c.plan.spare > 0 {
		start(x.pollStaticKeys)
	}
	start(r.newBucketClient.run)
}

// checkOrdinaryKeys checks the history against the objects on which the cluster has converged.
func (r *runner) checkOrdinaryKeys(final map[ring.Key]vclock.Object) {
	c := r.c
	r.listClient.checkConverged(final)
	r.indexClient.checkConverged(append(allKeys(), r.rangeClient.keys("")...))
	r.newBucketClient.checkConverged()
	r.replaceClient.checkConverged(r.out.Abandoned)
	r.out.Replaced = r.replaceClient.checked
	r.h.recordConvergence()
	violations, compared := r.h.Check(final)
	resendViolations, checked := checkResentWrites(r.retryClient.ackedWrites, slices.Collect(maps.Values(r.h.writes)), final, r.h.lastLoss())
	violations = slices.Concat(violations, resendViolations, r.indexClient.checkHistory(r.h), r.rangeClient.checkHistory())
	for _, b := range violations {
		c.t.Error(b)
	}
	for key := range final {
		if slices.ContainsFunc(violations, func(b string) bool { return strings.HasPrefix(b, "key "+key.Key+":") }) {
			c.t.Log(r.h.timeline(key))
		}
	}
	c.reportTypedViolations(r.h, r.h.checkTyped())
	r.out.Compared, r.out.ResentChecked = compared, checked
}

// reportTypedViolations fails the test with each violation, and logs the timelines of their keys.
func (c *Cluster) reportTypedViolations(h *History, violations []string) {
	for _, v := range violations {
		c.t.Error(v)
	}
	for _, k := range h.typedKeys {
		if slices.ContainsFunc(violations, func(v string) bool { return strings.HasPrefix(v, "key "+k.key.Key+":") }) {
			c.t.Log(k.timeline())
		}
	}
}

// checkRetriedWrites sends one write per node twice with the same request id, and records the
// writes in h. It fails the test if the two attempts result in more than one value. All faults must
// be healed, so that each attempt is soon acknowledged.
func (c *Cluster) checkRetriedWrites(h *History) {
	for _, i := range c.activeMachines() {
		n, _ := c.runningNode(i)
		o := quorum.Options{N: c.plan.nval, Lossy: c.plan.lastWriteWins, W: quorum.LevelAll, DW: quorum.LevelAll, Timeout: 5 * time.Second}
		req := quorum.PutRequest{Key: clientKey(i % keyCount), RequestID: vclock.RequestID{1, byte(i)}, Value: []byte("again"), Options: o}
		w := h.recordWrite(write{id: req.RequestID, key: req.Key, start: time.Now(), description: fmt.Sprintf("retried write %d", i)})
		for range 2 {
			var res quorum.PutResult
			if !c.retry(w.description+" at "+c.machines[i].name, func() (err error) {
				res, err = n.Coordinator().Put(context.Background(), req)
				return err
			}) {
				continue
			}
			h.recordAck(w, res.Receipt)
			h.checkDots(req.Key, res.Object)
			stored := 0
			for _, s := range res.Object.Siblings {
				if s.RequestID == req.RequestID {
					stored++
				}
			}
			if stored > 1 {
				c.t.Errorf("%s was stored as %d siblings although both attempts went to one node", w.description, stored)
			}
		}
	}
}

// errorWithCauses formats err, and appends the errors of the individual replicas if it is a quorum
// failure.
func errorWithCauses(err error) string {
	text := err.Error()
	if e, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok {
		for _, cause := range e.Causes {
			text += "; " + cause.Error()
		}
	}
	return text
}

// logBuffer collects log output. It is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logBuffer) logIfFailed(t testing.TB) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t.Failed() {
		t.Logf("event log:\n%s", &l.b)
	}
}
