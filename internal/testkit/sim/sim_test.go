package sim

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage/storagetest"
)

func TestMain(m *testing.M) {
	if isRepeatable() {
		crashCopy = refuseCrashCopy
		m.Run() // These histories need no disk, and their runtime controls the garbage collector.
		return
	}

	// Collect less often, because the live heap is small and opening a store creates megabytes of garbage.
	debug.SetGCPercent(400)
	storagetest.MainOnDisk(m)
}

func TestPowerCutsAreSupported(t *testing.T) {
	if err := storagetest.CheckSupport(t.TempDir()); errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("the simulation kills nodes where it cannot cut their power: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// runHistory runs the history for a seed as a subtest, which is repeatable if the runtime allows it.
func runHistory(t *testing.T, seed uint64, workload Workload) (out Outcome) {
	if !isRepeatable() {
		return runInBubble(t, seed, workload)
	}
	t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { out = runRepeatably(t, seed, workload) })
	return out
}

// runInBubble runs the history for a seed as a subtest, in its own synctest bubble of this process.
func runInBubble(t *testing.T, seed uint64, workload Workload) (out Outcome) {
	t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { out = Run(t, seed, workload) })
	})
	return out
}

// defaultHistories is enough for one history of each kind, starting at the default seed.
var defaultHistories = longtest.Sample("2", "8")

// skippedHistories leaves the last two of those histories to "make test". The first has all kinds of
// clients and busy keys, and the second has two zones and reaps tombstones.
var skippedHistories = longtest.Sample[uint64](6, 0)

