package clustertest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// firstReachedNode is the lowest index of the nodes that the victim reaches before all owners.
const firstReachedNode = 5

// trialsAtVictim returns two trials for each choice. The victim owns only the first trial's key, so
// it forwards the writes of the second trial.
func trialsAtVictim(choices []choice, victimWrites bool) (trials []*trial) {
	for _, victimOwns := range []bool{true, false} {
		fault := &singleFault{fits: func(owners []int, writer, reader int) bool {
			usesVictim := (writer == firstVictim) == victimWrites && (reader == firstVictim) != victimWrites
			return usesVictim && slices.Max(owners) < firstReachedNode && slices.Contains(owners, firstVictim) == victimOwns
		}}

		for _, c := range choices {
			trials = append(trials, &trial{choice: c, fault: fault})
		}
	}
	return trials
}

// oneChoicePerKind returns a choice with the default quorums for each kind of read or write.
func oneChoicePerKind(product []choice, kindOf func(choice) string) (choices []choice) {
	seen := map[string]bool{}
	for _, c := range product {
		if c.quorums == (quorums{3, 2, 2}) && !c.read.needsCursor() && !seen[kindOf(c)] {
			seen[kindOf(c)] = true
			choices = append(choices, c)
		}
	}
	return choices
}

// hasAdmittedFailure reports whether a response has said that owners were missing.
func (x *trial) hasAdmittedFailure() bool {
	return errors.Is(x.err, errNoPromise) || x.err != nil && strings.Contains(x.err.Error(), "the list is incomplete")
}

func TestEveryKindOfRequestAtAReturningNode(t *testing.T) {
	longtest.LeaveToCheck(t, "TestReturningNodeAsksTheOwnersAgain checks plain values")

	product := allChoices(t)
	reading := trialsAtVictim(oneChoicePerKind(product, func(c choice) string { return c.read.name }), false)
	writing := trialsAtVictim(oneChoicePerKind(product, func(c choice) string { return c.write.name }), true)
	trials := slices.Concat(reading, writing)

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		s := startSites(env, trials)
		victim := s.firstVictim()
		nodetest.PauseRepair(s.nodes, true)

		for _, other := range s.allBut(victim) {
			env.Net.Partition([]string{victim.Host()}, []string{other.Host()})
		}
		end := time.Now().Add(3 * time.Second)
		runTogether(reading, (*trial).runWrite)
		time.Sleep(time.Until(end))

		for _, other := range s.nodes[firstReachedNode:] {
			env.Net.Heal(victim.Host(), other.Host())
			env.Net.Heal(other.Host(), victim.Host())
		}
		time.AfterFunc(1200*time.Millisecond, env.Net.HealAll)
		env.Await("the victim's first connection", func() bool { return victim.View().IsReconnecting() })

		runTogether(trials, func(x *trial) {
			if x.writer == victim {
				x.runWrite()
			}
			x.runRead()
		})

		served := slices.DeleteFunc(slices.Clone(trials), (*trial).hasAdmittedFailure)
		for _, x := range served {
			x.wantFresh(t)
		}
		t.Logf("%d of %d trials had no 503 and no warning", len(served), len(trials))
		if len(served) < len(trials)/5 {
			t.Error("too few trials are left to judge")
		}
	})
}
