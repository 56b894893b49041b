package report

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// observation is what the probes of one configuration saw during one fault.
type observation struct {
	cell *result.Cell
	*result.Availability
}

// fault is one fault of a run, with the observations of all configurations.
type fault struct {
	event result.Event
	seen  []observation
}

// faultsOf groups the observations of a run by fault. Every configuration has the same faults in the same order.
func faultsOf(run *result.Run) (faults []fault) {
	for i := range run.Cells {
		c := &run.Cells[i]
		for j, e := range c.Events {
			if j == len(faults) {
				faults = append(faults, fault{event: e})
			}
			if e.Availability != nil {
				faults[j].seen = append(faults[j].seen, observation{c, e.Availability})
			}
		}
	}
	return slices.DeleteFunc(faults, func(f fault) bool { return len(f.seen) == 0 })
}

func (f fault) nodes() string { return clip(strings.Join(f.event.Nodes, ","), 24) }

// while returns the beginning of a sentence about the fault.
func (f fault) while() string {
	nodes, was := listed(strings.Split(f.nodes(), ",")), "was"
	if len(f.event.Nodes) > 1 {
		was = "were"
	}
	state := map[string]string{"kill": "down", "pause": "paused", "cut": "cut off from the other nodes",
		"partition": "cut off from the other nodes"}[f.event.Name]
	if state == "" {
		return "During " + clip(f.event.Name, 24)
	}
	return fmt.Sprintf("While %s %s %s", nodes, was, state)
}

// faultTable has one row for each fault and configuration.
func faultTable(run *result.Run) table {
	t := table{Caption: "During faults", Left: 2,
		Head: []string{"fault", "configuration", overlapColumn, "reads served", "writes served", staleColumn}}
	for _, f := range faultsOf(run) {
		for _, o := range f.seen {
			t.Rows = append(t.Rows, []string{clip(f.event.Name, 24) + " " + f.nodes(), cellName(o.cell), yesNo(o.cell.Overlap),
				served(o.Reads), served(o.Writes), staleText(&o.StaleReads)})
		}
	}
	return t
}

// faultNote explains the table of faults. It is empty if the run had none.
func faultNote(run *result.Run) string {
	faults := faultsOf(run)
	if len(faults) == 0 {
		return ""
	}
	return fmt.Sprintf("A request counts as served if it succeeded within %s. Requests were spread evenly over the running nodes.",
		tickMicros(faults[0].seen[0].Deadline))
}

// served prints the share of successful requests, or their counts if they are too few for a share.
func served(a result.Attempts) string {
	if a.Sent < result.MinSamples {
		return countText(a.Succeeded, a.Sent)
	}
	return shareOf(a.Succeeded, a.Sent)
}

// faultFindings says what each configuration did during each fault.
func faultFindings(run *result.Run) (list []result.Finding) {
	faults := faultsOf(run)
	for _, f := range faults {
		list = append(list, result.Finding{Text: f.while() + ":", Items: f.behaviours()})
	}
	if len(faults) == 0 {
		flags := "--during kill"
		if !run.Cluster.Local {
			flags += " (with --local or --chaos)"
		}
		list = append(list, finding("This run injected no faults. Add %s to see what each configuration does when a node fails.", flags))
	}
	if text := sloppyAdvice(run, faults); text != "" {
		list = append(list, result.Finding{Text: text})
	}
	return list
}

// extent says whether none, some or all of the requests failed.
type extent int

const (
	noneFailed extent = iota
	someFailed
	allFailed
)

func extentOf(a result.Attempts) extent {
	switch a.Succeeded {
	case a.Sent:
		return noneFailed
	case 0:
		return allFailed
	}
	return someFailed
}

func (o observation) hadFailures() bool {
	return extentOf(o.Reads) != noneFailed || extentOf(o.Writes) != noneFailed
}

// behaviour is what configurations must have in common to share a sentence.
type behaviour struct {
	tooFew, stale bool
	reads, writes extent
}

