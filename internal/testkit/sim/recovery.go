package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/repair/dataloss"
	"cartwheel/node"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	recoveryMachines = 7
	recoveryKeys     = 12 // per bucket
	scenariosPerRun  = 4

	plainBucket    = "plain"    // has the default n_val
	otherBucket    = "other"    // has the plan's n_val
	expiringBucket = "sessions" // has a short TTL, so that every partition has records to reap
)

// isRecoverySeed reports whether a seed selects a recovery history.
func isRecoverySeed(seed uint64) bool { return seed >= firstReapingSeed && seed%3 == 0 }

// recovery is the state of a recovery history, in which an operator handles a sequence of failure
// scenarios.
type recovery struct {
	c     *Cluster
	rng   *rand.Rand
	model *model
	log   func(format string, args ...any)
	out   Outcome

	typed        *History // has only the typed keys, and no losses that would excuse a lost write
	typedClients []*typedClient
	indexClient  *indexClient // its queries are compared with the values only after convergence
	mirrors      *mirrors

	snapshots   []snapshot // taken since the last data loss
	backups     []string   // directories of the backups since the last data loss
	nameCounter int        // makes the names of values, buckets and directories unique

	// The current scenario sets the following fields, and verifyScenario resets them.
	forced        bool // the operator has accepted data loss by using --force
	mayReportLoss bool // the lost replicas could have been the only ones
}

// runRecovery runs the recovery history for a seed: it starts a cluster, runs scenariosPerRun
// random failure scenarios that an operator handles, and checks the data after each. Violations
// fail the test. The caller must be in a synctest bubble.
func runRecovery(t testing.TB, seed uint64, workload Workload) Outcome {
	rng, start := rand.New(rand.NewPCG(seed, 0x7ec0)), time.Now()
	var trace logBuffer
	defer trace.logIfFailed(t)
	p := plan{seed: seed, nodes: []int{1, 1, 1, 2, 3, 3, 5, 6}[rng.IntN(8)], nval: []int{1, 2, 3, 3, 5}[rng.IntN(5)], reaps: true,
		workload: workload, dataTypes: workload != Linearizable, indexes: workload != Linearizable, feed: workload == Mixed}
	scenarioCount := scenariosPerRun
	if workload == Linearizable {
		// Avoid sole replicas, because most scenarios would exempt their keys.
		p.nodes, p.nval, scenarioCount = []int{2, 3, 3, 3, 4, 5}[rng.IntN(6)], []int{2, 3, 3, 3, 5}[rng.IntN(5)], 2
	}
	mirrored := []string{plainBucket, otherBucket}[seed/3%2]
	if isSplitSeed(seed, workload) {
		// The usual checks expect a fixed number of replicas. This n_val does not follow N, and covers all members.
		p.nodes, p.nval, mirrored, scenarioCount = 3+rng.IntN(2), 4, otherBucket, 2
	}
	p.spare, p.zones = recoveryMachines-p.nodes, 3*rng.IntN(2)
	r := &recovery{rng: rng, model: newModel(), typed: newHistory(p), out: Outcome{Faults: map[string]int{}}}
	r.log = func(format string, args ...any) {
		fmt.Fprintf(&trace, "%8.3fs "+format+"\n", append([]any{time.Since(start).Seconds()}, args...)...)
	}
	r.c = newCluster(t, p, rng, slog.New(slog.NewTextHandler(&trace, &slog.HandlerOptions{Level: slog.LevelWarn})))
	defer time.Sleep(time.Minute) // see Run
	defer r.c.stopAllNodes()
	r.typed.finalOnly = true
	r.typedClients = newTypedClients(r.c, r.typed)
	r.indexClient = newIndexClient(r.c, r.log, plainBucket, otherBucket)
	r.mirrors = newMirrors(r.c, r.typed, r.log, mirrored)
	defer r.mirrors.stop()
	if r.setProps(otherBucket, map[string]any{"n_val": p.nval}) && r.setProps(expiringBucket, map[string]any{"ttl": "1s"}) &&
		(!p.dataTypes || r.c.createTypedBuckets()) && r.c.registers.createType() &&
		r.indexClient.declareAtStart() && r.mirrors.begin() {
		r.runClientsFor(3 * time.Second)
		for done := 0; r.verifyScenario() && done < scenarioCount; done++ {
			if isSplitSeed(seed, workload) {
				r.runSplitScenario(done == 0)
			} else {
				r.runRandomScenario()
			}
		}
	}
	r.out.Feed = r.mirrors.stop()
	r.out.Linearizable, r.out.Index = r.c.registers.finish(), r.indexClient.stats
	r.out.RepairStats, r.out.Typed = r.c.totalStats(), r.typed.typedStats()
	t.Logf("seed %d, %s workload, recovery, %d initial nodes, n_val %d: %v", seed, workload, p.nodes, p.nval, r.out)
	return r.out
}

