package sim

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// singleFaultTrials is the number of successive trials during which one link or one node has failed.
	singleFaultTrials = 30
	// endingTrials is the number of concurrent trials that use the failed node around the end of its fault.
	endingTrials = 30
	// maxLinkDelay is the most by which one link of an isolated node returns after another.
	maxLinkDelay = 600 * time.Millisecond
)

// singleFault leaves a majority of three or more owners in contact with each other.
type singleFault struct {
	description string
	receivers   []int // the machines that get the requests
	victim      int
	isCutOff    bool // the victim reaches no other node, so its own requests may fail or warn

	// If victimStep is not 0, the request with that index waits until victimTime, and goes to the victim.
	victimStep int
	victimTime time.Time
}

// runDuringSingleFaults runs trials with sloppy majorities, for which no fallback node is an excuse. It
// does nothing if the cluster has no fallback nodes, or if a majority needs all owners. It returns
// false if the cluster has not recovered.
func (s *freshnessClient) runDuringSingleFaults() bool {
	machines := slices.Clone(s.c.activeMachines())
	if s.plan.n < 3 || len(machines) <= s.plan.n {
		return true
	}

	for _, run := range []func([]int, []*freshnessTrial){s.runDuringCutOrFreeze, s.runDuringIsolation} {
		s.rng.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
		run(machines, s.prepareEndingTrials(machines[0]))
		s.fault = nil

		if !s.c.waitFor("all nodes to recover from a single fault", s.isClusterHealthy) {
			return false
		}
	}
	return true
}

// runDuringCutOrFreeze freezes the first of the machines, or cuts its link to the second.
func (s *freshnessClient) runDuringCutOrFreeze(machines []int, ending []*freshnessTrial) {
	victim := s.c.machines[machines[0]].host
	other := s.c.machines[machines[1]].host
	s.fault = &singleFault{victim: machines[0], receivers: machines[:3]}

	switch s.rng.IntN(3) {
	case 0:
		s.c.net.Partition([]string{victim}, []string{other})
		s.fault.description = fmt.Sprintf("both links between %s and %s are cut", victim, other)
	case 1:
		s.c.net.Cut(victim, other)
		s.fault.description = fmt.Sprintf("the link from %s to %s is cut", victim, other)
	default:
		s.c.net.Pause(victim)
		s.fault = &singleFault{description: victim + " is frozen", victim: machines[0], receivers: machines[1:], isCutOff: true}
	}

	for range singleFaultTrials {
		s.runTrial(false)
	}

	s.runAcrossEnd(ending, 4*time.Second, func() {
		s.c.net.HealAll()
		s.c.net.Resume(victim)
	})
}

// runDuringIsolation cuts all links of the first of the machines, and restores them one by one.
func (s *freshnessClient) runDuringIsolation(machines []int, ending []*freshnessTrial) {
	victim := s.c.machines[machines[0]].host
	others := machines[1:]
	length := (2 * time.Second) << s.rng.IntN(5)

	s.c.isolateMachines(machines[0])
	s.fault = &singleFault{victim: machines[0], receivers: others, isCutOff: true}
	s.fault.description = fmt.Sprintf("%s is isolated for %v until %s", victim, length, time.Now().Add(length).Format(timeFormat))

	s.runAcrossEnd(ending, length, func() {
		for _, other := range others {
			s.c.net.Heal(victim, s.c.machines[other].host)
			s.c.net.Heal(s.c.machines[other].host, victim)
			time.Sleep(maxLinkDelay / time.Duration(len(others)-1))
		}
		s.c.net.HealAll()
	})
}

// prepareEndingTrials stores a value for each trial on all owners, so that a failed owner has something stale to return.
func (s *freshnessClient) prepareEndingTrials(via int) (trials []*freshnessTrial) {
	var puts sync.WaitGroup
	for range endingTrials {
		t := s.addTrial(false)
		trials = append(trials, t)

		puts.Go(func() {
			isStored := func() bool {
				return s.c.send(via, http.MethodPut, t.path()+"?r=all&pw=all", initialValue, jsonHeader).Status == http.StatusNoContent
			}
			s.c.waitFor("all owners to store "+t.key, isStored)
		})
	}
	puts.Wait()
	return trials
}

// runAcrossEnd starts the trials, and ends the fault after the given time. Each trial sends its second
// write or its read to the victim, between a second before that end and a few seconds after it.
func (s *freshnessClient) runAcrossEnd(trials []*freshnessTrial, remaining time.Duration, endFault func()) {
	var running sync.WaitGroup
	for _, t := range trials {
		spread := (1500 * time.Millisecond) << s.rng.IntN(3)
		offset := time.Duration(s.rng.Int64N(int64(spread))) - time.Second

		fault := *s.fault
		fault.victimStep = 1 + s.rng.IntN(2)
		fault.victimTime = time.Now().Add(remaining + offset)

		client := &freshnessClient{c: s.c, plan: s.plan, rng: rand.New(rand.NewPCG(s.rng.Uint64(), 0)), fault: &fault}
		running.Go(func() { client.runSteps(t) })
	}

	time.Sleep(remaining)
	endFault()
	running.Wait()
}

// withSloppyMajorities replaces the bucket's quorums, most of which tolerate no failure.
func withSloppyMajorities(method, path string, header http.Header) string {
	parameters := "sloppy_quorum=true"
	if readsFirst := header.Get(contextHeader) == ""; readsFirst {
		parameters += "&r=quorum"
	}
	if method != http.MethodGet {
		parameters += "&w=quorum"
	}

	if strings.Contains(path, "?") {
		return path + "&" + parameters
	}
	return path + "?" + parameters
}