// TestHistories runs CARTWHEEL_SIM_HISTORIES histories, whose seeds count up from longtest.Seed. CARTWHEEL_SIM_SEED
// replays one seed instead. CARTWHEEL_SIM_WORKLOAD selects another workload than Mixed.
func TestHistories(t *testing.T) {
	workload := cmp.Or(Workload(os.Getenv("CARTWHEEL_SIM_WORKLOAD")), Mixed)
	if workload != Mixed && workload != Ordinary && workload != Linearizable {
		t.Fatalf("CARTWHEEL_SIM_WORKLOAD=%s is not %s, %s or %s", workload, Mixed, Ordinary, Linearizable)
	}
	reportRepeatability(t)
	if text := os.Getenv("CARTWHEEL_SIM_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("CARTWHEEL_SIM_SEED=%s is not a number", text)
		}
		if isChildProcess() {
			runAsChild(t, seed, workload)
		} else {
			runHistory(t, seed, workload)
		}
		return
	}
	longtest.Heavy(t)
	histories, err := strconv.ParseInt(cmp.Or(os.Getenv("CARTWHEEL_SIM_HISTORIES"), defaultHistories), 10, 64)
	if err != nil {
		t.Fatalf("CARTWHEEL_SIM_HISTORIES is not a number: %v", err)
	}
	first, step := longtest.Seed(t)&^1+skippedHistories, uint64(1)
	if os.Getenv("CARTWHEEL_SIM_REAPING") != "" {
		first, step = first/30*30+1, 30 // only reaping histories that are neither recovery nor pair histories
	}
	onlyRecovery := os.Getenv("CARTWHEEL_SIM_RECOVERY") != ""
	if onlyRecovery {
		first, step = first/15*15+3, 15
	}
	if os.Getenv("CARTWHEEL_SIM_SPLITS") != "" {
		if workload != Mixed {
			t.Fatal("CARTWHEEL_SIM_SPLITS needs the workload mixed, because the other workloads have no split histories")
		}
		first, step, onlyRecovery = first/splitSeedStep*splitSeedStep+splitSeedOffset, splitSeedStep, true
	}
	if os.Getenv("CARTWHEEL_SIM_PAIRS") != "" {
		first, step = first/pairSeedStep*pairSeedStep, pairSeedStep
	}
	if os.Getenv("CARTWHEEL_SIM_ZONES") != "" {
		if workload == Linearizable {
			t.Fatal("CARTWHEEL_SIM_ZONES cannot be combined with the workload linearizable, which has no zone histories")
		}
		first, step = first/30*30+zoneSeedOffset, zoneSeedStep
		if os.Getenv("CARTWHEEL_SIM_REAPING") != "" {
			first, step = first+zoneSeedStep, 2*zoneSeedStep // only the odd seeds
		}
	}
	if os.Getenv("CARTWHEEL_SIM_REPLICATION") != "" {
		first, step = first/30*30+replicationSeedOffset, replicationSeedStep
		if os.Getenv("CARTWHEEL_SIM_REAPING") != "" {
			step *= 2 // only the odd seeds
		}
	}
	if os.Getenv("CARTWHEEL_SIM_SNAPSHOTS") != "" {
		first, step = first/30*30+snapshotSeedOffset, snapshotSeedStep
		if os.Getenv("CARTWHEEL_SIM_REAPING") != "" {
			step *= 2 // only the odd seeds
		}
	}
	if os.Getenv("CARTWHEEL_SIM_PAUSES") != "" {
		first, step = first/pauseSeedStep*pauseSeedStep+pauseSeedOffset, pauseSeedStep
	}
	if os.Getenv("CARTWHEEL_SIM_OVERLOAD") != "" {
		if workload != Mixed {
			t.Fatal("CARTWHEEL_SIM_OVERLOAD needs the workload mixed, because the other workloads have no overload histories")
		}
		first, step = first/overloadSeedStep*overloadSeedStep+overloadSeedOffset, overloadSeedStep
	}
	var next atomic.Int64
	var mu sync.Mutex
	var total Outcome // guarded by mu
	t.Run("workers", func(t *testing.T) {
		for w := range runtime.GOMAXPROCS(0) {
			t.Run(fmt.Sprint(w), func(t *testing.T) {
				t.Parallel()
				for i := next.Add(1) - 1; i < histories; i = next.Add(1) - 1 {
					out := runHistory(t, first+step*uint64(i), workload)
					mu.Lock()
					total.add(out)
					mu.Unlock()
				}
			})
		}
	})
	t.Attr("histories", fmt.Sprint(histories))
	t.Logf("%d from seed %d: %v", histories, first, total)
	reportPairs(t, total.Pairs)
	reportBusyKeys(t, total.Busy)
	reportIngested(t, total.RepairStats.Ingested, histories, workload)
	reportCopies(t, total.Copies)
	reportFlapping(t, total.Flapping)
	reportFreshness(t, total.Freshness, histories)
	reportOverload(t, total.Overload)
	reportRangeReads(t, total.Ranges, histories)
	reportZones(t, total.Zones)
	reportReplication(t, total.Replication, workload)
	if others := histories - int64(total.Pairs.Histories+total.Zones.Histories); others > 0 {
		requireCoverage(t, total, others, workload, step == 1, onlyRecovery)
	}
}

// reportPairs prints how often each feature has met each condition. In a long run, every pair must have met.
func reportPairs(t *testing.T, s PairStats) {
	if s.Histories == 0 {
		return
	}
	t.Attr("pairs", fmt.Sprintf("%d histories; required elements: %s; exemptions: %s", s.Histories, formatCounts(s.Elements), formatCounts(s.Exempt)))
	for _, feature := range pairFeatures {
		text, hasMetAll := s.row(feature)
		if t.Attr(feature, text); !hasMetAll && s.Histories >= 40 {
			t.Errorf("the histories tested too little: %s have not met every condition", feature)
		}
	}
}

// reportZones prints what the zone histories have exercised, and fails the test if that is too little.
func reportZones(t *testing.T, s ZoneStats) {
	if s.Histories == 0 {
		return
	}
	t.Attr("zones", fmt.Sprintf("%d histories, %d with power cuts and %d with reaped records; local reads had to see "+
		"a local write %d times and an each_quorum write %d times", s.Histories, s.WithPowerCuts, s.WithReaping, s.Local, s.Each))
	if s.Histories >= 10 && min(s.WithPowerCuts, s.WithReaping, s.Local, s.Each) == 0 {
		t.Errorf("the zone histories tested too little: %+v", s)
	}
}

