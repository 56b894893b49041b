package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// matrix is a full grid of cells: one for each of its R and W, with all else the same.
type matrix struct {
	name   string // "N=3", and what else its cells have in common
	rs, ws []string
	cells  []*result.Cell
}

// at returns the cell of an R and a W.
func (m *matrix) at(r, w string) *result.Cell {
	i := slices.IndexFunc(m.cells, func(c *result.Cell) bool { return c.Levels.R == r && c.Levels.W == w })
	return m.cells[i]
}

// matrices finds the matrices among the cells, in order of appearance, and the cells that are in none.
func matrices(cells []result.Cell) (full []*matrix, others []*result.Cell) {
	var all []*matrix
	for i := range cells {
		l := cells[i].Levels
		at := slices.IndexFunc(all, func(m *matrix) bool { return m.name == common(l) })
		if at < 0 {
			at, all = len(all), append(all, &matrix{name: common(l)})
		}
		m := all[at]
		m.cells, m.rs, m.ws = append(m.cells, &cells[i]), insert(m.rs, l.R), insert(m.ws, l.W)
	}
	for _, m := range all {
		if len(m.rs) < 2 || len(m.ws) < 2 || len(m.cells) != len(m.rs)*len(m.ws) {
			others = append(others, m.cells...)
			continue
		}
		byNumber := func(a, b string) int { return cmp.Compare(level(a), level(b)) }
		slices.SortStableFunc(m.rs, byNumber)
		slices.SortStableFunc(m.ws, byNumber)
		full = append(full, m)
	}
	return full, others
}

func insert(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// common names what the cells of a matrix have in common.
func common(l result.Levels) string {
	name := fmt.Sprintf("N=%d", l.N)
	for _, p := range [][2]string{{"PR", l.PR}, {"PW", l.PW}, {"DW", l.DW}} {
		if p[1] != "" {
			name += " " + p[0] + "=" + clip(p[1], 12)
		}
	}
	if !l.Sloppy {
		name += " strict"
	}
	return name
}

// level is the number of replicas that a level asks for; 0 if none was sent.
func level(s string) int {
	n, _ := strconv.Atoi(s)
	return n
}

// levelName names a row or a column.
func levelName(letter, value string) string {
	if value == "" {
		return letter + " default"
	}
	return letter + "=" + clip(value, 8)
}

// op returns a configuration's operations of one kind while no fault was in force. If there were none, the rate and the
// latencies are NaN.
func op(c *result.Cell, kind string) result.Op {
	if len(c.BeforeFaults) > 0 {
		return opAmong(c.BeforeFaults, kind)
	}
	return opAmong(c.Ops, kind)
}

func opAmong(ops []result.Op, kind string) result.Op {
	no := math.NaN()
	o := result.Op{Rate: no}
	if i := slices.IndexFunc(ops, func(o result.Op) bool { return o.Kind == kind && o.Count > 0 }); i >= 0 {
		o = ops[i]
	}
	if o.Latency.P50 == 0 { // no operation succeeded
		o.Latency = result.Latency{Mean: no, P50: no, P90: no, P99: no, P999: no}
	}
	return o
}

// all is the entry that sums the others up.
const all = "all"

// kinds returns the kinds of operations in the order of their appearance, without the sum, unless
// the sum is all there is.
func kinds(cells []result.Cell) (found []string) {
	for i := range cells {
		for _, o := range cells[i].Ops {
			if o.Kind != all && o.Count > 0 {
				found = insert(found, o.Kind)
			}
		}
	}
	if len(found) == 0 {
		return []string{all}
	}
	return found
}

// cpuPerOp is the processor time per operation in microseconds; not a number if it is not known.
func cpuPerOp(c *result.Cell, uses ...result.Use) float64 {
	sum := 0.0
	for _, u := range uses {
		if u.CPUSeconds <= 0 {
			return math.NaN() // not known, of a process that was restarted: the sum would be too low
		}
		sum += u.CPUSeconds
	}
	return sum * 1e6 / float64(opAmong(c.Ops, all).Count) // 0 of 0 is no number
}

// withoutCPU returns the nodes whose processor time is not known in some cell.
func withoutCPU(cells []result.Cell) (nodes []string) {
	for _, c := range cells {
		for _, u := range c.Nodes {
			if u.CPUSeconds == 0 {
				nodes = insert(nodes, clip(u.Name, 24))
			}
		}
	}
	return nodes
}

// listed joins names as in a sentence. Of a long list, it gives the first names and the number of the others.
func listed(names []string) string {
	const most = 6
	if left := len(names) - most; left > 0 {
		names = append(slices.Clone(names[:most]), fmt.Sprintf("%d more", left))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
