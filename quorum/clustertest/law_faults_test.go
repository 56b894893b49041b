package clustertest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// singleFault leaves each coordinator with enough owners, so no quorum may depend on a fallback node.
type singleFault struct {
	name       string
	fits       func(owners []int, writer, reader int) bool
	beforeWave func(s *sites, wave int)
	end        func(*sites) // nil if the fault ends by itself or never
}

const (
	faultWaves    = 3
	trialsPerWave = 12

	// cutWriter is the node that loses its link to the first victim.
	cutWriter = 0
)

var singleFaults = []singleFault{
	{"a cut link", usesCutLink, atFirstWave(func(s *sites) {
		s.env.Net.Partition([]string{s.nodes[cutWriter].Host()}, []string{s.firstVictim().Host()})
	}), func(s *sites) { s.env.Net.HealAll() }},
	{"delayed messages", hasOwners(firstVictim, secondVictim), delayBothVictims, nil},
	{"a frozen owner", hasOwners(firstVictim), atFirstWave(func(s *sites) { s.env.Net.Pause(s.firstVictim().Host()) }),
		func(s *sites) { s.env.Net.Resume(s.firstVictim().Host()) }},
	{"a restarting owner", hasOwners(firstVictim), restartVictim, nil},
	{"a dead owner", hasOwners(firstVictim), atFirstWave(func(s *sites) { s.firstVictim().StopAbruptly() }), nil},
}

// hasOwners accepts the keys of the given victims, and sends no request to a victim during its fault.
func hasOwners(victims ...int) func([]int, int, int) bool {
	return func(owners []int, writer, reader int) bool {
		isUnsuitable := func(victim int) bool { return !slices.Contains(owners, victim) || victim == writer || victim == reader }
		return !slices.ContainsFunc(victims, isUnsuitable)
	}
}

// usesCutLink writes at one end of the link, and reads at the other end.
func usesCutLink(owners []int, writer, reader int) bool {
	return writer == cutWriter && reader == firstVictim && slices.Contains(owners, writer) && slices.Contains(owners, reader)
}

// atFirstWave starts a lasting fault, which the nodes notice during the later waves.
func atFirstWave(begin func(*sites)) func(*sites, int) {
	return func(s *sites, wave int) {
		if wave == 0 {
			begin(s)
		}
	}
}

// delayBothVictims holds the messages of two owners for as long as two retransmissions take.
func delayBothVictims(s *sites, _ int) {
	for _, host := range []string{s.firstVictim().Host(), s.secondVictim().Host()} {
		s.env.Net.Pause(host)
		time.AfterFunc(600*time.Millisecond, func() { s.env.Net.Resume(host) })
	}
}

func restartVictim(s *sites, wave int) {
	switch wave {
	case 0:
		s.firstVictim().Stop()
	case 1:
		s.env.Restart(s.nodes, firstVictim)
	}
}

// readDuringFaults runs trials at two sites during each fault, and across its end.
func readDuringFaults(t *testing.T, env *nodetest.Env, product []choice) {
	const trialsPerFault = faultWaves * trialsPerWave
	choices := slices.DeleteFunc(slices.Clone(product), func(c choice) bool {
		toleratesOneFailure := max(c.r, c.w) == c.n-1
		return !toleratesOneFailure || c.read.promise != overlappingQuorum || !c.write.acceptsQuorums()
	})

	trials := trialsFor(choices[:len(singleFaults)*trialsPerFault])
	for i, x := range trials {
		x.fault = &singleFaults[i/trialsPerFault]
	}
	s := startSites(env, trials)
	setDistance(env, s.nodes[:firstSiteNodes], s.nodes[firstSiteNodes:], supportedRoundTrip)
	time.Sleep(learningTime)

	for group := range slices.Chunk(trials, trialsPerFault) {
		env.AwaitUp(s.nodes...) // The next fault would otherwise be a second fault.
		fault := group[0].fault

		for wave := range faultWaves {
			fault.beforeWave(s, wave)
			runTogether(group[wave*trialsPerWave:][:trialsPerWave], func(x *trial) {
				x.runWrite()
				x.runRead()
			})
		}

		if fault.end != nil {
			fault.end(s)
			s.readAtReturningVictim(t, group)
		}
	}

	for _, x := range trials {
		if x.fault.name == "delayed messages" && x.hasWarnedOfLateOwner() {
			continue
		}

		if want := x.read.shows(x.write.after); x.err != nil || x.seen != want {
			t.Errorf("%s: %v: the read found %q (%v), want %q", x.fault.name, x, x.seen, x.err, want)
		}
	}
}

// readAtReturningVictim repeats the trials' GETs at the victim. Each GET may fail until the victim
// has connections again, but its first result must be fresh.
func (s *sites) readAtReturningVictim(t *testing.T, trials []*trial) {
	deadline := time.Now().Add(time.Minute)

	runTogether(trials, func(x *trial) {
		if x.err != nil || !strings.HasPrefix(x.read.name, "GET") {
			return
		}

		again := *x
		again.reader = s.firstVictim()
		again.runRead()
		for errors.Is(again.err, errNoPromise) && time.Now().Before(deadline) {
			time.Sleep(100 * time.Millisecond)
			again.err = nil
			again.runRead()
		}

		if again.err != nil || again.seen != x.seen {
			t.Errorf("after %s: %v: the victim found %q (%v), want %q", x.fault.name, x, again.seen, again.err, x.seen)
		}
	})
}

// checkVotes fails a trial during a single fault if a quorum has needed a fallback node. Most such
// votes do not happen to make the read stale.
func (x *trial) checkVotes(method string, resp nodetest.Response) {
	receipt := resp.Header.Get("X-Cartwheel-Receipt")
	if x.fault == nil || receipt == "" || resp.Status == 503 {
		return
	}

	quorum := min(x.r, x.w) // A write that ends after its read has that read's receipt.
	if method == "GET" {
		quorum = x.r
	} else if resp.Status == 204 {
		quorum = x.w
	}

	var replicas, primaries int
	_, err := fmt.Sscanf(receipt, "replicas=%d primaries=%d", &replicas, &primaries)
	x.fail(err)
	if primaries < min(quorum, replicas) {
		x.fail(fmt.Errorf("a fallback node has completed the quorum of a %s: %s", method, receipt))
	}
}

// hasWarnedOfLateOwner holds the manual's exception for unequal quorums. A plain PUT's read beyond
// W owners waits only 250 ms for a silent owner, and then warns.
func (x *trial) hasWarnedOfLateOwner() bool {
	if x.r <= x.w || x.err == nil {
		return false
	}

	warning := x.err.Error()
	return strings.Contains(warning, "stay as siblings") || strings.Contains(warning, "the last write wins in this bucket")
}