// reportReplication prints what the replication histories have exercised, and fails the test if a long run lacks an event.
func reportReplication(t *testing.T, s ReplicationStats, workload Workload) {
	if s.Histories == 0 {
		return
	}
	t.Attr("replication", s.String())
	for _, event := range replicationEvents {
		if s.Histories >= 100 && workload != Linearizable && s.Events[event] == 0 {
			t.Errorf("the replication histories tested too little: the count of %q is 0", event)
		}
	}
}

// requireCoverage fails the test if the histories other than the pair and zone histories have hardly exercised the cluster.
func requireCoverage(t *testing.T, total Outcome, histories int64, workload Workload, hasAllKinds, onlyRecovery bool) {
	if histories >= 10 && total.RepairStats.Reaped == 0 {
		t.Error("no record was reaped in any history")
	}
	if l := total.Linearizable; workload != Ordinary && histories >= 10 &&
		(l.Operations <= l.Unknown || l.Retried == 0 || total.RepairStats.RefusedRounds == 0) {
		t.Error("the histories tested too little: most operations on linearizable keys failed, none was retried, or no proposers competed")
	}
	if workload == Linearizable {
		if l := total.Linearizable; l.Histories >= 100 && l.Exempt > l.Histories/10 {
			t.Errorf("%d of %d histories were partly exempt from the check for linearizability", l.Exempt, l.Histories)
		}
		return
	}
	cloneWrites := total.Faults["write at a clone"]
	t.Attr("actors", fmt.Sprintf("clones stored %d writes; starts: %s", cloneWrites, formatCounts(total.Starts)))
	if histories >= 50 && hasAllKinds && min(total.Starts[continuedActors], cloneWrites) == 0 {
		t.Error("the histories tested too little: no process continued earlier actors, or no clone stored a write")
	}
	r := total.RepairStats
	t.Attr("stubs", fmt.Sprintf("%d writes used a stub, and %d stubs were evicted", r.StubWrites, r.StubEvictions))
	if histories >= 4 && min(r.StubWrites, r.StubEvictions) == 0 {
		t.Error("the histories tested too little: no write used a stub, or no stub was evicted")
	}

	// Few kinds of history resend writes, so a short run with new seeds may have no resend by chance.
	hasFixedSeeds := os.Getenv("CARTWHEEL_TEST_SEED") == ""
	mustResend := hasAllKinds && (hasFixedSeeds || histories >= 30)
	if mustResend && total.Resent == 0 {
		t.Error("the histories tested too little: no write was resent")
	}

	lacksReads := total.Compared == 0 || total.Listings <= total.FailedListings/10
	if total.Acknowledged == 0 || lacksReads && !onlyRecovery {
		t.Error("the histories tested too little: no write was acknowledged, no read followed a write, or almost all listings failed")
	}
	if workload == Mixed && histories >= 30 && !onlyRecovery && min(total.Replaced, total.Woken, total.Abandoned["kept"]) == 0 {
		t.Error("no write without a context, none without a request id, or none at a paused node, was checked against late attempts")
	}
	if workload == Mixed && histories >= 100 && hasAllKinds && total.ForwardedLate == 0 {
		t.Error("no write was forwarded to a paused node")
	}
	if histories >= 10 && (total.Typed.Acknowledged == 0 || total.Typed.Retries == 0) {
		t.Error("no operation on a data type was acknowledged or retried")
	}
	if q := total.Index; histories >= 10 && (q.Succeeded <= q.Failed/4 || q.Converged == 0 || !onlyRecovery && q.Required == 0) {
		t.Error("the histories tested too little: almost all index queries failed, or none had to return a term")
	}
	if f := total.Feed; workload == Mixed && histories >= 10 && (f.Events == 0 || f.Compared == 0 || histories >= 100 && f.Gone == 0) {
		t.Error("the histories tested too little: no mirror got an event or a 410, or none was compared with its bucket")
	}
}
