package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// matrix is a set of configurations that differ only in R and W. In a full matrix, every
// combination of rs and ws is present.
type matrix struct {
	name   string // the settings that the configurations share, such as "N=3"
	rs, ws []string
	cells  []*result.Cell
}

// cellAt returns the configuration with the given R and W, which must exist.
func (m *matrix) cellAt(r, w string) *result.Cell {
	i := slices.IndexFunc(m.cells, func(c *result.Cell) bool { return c.Levels.R == r && c.Levels.W == w })
	return m.cells[i]
}

// findMatrices groups configurations that differ only in R and W into matrices. It returns the full
// matrices, which have every combination of at least two values of R and two values of W, in order
// of appearance. others holds the remaining configurations.
func findMatrices(cells []result.Cell) (full []*matrix, others []*result.Cell) {
	var all []*matrix
	for i := range cells {
		l := cells[i].Levels
		at := slices.IndexFunc(all, func(m *matrix) bool { return m.name == matrixName(l) })
		if at < 0 {
			at, all = len(all), append(all, &matrix{name: matrixName(l)})
		}
		m := all[at]
		m.cells, m.rs, m.ws = append(m.cells, &cells[i]), appendUnique(m.rs, l.R), appendUnique(m.ws, l.W)
	}
	for _, m := range all {
		// Zone quorums have no place on an axis of numbers.
		zoned := slices.ContainsFunc(slices.Concat(m.rs, m.ws), result.IsZoneQuorum)
		if zoned || len(m.rs) < 2 || len(m.ws) < 2 || len(m.cells) != len(m.rs)*len(m.ws) {
			others = append(others, m.cells...)
			continue
		}
		byNumber := func(a, b string) int { return cmp.Compare(quorumNumber(a), quorumNumber(b)) }
		slices.SortStableFunc(m.rs, byNumber)
		slices.SortStableFunc(m.ws, byNumber)
		full = append(full, m)
	}
	return full, others
}

func appendUnique(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// matrixName describes the settings of a configuration other than R and W, such as "N=3 PR=1
// strict". Configurations with the same matrixName belong to the same matrix.
func matrixName(l result.Levels) string {
	name := result.NameOfN(l.N, l.PerZone)
	for _, p := range [][2]string{{"PR", l.PR}, {"PW", l.PW}, {"DW", l.DW}} {
		if p[1] != "" {
			name += " " + p[0] + "=" + truncate(p[1], 12)
		}
	}
	if !l.Sloppy {
		name += " strict"
	}
	return name
}

// quorumNumber returns the number in a quorum value, or 0 if the quorum was left at its default.
func quorumNumber(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// quorumLabel returns a label such as "R=2", or "R default" if value is empty.
func quorumLabel(letter, value string) string {
	if value == "" {
		return letter + " default"
	}
	return letter + "=" + truncate(value, 12)
}

// faultFreeOp returns a configuration's results for one kind of operation. If the run had faults,
// the results cover only the time before the first fault. Missing values are NaN, as in findOp.
func faultFreeOp(c *result.Cell, kind string) result.Op {
	if len(c.BeforeFaults) > 0 {
		return findOp(c.BeforeFaults, kind)
	}
	return findOp(c.Ops, kind)
}

// findOp returns the entry of ops for the given kind. Its latencies are NaN if no such operation
// succeeded, and its rate is NaN too if no such operation occurred.
func findOp(ops []result.Op, kind string) result.Op {
	nan := math.NaN()
	o := result.Op{Rate: nan}
	if i := slices.IndexFunc(ops, func(o result.Op) bool { return o.Kind == kind && o.Count+o.Failed() > 0 }); i >= 0 {
		o = ops[i]
	}
	if o.Latency.P50 == 0 { // No operation succeeded.
		o.Latency = result.Latency{Mean: nan, P50: nan, P90: nan, P99: nan, P999: nan}
	}
	return o
}

// kindAll is the kind of the result.Op that sums up all other kinds.
const kindAll = "all"

// operationKinds returns the kinds of operation that occur in cells, in order of appearance. It
// includes kindAll only if there is no other kind.
func operationKinds(cells []result.Cell) (found []string) {
	for i := range cells {
		for _, o := range cells[i].Ops {
			if o.Kind != kindAll && o.Count > 0 {
				found = appendUnique(found, o.Kind)
			}
		}
	}
	if len(found) == 0 {
		return []string{kindAll}
	}
	return found
}

// workloadKinds is like operationKinds, but also has the kinds of the workload that a short load missed.
func workloadKinds(run *result.Run) (kinds []string) {
	for k := range workload.NumKinds {
		if run.Load.Mix[k.String()] > 0 {
			kinds = append(kinds, k.String())
		}
	}

	if len(kinds) == 0 {
		return operationKinds(run.Cells)
	}
	return kinds
}

// countSucceeded returns the number of operations from which the latencies of o come.
func countSucceeded(o result.Op) int64 { return o.Count + o.Errors["unsent"] - o.Failed() }

// formatP99 and formatP999 return a dash if so few operations succeeded that the percentile is merely
// the slowest of them. Each round has its own percentile, so the average round must have enough operations.
func formatP99(o result.Op, rounds int) string  { return formatTail(o, o.Latency.P99, 100*rounds) }
func formatP999(o result.Op, rounds int) string { return formatTail(o, o.Latency.P999, 1000*rounds) }

func formatTail(o result.Op, micros float64, minimum int) string {
	if countSucceeded(o) < int64(minimum) {
		return dash
	}
	return formatMicros(micros)
}

// cpuPerOp returns the total CPU time of the given processes per operation of c, in microseconds.
// It returns NaN if the CPU time of any process is unknown.
func cpuPerOp(c *result.Cell, processes ...result.Usage) float64 {
	sum := 0.0
	for _, u := range processes {
		if u.CPUSeconds <= 0 {
			// The time is unknown, for example after a restart, so the sum would be too low.
			return math.NaN()
		}
		sum += u.CPUSeconds
	}
	return sum * 1e6 / float64(findOp(c.Ops, kindAll).Count) // 0/0 is NaN.
}

// nodesWithoutCPU returns the names of the nodes whose CPU time is unknown in at least one
// configuration.
func nodesWithoutCPU(cells []result.Cell) (nodes []string) {
	for _, c := range cells {
		for _, u := range c.Nodes {
			if u.CPUSeconds == 0 {
				nodes = appendUnique(nodes, truncate(u.Name, 24))
			}
		}
	}
	return nodes
}

// joinNames joins names as in "a, b and c". It shortens a long list to the first six names and the
// number of the others.
func joinNames(names []string) string {
	const maxNames = 6
	if omitted := len(names) - maxNames; omitted > 0 {
		names = append(slices.Clone(names[:maxNames]), fmt.Sprintf("%d more", omitted))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