// runRandomScenario picks a scenario by weight among those that suit the current number of members,
// and runs it.
func (r *recovery) runRandomScenario() {
	for {
		e := pickByWeight(r.rng, scenarios, func(e scenario[recovery]) int { return e.weight })
		if r.c.plan.workload == Linearizable && slices.Contains(ordinaryScenarios, e.name) {
			continue
		}
		if members := len(r.c.activeMachines()); members >= e.minSize && members <= e.maxSize {
			r.log("== scenario %q, with %d members", e.name, members)
			r.out.Faults[e.name]++
			e.run(r)
			return
		}
	}
}

// verifyScenario waits for convergence and checks the invariant of recovery histories: unless the
// operator has used --force, either every acknowledged write is readable or the cluster reports
// data loss. A report without a cause is also a violation, because it would make the invariant
// meaningless. After a loss, verifyScenario calls recoverFromLoss. Finally, it makes the cluster's
// contents the model's new starting point, and resets r.forced and r.mayReportLoss. It returns
// false if the test has failed.
func (r *recovery) verifyScenario() bool {
	current, ok := r.waitForConvergence()
	if !ok {
		return false
	}
	problems, reports := r.model.checkContents(current), r.dataLossReports()
	if r.c.registers.isExempt { // A report about linearizable keys must not excuse the loss of ordinary keys.
		r.acknowledge(slices.DeleteFunc(slices.Clone(reports), func(i dataloss.Incident) bool { return !isStaleVotes(i) }))
		reports = slices.DeleteFunc(slices.Clone(reports), isStaleVotes)
	}
	if len(reports) > 0 && !r.mayReportLoss {
		r.c.t.Errorf("data loss is reported without a cause: %v", reports)
	}
	if len(reports) == 0 && !r.forced {
		for _, p := range problems {
			r.c.t.Errorf("%s, and no data loss is reported", p)
		}
	}
	lost := len(reports) > 0 || r.forced
	if lost {
		r.typed.recordTypedLoss()
	}
	r.c.reportTypedViolations(r.typed, r.typed.checkTyped())
	if lost && !r.c.t.Failed() {
		r.log("forced: %v, reports: %v, %d problems", r.forced, reports, len(problems))
		if len(problems) > 0 {
			r.out.Faults["losses that were reported or forced"]++
		}
		if current, ok = r.recoverFromLoss(reports); !ok {
			return false
		}
	}
	r.model.rebase(current, lost)
	r.mirrors.checkConverged(recoveryKeyList())
	r.indexClient.checkConverged(recoveryKeyList())
	r.c.registers.endExemption()
	r.forced, r.mayReportLoss = false, false
	return !r.c.t.Failed()
}

// waitForConvergence heals the network, finishes any membership change, waits until nothing needs
// repair, and returns the contents on which all owners agree. After a timeout, it fails the test
// and returns false.
func (r *recovery) waitForConvergence() (current contents, ok bool) {
	r.c.net.HealAll()
	if !r.c.finishMembershipChanges() {
		return nil, false
	}
	converged := func() (reason string) { current, reason = r.readIfConverged(); return reason }
	// Check twice, so that gossip has time to spread the latest restart and data-loss report.
	for range 2 {
		time.Sleep(3 * time.Second)
		if !r.c.waitForWithin(3*waitTimeout, "convergence", converged) {
			return nil, false
		}
	}
	return current, true
}