func (o observation) behaviour() behaviour {
	if o.Writes.Sent < result.MinSamples {
		return behaviour{tooFew: true}
	}
	return behaviour{stale: o.StaleReads.Stale > 0, reads: extentOf(o.Reads), writes: extentOf(o.Writes)}
}

// behaviours returns one sentence for each group of configurations that behaved alike.
func (f fault) behaviours() (sentences []string) {
	var order []behaviour
	groups := map[behaviour][]observation{}
	for _, o := range f.seen {
		b := o.behaviour()
		if groups[b] == nil {
			order = append(order, b)
		}
		groups[b] = append(groups[b], o)
	}
	for _, b := range order {
		var cells []*result.Cell
		for _, o := range groups[b] {
			cells = append(cells, o.cell)
		}
		sentences = append(sentences, namesOf(cells)+" "+b.describe(groups[b])+".")
	}
	return sentences
}

func (b behaviour) describe(group []observation) string {
	if b.tooFew {
		return "had too few samples; increase --for"
	}
	reads := servedShare(b.reads, "reads", group, func(o observation) result.Attempts { return o.Reads })
	writes := servedShare(b.writes, "writes", group, func(o observation) result.Attempts { return o.Writes })
	text := "served " + reads + " and " + writes
	switch {
	case b.reads == noneFailed && b.writes == noneFailed:
		text = "served all requests"
	case b.reads == allFailed && b.writes == allFailed:
		text = "served no requests"
	}
	switch {
	case b.stale:
		return text + ", with stale reads"
	case !slices.ContainsFunc(group, func(o observation) bool { return !o.StaleReads.Enough }):
		return text + ", without stale reads"
	}
	return text
}

// servedShare returns words such as "all reads", "no writes" or "40% to 60% of the reads".
func servedShare(e extent, noun string, group []observation, of func(observation) result.Attempts) string {
	if e != someFailed {
		return map[extent]string{noneFailed: "all ", allFailed: "no "}[e] + noun
	}
	least, most := 1.0, 0.0
	for _, o := range group {
		share := float64(of(o).Succeeded) / float64(of(o).Sent)
		least, most = min(least, share), max(most, share)
	}
	text := roundShare(least)
	if roundShare(most) != text {
		text += " to " + roundShare(most)
	}
	return text + " of the " + noun
}

// sloppyAdvice says what R+W>N is worth with sloppy quorums. It is empty if the run has no such configuration.
func sloppyAdvice(run *result.Run, faults []fault) string {
	sloppyOverlap := func(c result.Cell) bool { return c.Overlap && c.Levels.Sloppy }
	if !slices.ContainsFunc(run.Cells, sloppyOverlap) {
		return ""
	}
	for _, f := range faults {
		if !slices.ContainsFunc(f.seen, func(o observation) bool { return sloppyOverlap(*o.cell) && o.StaleReads.Stale > 0 }) {
			continue
		}
		text := "R+W>N did not prevent stale reads with sloppy quorums, because fallback nodes acknowledged writes or served reads " +
			"in place of owners that they could not reach."
		strict := slices.DeleteFunc(slices.Clone(f.seen), func(o observation) bool { return !o.cell.Overlap || o.cell.Levels.Sloppy })
		switch {
		case len(strict) == 0:
			return text + " Add --quorum sloppy,strict to compare with strict quorums."
		case slices.ContainsFunc(strict, func(o observation) bool { return o.StaleReads.Stale > 0 }):
			return text + " Strict quorums also had stale reads, which must not happen; please report this."
		case !slices.ContainsFunc(strict, observation.hadFailures):
			return text
		}
		return text + " With strict quorums (sloppy_quorum=false), requests that could not reach enough owners failed instead."
	}
	return "If a cluster has more nodes than replicas, sloppy quorums (the default) can return stale reads even with R+W>N. This can " +
		"happen from the start of a network partition until the hints are delivered. To see it, use --local 5 --r 2 --w 2 --during partition."
}
