package sim

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// singleFaultTrials is the number of trials during which one link or one node has failed.
const singleFaultTrials = 30

// singleFault leaves each coordinator with a majority of three or more owners.
type singleFault struct {
	description string
	receivers   []int // the machines that get the requests
}

// runDuringSingleFault runs trials with sloppy majorities, for which no fallback node is an excuse. It
// does nothing if the cluster has no fallback nodes, or if a majority needs all owners.
func (s *freshnessClient) runDuringSingleFault() {
	machines := slices.Clone(s.c.activeMachines())
	if s.plan.n < 3 || len(machines) <= s.plan.n {
		return
	}

	s.rng.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	victim := s.c.machines[machines[0]].host
	other := s.c.machines[machines[1]].host

	switch s.rng.IntN(3) {
	case 0:
		s.c.net.Partition([]string{victim}, []string{other})
		s.fault = &singleFault{fmt.Sprintf("both links between %s and %s are cut", victim, other), machines[:3]}
	case 1:
		s.c.net.Cut(victim, other)
		s.fault = &singleFault{fmt.Sprintf("the link from %s to %s is cut", victim, other), machines[:3]}
	default:
		s.c.net.Pause(victim)
		s.fault = &singleFault{victim + " is frozen", machines[1:]}
	}

	for range singleFaultTrials {
		s.runTrial(false)
	}

	s.fault = nil
	s.c.net.HealAll()
	s.c.net.Resume(victim)
	time.Sleep(distanceLearningTime)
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
