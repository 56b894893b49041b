package quorum

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// describePlan runs a plan with a minute left, and describes its read and the errors after which the write proceeds.
func describePlan(t *testing.T, p ReadPlan) string {
	var r GetRequest
	timeout := time.Minute
	_, _ = p.Run(t.Context(), func(_ context.Context, got GetRequest) (GetResult, error) { r = got; return GetResult{}, nil }, &timeout)
	level, ok := map[Level]string{LevelQuorum: "quorum", LevelAll: "all", LevelLocalQuorum: "local_quorum", LevelEachQuorum: "each_quorum"}[r.R]
	if !ok {
		level = fmt.Sprint(r.R)
	}
	words := []string{"r=" + level, r.Timeout.String()}
	for _, flag := range []struct {
		isSet bool
		word  string
	}{
		{!r.Sloppy, "owners only"}, {r.RepairBefore, "repairs first"}, {r.Partial, "partial"}, {r.votesOnly, "votes only"},
		{p.Tolerates(ErrTimeout) && p.Tolerates(&UnsatisfiedError{}) && p.Tolerates(ErrSessionUnsatisfied), "may miss replicas"},
		{p.Tolerates(ErrQuotaExceeded), "may fail"},
	} {
		if flag.isSet {
			words = append(words, flag.word)
		}
	}
	return strings.Join(words, ", ")
}

func TestPlanRead(t *testing.T) {
	reads := func(r Level) func(*PlannedWrite) { return func(w *PlannedWrite) { w.R = r } }
	local := func(w *PlannedWrite) { w.W, w.isLocal = LevelLocalQuorum, true }
	localRetry := func(w *PlannedWrite) { local(w); w.Attempt = 2 }
	localReplay := func(w *PlannedWrite) { localRetry(w); w.IsOnMajority = true }
	localReadingAll := func(w *PlannedWrite) { local(w); w.R = LevelAll }
	localByDefault := func(w *PlannedWrite) { w.PerZone = true; w.isLocal = true }
	retry := func(w *PlannedWrite) { w.Attempt = 2 }
	monotonic := func(w *PlannedWrite) { w.RepairBefore = true }
	everyZone := func(w *PlannedWrite) { w.W, w.PerZone = LevelEachQuorum, true }
	for _, test := range []struct {
		write  string
		why    ReadReasons
		change func(*PlannedWrite) // of a first attempt with n_val=5, r=1 and w=2
		want   string
	}{
		{"a conditional write", ForCondition, nil, "r=1, 1m0s"},
		{"a put without a required context", ForMissingContext, nil, "r=1, 1m0s"},
		{"a delete without a context", ForDeletion, nil, "r=1, 1m0s"},
		{"curl's PUT", ForReplacement, nil, "r=1, 1s, partial, may miss replicas"},
		{"a conditional PUT", ForReplacement | ForCondition, nil, "r=1, 1m0s"},

		{"a PUT with an id", ForReplacement | ForRetry, nil, "r=quorum, 1s, owners only, repairs first, partial, may miss replicas"},
		{"a local PUT with an id", ForReplacement | ForRetry, local, "r=local_quorum, 1s, owners only, repairs first, partial, may miss replicas"},
		{"its retry", ForReplacement | ForRetry, localRetry, "r=each_quorum, 1s, owners only, repairs first, partial, may miss replicas"},
		{"its replay", ForReplacement | ForRetry, localReplay, "r=local_quorum, 1s, owners only, repairs first, partial, may miss replicas"},
		{"a delete with an id", ForDeletion | ForRetry, nil, "r=quorum, 1m0s, repairs first"},
		{"a conditional write with an id", ForCondition | ForRetry, reads(2), "r=quorum, 1m0s, repairs first"},
		{"an idempotency key and a required context", ForMissingContext | ForRetry, reads(LevelQuorum), "r=quorum, 1m0s, repairs first"},
		{"an idempotency key", ForRetry, nil, "r=quorum, 1s, repairs first, may miss replicas, may fail"},
		{"an idempotency key with a high r", ForRetry, reads(4), "r=4, 1s, repairs first, may miss replicas, may fail"},
		{"an idempotency key with r=all", ForRetry, reads(LevelAll), "r=all, 1s, repairs first, may miss replicas, may fail"},
		{"an idempotency key with a local r", ForRetry, reads(LevelLocalQuorum), "r=quorum, 1s, repairs first, may miss replicas, may fail"},
		{"a local write with r=all", ForRetry, localReadingAll, "r=all, 1s, repairs first, may miss replicas, may fail"},
		{"a local retry of a delete", ForDeletion | ForRetry, localRetry, "r=local_quorum, 1m0s, repairs first"},
		{"a retry without zones", ForReplacement | ForRetry, retry, "r=quorum, 1s, owners only, repairs first, partial, may miss replicas"},
		{"an update with monotonic reads", forUpdate, monotonic, "r=1, 1s, may miss replicas, may fail"},
		{"a condition with monotonic reads", ForCondition, monotonic, "r=1, 1m0s, repairs first"},
		{"a superseded retry in zones", ForConfirmation, everyZone, "r=each_quorum, 1m0s, owners only, repairs first"},
		{"a removal in a session", ForSession, nil, "r=1, 1m0s"},

		{"a retry", forReachability, nil, "r=2, 1s, votes only, may miss replicas"},
		{"a local retry", forReachability, local, "r=local_quorum, 1s, votes only, may miss replicas"},
		{"a retry that is local by default", forReachability, localByDefault, "r=2, 1s, votes only, may miss replicas"},
		{"a retry in every zone", forReachability, everyZone, "r=each_quorum, 1s, votes only, may miss replicas"},
		{"a write after a pause", forInterruption, nil, "r=quorum, 1s, owners only, partial, may miss replicas"},
		{"a local write after a pause", forInterruption, local, "r=each_quorum, 1s, owners only, partial, may miss replicas"},
		{"a write in every zone after a pause", forInterruption, everyZone, "r=each_quorum, 1s, owners only, partial, may miss replicas"},
		{"a retry with last-write-wins", forOverwrite, local, "r=all, 1s, owners only, partial, may miss replicas"},
		{"a repeat", forRepeat, nil, "r=quorum, 1m0s, owners only"},
		{"a local repeat", forRepeat, localByDefault, "r=local_quorum, 1m0s, owners only"},
		{"a repeat in every zone", forRepeat, everyZone, "r=each_quorum, 1m0s, owners only"},
		{"a retried update", forUpdate, nil, "r=1, 1s, may miss replicas, may fail"},
		{"a removal without a context", forRemoval, nil, "r=1, 1m0s"},
	} {
		w := PlannedWrite{Options: Options{N: 5, R: 1, W: 2, Sloppy: true}, Attempt: 1, Replicas: 5, quorums: writeQuorums{w: 2}}
		if test.change != nil {
			test.change(&w)
		}
		if got := describePlan(t, PlanRead(test.why, &w)); got != test.want {
			t.Errorf("%s reads with %q, want %q", test.write, got, test.want)
		}
	}
}

func TestReadsShareTheTimeoutOfTheirWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timeOut := func(_ context.Context, r GetRequest) (GetResult, error) {
			time.Sleep(r.Timeout)
			return GetResult{}, ErrTimeout
		}
		timeout := 2500 * time.Millisecond
		for _, step := range []struct {
			why  ReadReasons
			left time.Duration
		}{{ForRetry, 1500 * time.Millisecond}, {forReachability, 750 * time.Millisecond}, {forRemoval, 0}} {
			plan := PlanRead(step.why, &PlannedWrite{})
			if _, err := plan.Run(t.Context(), timeOut, &timeout); !errors.Is(err, ErrTimeout) || timeout != step.left {
				t.Errorf("after the read for %b, the write has %v left, want %v (%v)", step.why, timeout, step.left, err)
			}
		}
	})
}

// The replies to the first read arrive only after its time limit, as if this node had been paused.
func TestPartialReadIsRepeatedAfterAPause(t *testing.T) {
	for _, wasPaused := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var c *testCluster
			setDelay := func(delay time.Duration) {
				for _, l := range c.nodes[0].links[1:] {
					l.mu.Lock()
					l.delay = delay
					l.mu.Unlock()
				}
			}
			c = newCluster(t, 3, 3, Config{HasJustResumed: func() bool { setDelay(0); return wasPaused }})
			defer c.close()
			for _, n := range c.nodes[1:] {
				n.seed(testKey, newObject(9, "old"))
			}
			setDelay(1200 * time.Millisecond)
			plan, timeout := PlanRead(ForReplacement, &PlannedWrite{Options: Options{N: 3, R: 2, W: 2, NotFoundOK: true}}), time.Minute
			plan.Key = testKey
			if got, err := plan.Run(t.Context(), c.nodes[0].coordinator.Get, &timeout); (err == nil && !got.Object.Missing()) != wasPaused {
				t.Errorf("paused: %v; the read has found %v, with the error %v", wasPaused, got.Object, err)
			}
		})
	}
}