// readIfConverged returns the values of all live keys if the cluster has converged: all nodes are
// ready, no repairs are pending, and all owners of each key have the same values. Otherwise it
// returns nil and the reason why not. It does not trigger read repair.
func (r *recovery) readIfConverged() (_ contents, reason string) {
	for _, i := range r.c.activeMachines() {
		if n, _ := r.c.runningNode(i); n == nil || n.Ready() != nil {
			return nil, r.c.machines[i].name + " is not ready"
		} else if pending := pendingRepairs(n); pending != "" {
			return nil, r.c.machines[i].name + ": " + pending
		}
	}
	current := contents{}
	n, _ := r.c.runningNode(r.c.activeMachines()[0])
	if reason := r.c.registers.findDivergence(false); reason != "" {
		return nil, reason
	} else if r.c.plan.workload == Linearizable {
		return current, ""
	}
	for _, key := range recoveryKeyList() {
		values, err := r.c.readEqualValues(n, key)
		if err != nil {
			return nil, err.Error()
		}
		if len(values) > 0 {
			current[key] = values
		}
	}
	if reason := r.c.readTypedKeys(n, r.typed, false); reason != "" {
		return nil, reason
	}
	return current, ""
}

// dataLossReports returns the unacknowledged data-loss incidents. It fails the test if the members
// report different numbers of incidents.
func (r *recovery) dataLossReports() (first []dataloss.Incident) {
	for at, i := range r.c.activeMachines() {
		n, _ := r.c.runningNode(i)
		if incidents := n.DataLoss(); at == 0 {
			first = incidents
		} else if len(incidents) != len(first) {
			r.c.t.Errorf("%s reports the data loss %v, but another member reports %v", r.c.machines[i].name, incidents, first)
		}
	}
	return first
}

// recoveryKeyList returns all keys that the clients of a recovery history write.
func recoveryKeyList() (all []ring.Key) {
	for _, bucket := range []string{plainBucket, otherBucket} {
		for i := range recoveryKeys {
			all = append(all, ring.Key{Type: ring.DefaultType, Bucket: bucket, Key: fmt.Sprint("k", i)})
		}
	}
	return all
}

// readEqualValues returns the values of a key, or an error unless all its owners have the same values.
// It triggers no read repair.
func (c *Cluster) readEqualValues(n *node.Node, key ring.Key) ([]string, error) {
	replicas, err := n.Coordinator().Explain(context.Background(), key, c.plan.nValOf(key))
	if err != nil {
		return nil, err
	}
	for _, r := range replicas {
		if r.Err != nil || !slices.Equal(valuesOf(r.Object), valuesOf(replicas[0].Object)) {
			return nil, fmt.Errorf("the replicas of %v differ or are unreadable (error: %v)", key, r.Err)
		}
	}
	return valuesOf(replicas[0].Object), nil
}

