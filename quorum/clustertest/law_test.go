// Package clustertest tests the quorums through HTTP, with complete nodes in virtual time.
package clustertest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// TestEveryReadSeesEveryWrite states the law: if R+W>N, a read sees the write that was acknowledged
// before the read began. law_choices_test.go says what the test crosses.
func TestEveryReadSeesEveryWrite(t *testing.T) {
	longtest.Heavy(t)

	product := allChoices(t)
	pairwise := coverPairs(product)

	groups := map[string][]choice{"pairs": pairwise}
	if longtest.Enabled() && !longtest.HasRaceDetector() { // The race detector is too slow for the full product.
		groups = groupBySettings(product)
	}

	t.Attr("choices", fmt.Sprintf("%d in the product, and %d for all pairs", len(product), len(pairwise)))

	for name, choices := range groups {
		t.Run("all nodes up, "+name, func(t *testing.T) {
			trials := trialsFor(choices)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				s := startSites(env, trials)
				s.runAtDistance(trials)

				for _, x := range trials {
					x.wantFresh(t)
				}
				s.wantNoReplacedOwner()
			})
		})
	}

	t.Run("control with R+W=N", func(t *testing.T) { nodetest.Run(t, findStaleReads) })
	t.Run("sloppy quorums and a single fault", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) { readDuringFaults(t, env, product) })
	})
	t.Run("strict quorums and a failed owner", func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) { readAfterFailure(t, env, trialsFor(pairwise)) })
	})
}

// findStaleReads shows that the trials can detect quorums that do not overlap.
func findStaleReads(t *testing.T, env *nodetest.Env) {
	var trials []*trial
	for _, q := range quorumsWithSum(0) {
		for _, source := range sources {
			trials = append(trials, &trial{choice: choice{q, source, &writes[0], &reads[0], disjointPlaces(q)}})
		}
	}

	// Some reads take longer than the replication, so each kind must also notice a write that is missing.
	for i := range reads {
		if read := &reads[i]; !read.isDestructive() {
			missing := &writeKind{"no write", read.families[0], oldValue, noValue, func(*trial) {}}
			trials = append(trials, &trial{choice: choice{quorums{3, 2, 2}, onBucket, missing, read, places{}}})
		}
	}

	// The read before a PUT or a DELETE misses the write, so the value survives.
	for i := range reads {
		if read, q := &reads[i], (quorums{2, 1, 1}); read.name == "PUT below /v1" || read.name == "DELETE" {
			trials = append(trials, &trial{choice: choice{q, onRequest, &writes[0], read, disjointPlaces(q)}})
		}
	}

	startSites(env, trials).runAtDistance(trials)

	for _, x := range trials {
		if x.err != nil || x.seen == x.read.shows(x.write.after) {
			t.Errorf("%v: the read found %q (%v), but should have missed the write", x, x.seen, x.err)
		}
	}
}

// readAfterFailure writes while an owner is cut off, and reads before that owner is repaired. For half
// of the reads, another node has failed meanwhile.
func readAfterFailure(t *testing.T, env *nodetest.Env, trials []*trial) {
	for _, x := range trials {
		x.isStrict = true
	}
	s := startSites(env, trials)

	inWaves(trials, (*trial).takeCursor)
	env.CutApart([]*nodetest.Node{s.firstVictim()}, s.allBut(s.firstVictim()))
	inWaves(trials, (*trial).runWrite)
	time.Sleep(20 * time.Second) // The network must drop the requests that it holds for the owner.
	nodetest.PauseRepair(s.nodes, true)
	env.Net.HealAll()
	env.AwaitUp(s.nodes...)

	// A write with a warning has told its client that the law does not apply.
	trials = slices.DeleteFunc(trials, func(x *trial) bool { return errors.Is(x.err, errNoPromise) })
	whileUp, whileDown := trials[:len(trials)/2], trials[len(trials)/2:]

	inWaves(whileUp, (*trial).runRead)
	for _, x := range whileUp {
		x.wantFresh(t)
	}

	// The second victim receives no requests, so it need not notice the partition, which takes a minute.
	survivors := s.allBut(s.secondVictim())
	for _, m := range survivors {
		env.Net.Partition([]string{m.Host()}, []string{s.secondVictim().Host()})
	}
	env.AwaitDown(survivors, s.secondVictim())
	inWaves(whileDown, (*trial).runRead)

	served := 0
	for _, x := range whileDown {
		if !errors.Is(x.err, errNoPromise) {
			x.hasFailedNode = true
			x.wantFresh(t)
			served++
		}
	}
	if served < 50 || served == len(whileDown) {
		t.Errorf("%d of %d reads succeeded beside a failed node, but the test needs both outcomes", served, len(whileDown))
	}
}

// wantFresh checks the result of a trial against the promise of the manual.
func (x *trial) wantFresh(t *testing.T) {
	t.Helper()

	isFresh := x.seen == x.read.shows(x.write.after)
	isStale := x.seen == x.read.shows(x.write.before) || x.seen == noEvent
	switch {
	case x.err != nil:
		t.Errorf("%v: %v", x, x.err)
	case isFresh, isStale && x.mayBeStale():
	default:
		t.Errorf("%v: the read found %q, want %q", x, x.seen, x.read.shows(x.write.after))
	}
}

// mayBeStale holds the exceptions of the manual. Lists, queries and feeds have no parameter r.
func (x *trial) mayBeStale() bool {
	isOnMajority := x.w > x.n/2 || x.write.after == noValue && x.source != onRequest
	if isOnMajority {
		return false
	}

	switch x.read.promise {
	case anyResponsiveReplica:
		return x.hasFailedNode
	case listAndBucketR:
		return x.hasFailedNode || x.source == onRequest
	case majorityOnly:
		return true
	}
	return false
}
