package bench

import (
	"slices"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/staleness"
	"cartwheel/internal/tools/bench/workload"
)

// mergeRounds combines the rounds of one configuration, as [result.Cell.Rounds] describes. There must
// be at least one round, and the rounds are not modified.
func mergeRounds(rounds []result.Cell) result.Cell {
	merged := rounds[0]
	if len(rounds) == 1 {
		return merged
	}

	merged.Nodes = slices.Clone(merged.Nodes)
	merged.Events = slices.Clone(merged.Events)
	for _, c := range rounds[1:] {
		merged.Seconds += c.Seconds
		merged.StaleReads = addStaleReads(merged.StaleReads, c.StaleReads)
		merged.Generator = addUsage(merged.Generator, c.Generator)
		for i, u := range c.Nodes {
			merged.Nodes[i] = addUsage(merged.Nodes[i], u)
		}
		for i, e := range c.Events {
			merged.Events[i].Availability = addAvailability(merged.Events[i].Availability, e.Availability)
		}

		isBusier := c.MachineLoad != nil && (merged.MachineLoad == nil || c.MachineLoad.Others > merged.MachineLoad.Others)
		if isBusier {
			merged.MachineLoad = c.MachineLoad
		}
	}

	var ops, beforeFaults []result.Op
	var probes []*result.Staleness
	var withoutContext []result.Cell
	for _, c := range rounds {
		ops = append(ops, c.Ops...)
		beforeFaults = append(beforeFaults, c.BeforeFaults...)
		probes = append(probes, c.Staleness)
		if c.WithoutContext != nil {
			withoutContext = append(withoutContext, *c.WithoutContext)
		}

		c.WithoutContext = nil // That load has its own list of rounds.
		merged.Rounds = append(merged.Rounds, c)
	}

	merged.Ops = mergeOps(ops, len(rounds))
	merged.BeforeFaults = mergeOps(beforeFaults, len(rounds))
	if merged.Staleness != nil {
		merged.Staleness = staleness.Merge(probes)
	}
	if len(withoutContext) > 0 {
		merged.WithoutContext = new(mergeRounds(withoutContext))
	}
	return merged
}

// mergeOps combines the operations of all rounds by their kind.
func mergeOps(ops []result.Op, rounds int) (merged []result.Op) {
	kinds := []string{"all"}
	for k := range workload.NumKinds {
		kinds = append(kinds, k.String())
	}

	for _, kind := range kinds {
		ofKind := slices.DeleteFunc(slices.Clone(ops), func(o result.Op) bool { return o.Kind != kind })
		if len(ofKind) == 0 {
			continue
		}

		sum := result.Op{Kind: kind}
		rates := make([]float64, rounds) // A round without this kind has the rate 0.
		var latencies []result.Latency
		for i, o := range ofKind {
			sum.Count += o.Count
			sum.NotFound += o.NotFound
			sum.Siblings += o.Siblings
			sum.Errors = addErrors(sum.Errors, o.Errors)
			rates[i] = o.Rate
			if o.Latency.Mean > 0 {
				latencies = append(latencies, o.Latency)
			}
		}

		sum.Rate = median(rates)
		sum.Latency = medianLatency(latencies)
		merged = append(merged, sum)
	}
	return merged
}

// medianLatency returns the median of each figure. Only Min and Max are the extremes of all rounds.
func medianLatency(rounds []result.Latency) result.Latency {
	if len(rounds) == 0 {
		return result.Latency{}
	}

	each := func(figure func(result.Latency) float64) (values []float64) {
		for _, l := range rounds {
			values = append(values, figure(l))
		}
		return values
	}
	return result.Latency{
		Mean:  median(each(func(l result.Latency) float64 { return l.Mean })),
		Min:   slices.Min(each(func(l result.Latency) float64 { return l.Min })),
		P50:   median(each(func(l result.Latency) float64 { return l.P50 })),
		P90:   median(each(func(l result.Latency) float64 { return l.P90 })),
		P99:   median(each(func(l result.Latency) float64 { return l.P99 })),
		P999:  median(each(func(l result.Latency) float64 { return l.P999 })),
		Max:   slices.Max(each(func(l result.Latency) float64 { return l.Max })),
		Curve: rounds[0].Curve,
	}
}

// median returns the middle value, or the mean of the two middle values. values must not be empty.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func addErrors(a, b map[string]int64) map[string]int64 {
	sum := map[string]int64{}
	for _, errs := range []map[string]int64{a, b} {
		for kind, n := range errs {
			sum[kind] += n
		}
	}
	return sum
}

// addUsage adds the CPU time of two rounds, which is unknown if it is unknown in either round.
func addUsage(earlier, later result.Usage) result.Usage {
	sum := result.Usage{Name: later.Name, RSSBytes: later.RSSBytes}
	if earlier.CPUSeconds > 0 && later.CPUSeconds > 0 {
		sum.CPUSeconds = earlier.CPUSeconds + later.CPUSeconds
	}
	return sum
}

func addStaleReads(a, b *result.StaleReads) *result.StaleReads {
	if a == nil || b == nil {
		return nil
	}

	sum := result.NewStaleReads(a.Stale+b.Stale, a.Reads+b.Reads)
	sum.SameZone = addStaleReads(a.SameZone, b.SameZone)
	sum.OtherZone = addStaleReads(a.OtherZone, b.OtherZone)
	return &sum
}

func addAvailability(a, b *result.Availability) *result.Availability {
	if a == nil || b == nil {
		return nil
	}

	return &result.Availability{
		Majority:   addAvailability(a.Majority, b.Majority),
		Deadline:   a.Deadline,
		Reads:      addAttempts(a.Reads, b.Reads),
		Writes:     addAttempts(a.Writes, b.Writes),
		ReadBacks:  addAttempts(a.ReadBacks, b.ReadBacks),
		StaleReads: *addStaleReads(&a.StaleReads, &b.StaleReads),
	}
}

func addAttempts(a, b result.Attempts) result.Attempts {
	return result.Attempts{
		Sent:      a.Sent + b.Sent,
		Succeeded: a.Succeeded + b.Succeeded,
		Unsent:    a.Unsent + b.Unsent,
		Errors:    addErrors(a.Errors, b.Errors),
	}
}