// valuesOf returns the distinct values that a read of the object returns, in sorted order.
func valuesOf(o vclock.Object) (values []string) {
	for _, s := range o.Shown() {
		if !s.Deleted {
			values = append(values, string(s.Value))
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// newName returns a name that is unique within this history. Only the operator's goroutine may call
// it.
func (r *recovery) newName(prefix string) string {
	r.nameCounter++
	return fmt.Sprint(prefix, r.nameCounter)
}

// runClientsFor lets the clients read and write for the given time.
func (r *recovery) runClientsFor(duration time.Duration) {
	r.runClientsDuring(func() { time.Sleep(duration) })
}

// runClientsDuring lets the clients read and write through random nodes until operator returns.
func (r *recovery) runClientsDuring(operator func()) {
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var done [clientCount]Outcome
	for i := 0; i < len(done) && r.c.plan.workload != Linearizable; i++ {
		name, rng := r.newName("c"), rand.New(rand.NewPCG(r.rng.Uint64(), 1))
		running.Go(func() {
			repeatWithPauses(ctx, rng, func() {
				done[i].Operations++
				if r.readAndWrite(rng, fmt.Sprint(name, "-", done[i].Operations)) {
					done[i].Acknowledged++
				}
			})
		})
	}
	for _, s := range r.typedClients {
		running.Go(func() { repeatWithPauses(ctx, s.rng, func() { s.step(defaultOptions(r.c.plan.nval)) }) })
	}
	for _, s := range r.c.registers.clients {
		running.Go(func() { repeatWithPauses(ctx, s.rng, s.step) })
	}
	if s := r.indexClient; r.c.plan.indexes {
		running.Go(func() { repeatWithPauses(ctx, s.rng, s.step) })
	}
	operator()
	stop()
	running.Wait()
	for _, d := range done {
		r.out.add(d)
	}
}

// repeatWithPauses calls step until ctx is done. The pauses grow over time, because a long wait
// would otherwise add many writes but no new cases.
func repeatWithPauses(ctx context.Context, rng *rand.Rand, step func()) {
	for pause := 200 * time.Millisecond; ctx.Err() == nil; pause += 50 * time.Millisecond {
		step()
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(rng.Int64N(int64(pause)))):
		}
	}
}

// defaultOptions returns the default quorums of a bucket with the given n_val.
func defaultOptions(nVal int) quorum.Options {
	return quorum.Options{N: nVal, R: quorum.LevelQuorum, W: quorum.LevelQuorum, DW: quorum.LevelQuorum, NotFoundOK: true,
		Sloppy: true, Timeout: time.Second}
}

// readAndWrite reads a random key and then replaces or deletes it, with the default quorums, and
// records the write in the model. If the read fails, it writes the value without a context. It
// reports whether the write was acknowledged.
func (r *recovery) readAndWrite(rng *rand.Rand, value string) bool {
	keys, members := recoveryKeyList(), r.c.activeMachines()
	key, via := keys[rng.IntN(len(keys))], members[rng.IntN(len(members))]
	o := defaultOptions(r.c.plan.nValOf(key))
	got, _ := r.c.get(via, key, o)
	req := quorum.PutRequest{Key: key, Context: got.Object.Context(), ContentType: "text/plain", Attempt: 1, Options: o}
	req.RequestID = vclock.NewRequestID()
	if req.Deleted = len(valuesOf(got.Object)) > 0 && rng.IntN(4) == 0; req.Deleted {
		value = ""
	} else {
		req.Value = []byte(value)
		r.c.plan.addTerms(&req)
		value = string(req.Value)
	}
	e := r.model.recordWrite(key, value, valuesOf(got.Object))
	var res quorum.PutResult
	ok := r.c.callCoordinator(via, func(c *quorum.Coordinator) (err error) {
		res, err = c.Put(context.Background(), req)
		return err
	})
	if ok {
		r.model.recordAck(e, r.c.isOldRing(res.Receipt.Ring))
	}
	return ok
}

// setProps sets bucket properties through random members, and retries until that succeeds. After a
// timeout, it fails the test and returns false.
func (r *recovery) setProps(bucket string, values map[string]any) bool {
	return r.c.waitFor("a member to accept the properties of "+bucket, func() bool { return r.c.setProps(r.runningMember(), bucket, values) == nil })
}

// runningMember returns a random machine whose node is running and has a ring. If there is none, it
// returns the first active machine.
func (r *recovery) runningMember() int {
	running := slices.DeleteFunc(r.c.activeMachines(), func(i int) bool { return r.c.ringOf(i) == nil })
	if len(running) == 0 {
		return r.c.activeMachines()[0]
	}
	return running[r.rng.IntN(len(running))]
}

// expireAndReap writes short-lived values through the given machine, and waits long enough for a
// round of reaping.
func (r *recovery) expireAndReap(via int) {
	r.c.registers.allowReaping()
	for i := range 40 {
		// A failure is harmless, because the values exist only to give the partitions records to
		// reap.
		if _, status,
			err := r.c.putHTTP(via, expiringBucket, fmt.Sprint("s", i), "timeout=200", "v", nil); err != nil || status != http.StatusNoContent {
			break
		}
	}
	time.Sleep(5 * time.Second)
}

// isOldRing reports whether this ring version can only come from an old snapshot of a data
// directory.
func (c *Cluster) isOldRing(version uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return version < c.minRingVersion
}
