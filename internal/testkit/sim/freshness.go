package sim

import (
	"fmt"
	"math/rand/v2"
)

const (
	freshBucket = "fresh"
	// healthyTrials is the number of trials before the first fault.
	healthyTrials = 40
)

// freshnessPlan holds the properties of freshBucket, and the distances at which they are tested.
type freshnessPlan struct {
	n, r, w   int
	isSloppy  bool
	distances *distances
	// staysDistant keeps the distances during the faults, for all clients. Most histories do not,
	// because distant nodes complete far fewer operations.
	staysDistant bool
}

// drawFreshnessPlan returns a plan that suits the cluster of a history.
func drawFreshnessPlan(rng *rand.Rand, history plan) *freshnessPlan {
	p := &freshnessPlan{}
	p.n = min(history.nodes, []int{1, 2, 3, 3, 3, 3, 4, 5}[rng.IntN(8)])

	// Most plans have the smallest W that promises fresh reads.
	p.r = 1 + rng.IntN(p.n)
	p.w = p.n + 1 - p.r
	if rng.IntN(5) == 0 {
		p.w = 1 + rng.IntN(p.n)
	}

	// The cluster refuses to replace a dead member that may have the only copy of an acknowledged write.
	membersMayDie := history.spare > 0 && history.allowDataLoss
	if membersMayDie {
		p.n = max(p.n, 2)
		p.w = max(p.w, 2)
	}

	p.isSloppy = rng.IntN(4) > 0
	p.distances = drawDistances(rng, history.nodes+history.spare)
	p.staysDistant = rng.IntN(3) == 0
	return p
}

func (p *freshnessPlan) String() string {
	return fmt.Sprintf("a bucket with N=%d R=%d W=%d (sloppy: %v), %v (during the faults: %v)",
		p.n, p.r, p.w, p.isSloppy, p.distances, p.staysDistant)
}

// runWhileHealthy creates the bucket, moves the machines apart, and runs the trials for which no
// fault can be an excuse. No other client may run yet, because its messages would be signs of life
// from the distant nodes. It returns false if the cluster could not be prepared.
func (s *freshnessClient) runWhileHealthy() bool {
	body := fmt.Sprintf(`{"props":{"n_val":%d,"r":%d,"w":%d,"sloppy_quorum":%v}}`, s.plan.n, s.plan.r, s.plan.w, s.plan.isSloppy)
	if !s.c.spreadProps("/buckets/"+freshBucket+"/props", body, fmt.Sprintf(`"w":%d`, s.plan.w)) {
		return false
	}

	if !s.c.waitFor("all nodes to be up and recovered", s.isClusterHealthy) {
		return false
	}

	s.c.setDistances(s.plan.distances)
	for range healthyTrials {
		s.runTrial(true)
	}

	if !s.runDuringSingleFaults() {
		return false
	}

	if !s.plan.staysDistant {
		s.c.setDistances(nil)
	}
	return true
}

func (s *freshnessClient) isClusterHealthy() bool { return s.c.allMembersUp() && s.c.allRecovered() }

// check judges the trials, and fails the test with each violation. All faults must have ended.
func (s *freshnessClient) check(h *History) (counts map[string]int) {
	counts = map[string]int{}
	for _, t := range s.trials {
		category, violation := s.plan.judge(t, h)
		counts[category]++
		if violation != "" {
			s.c.t.Errorf("key %s: %s, with %v:\n%v", t.key, violation, s.plan, t)
		}
	}
	return counts
}
