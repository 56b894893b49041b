package report

import (
	"slices"

	"cartwheel/internal/tools/bench/result"
)

// side says which nodes must serve requests during a network partition. During any other fault, and
// during a partition into equal halves, all running nodes must.
type side int

const (
	bothSides side = iota
	majoritySide
)

// ignoresMinority reports whether only the majority side of the fault e counts.
func (s side) ignoresMinority(e result.Event) bool {
	return s == majoritySide && e.Availability != nil && e.Availability.Majority != nil
}

// outcome says how well a configuration served requests. A higher value is worse.
type outcome int

const (
	served     outcome = iota // at most maxFailedShare of the requests were late or failed
	unmeasured                // there were too few requests
	late                      // too many requests had no response in time
	failed                    // too many requests returned an error
)

// countLate returns the number of errors that only say that no response arrived in time.
func countLate(errs map[string]int64) int64 {
	return errs["timeout"] + errs["unfinished"] + errs["unsent"]
}

// countFailed returns the number of probe requests that were neither served nor late.
func countFailed(a result.Attempts) int64 { return a.Sent - a.Succeeded - countLate(a.Errors) }

// outcomeOf judges a set of requests, of which there must be at least minimum.
func outcomeOf(a result.Attempts, minimum int64) outcome {
	tolerated := maxFailedShare * float64(a.Sent)
	switch {
	case float64(countFailed(a)) > tolerated:
		return failed
	case float64(a.Sent-a.Succeeded) > tolerated:
		return late
	case a.Sent < minimum, float64(a.Unsent) > tolerated:
		return unmeasured
	}
	return served
}

// loadOutcome judges the operations of a configuration while no fault was in force, with each kind of write.
func loadOutcome(c *result.Cell) outcome {
	attempts := func(load *result.Cell) result.Attempts {
		o := faultFreeOp(load, kindAll)
		return result.Attempts{Sent: countSucceeded(o) + o.Failed(), Succeeded: countSucceeded(o), Errors: o.Errors}
	}

	worst := outcomeOf(attempts(c), result.MinOperations)
	if c.WithoutContext != nil {
		worst = max(worst, outcomeOf(attempts(c.WithoutContext), 0)) // This load is short, so only its errors count.
	}
	return worst
}

// faultOutcome judges the probes that ran during a fault.
func (s side) faultOutcome(e result.Event) outcome {
	if e.Availability == nil {
		return unmeasured
	}
	a := e.Availability
	minimum := int64(result.MinOperations)
	if s.ignoresMinority(e) {
		a = a.Majority
		minimum /= 2 // This side receives more than half of the probes.
	}
	return max(outcomeOf(a.Reads, minimum), outcomeOf(a.Writes, minimum), outcomeOf(a.ReadBacks, 0))
}

// worstOutcome returns the worst outcome of a configuration, and the fault that had this outcome, or nil for the load.
func (s side) worstOutcome(c *result.Cell) (worst outcome, during *result.Event) {
	worst = loadOutcome(c)
	for i, e := range c.Events {
		if o := s.faultOutcome(e); o > worst {
			worst = o
			during = &c.Events[i]
		}
	}
	return worst, during
}

// servedThroughout reports whether a configuration has served its requests, both without a fault and during every fault.
func (s side) servedThroughout(c *result.Cell) bool {
	worst, _ := s.worstOutcome(c)
	return worst == served
}

func isPartition(e result.Event) bool { return e.Name == "cut" || e.Name == "partition" }

// hasPartition reports whether a run, which must have a configuration, partitioned the network.
func hasPartition(run *result.Run) bool { return slices.ContainsFunc(run.Cells[0].Events, isPartition) }

// keepsQuorums reports whether enough replicas remain for a configuration throughout its run. It only
// counts nodes, so a busy machine cannot change the result.
func (s side) keepsQuorums(c *result.Cell, cluster result.Cluster) bool {
	return !needsDownNodes(c, cluster) && s.fatalFault(c, cluster) == nil
}

// needsDownNodes reports whether a configuration cannot do without the nodes that were down before the run.
func needsDownNodes(c *result.Cell, cluster result.Cluster) bool {
	down := len(cluster.Down)
	replicas := c.Replicas(cluster)

	// Replicas in several zones outlast the loss of one zone, however many nodes it has.
	spansZones := len(cluster.Zones) > 1 && replicas > 1
	losesAllCopies := down >= replicas && !spansZones
	return down > 0 && (losesAllCopies || lacksQuorum(c, cluster, down))
}

// fatalFault returns the first fault that leaves some node of the side with too few replicas for the
// configuration's quorums, or that stops all owners of some keys, or nil.
func (s side) fatalFault(c *result.Cell, cluster result.Cluster) *result.Event {
	needsEveryZone := c.Levels.R == result.EachQuorum || c.Levels.W == result.EachQuorum
	for i, e := range c.Events {
		lost := len(e.Nodes)
		if isPartition(e) && !s.ignoresMinority(e) { // The smaller side loses the larger side.
			lost = max(lost, cluster.Members-lost)
		}

		losesAllCopies := !isPartition(e) && lost >= c.Replicas(cluster)
		losesNeededZone := needsEveryZone && cutsOffZone(e, cluster)
		if losesAllCopies || losesNeededZone || lacksQuorum(c, cluster, lost) {
			return &c.Events[i]
		}
	}
	return nil
}

func cutsOffZone(e result.Event, cluster result.Cluster) bool {
	return e.Name == "partition" && len(cluster.Zones) > 1
}

// lacksQuorum reports whether some keys have too few replicas if a number of nodes is unreachable.
func lacksQuorum(c *result.Cell, cluster result.Cluster, lost int) bool {
	replicas := max(c.EffectiveR, c.EffectiveW)
	owners := replicas
	if c.Levels.Sloppy {
		owners = max(quorumNumber(c.Levels.PR), quorumNumber(c.Levels.PW))
	}

	// Zones limit which nodes can own the same key, so only the probes can show whether enough owners remain there.
	lacksOwners := len(cluster.Zones) < 2 && owners > max(c.Levels.N-lost, 0)
	return lacksOwners || replicas > cluster.Members-lost
}
