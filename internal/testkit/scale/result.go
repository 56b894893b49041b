package scale

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Result is the cost of one measurement for the whole cluster.
type Result struct {
	Name    string
	Elapsed time.Duration // virtual time
	CPU     time.Duration // real CPU time of the process, including the simulated network
	Sent    map[Class]Traffic
	// Busiest is the traffic of the node that has sent the most bytes.
	Busiest Traffic
	// Connections is the mean number of connections for requests that a node has at the end, in both directions.
	Connections float64

	// The costs are printed per Unit, of which the measurement contains Units.
	Unit  string
	Units float64
	nodes int
}

// Total returns the traffic of all classes.
func (r Result) Total() (total Traffic) {
	for _, t := range r.Sent {
		total = total.plus(t)
	}
	return total
}

// String formats the result as a table with one row for each class that has at least 1% of the messages or bytes.
func (r Result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d nodes, %s: %v of virtual time, %.1f connections per node, %.2f ms of CPU time per %s\n",
		r.nodes, r.Name, r.Elapsed.Round(100*time.Microsecond), r.Connections, r.CPU.Seconds()*1000/r.Units, r.Unit)
	row := func(name string, t Traffic, units float64) {
		fmt.Fprintf(&b, "%22s %12.1f messages %12.0f bytes\n", name, float64(t.Messages)/units, float64(t.Bytes)/units)
	}
	total := r.Total()
	row("total", total, r.Units)
	for _, class := range slices.SortedFunc(maps.Keys(r.Sent), func(a, b Class) int { return cmp.Compare(r.Sent[b].Bytes, r.Sent[a].Bytes) }) {
		if t := r.Sent[class]; t.Bytes*100 >= total.Bytes || t.Messages*100 >= total.Messages {
			row(class.String(), t, r.Units)
		}
	}
	if r.Unit == nodeSecond {
		row("the busiest node", r.Busiest, r.Elapsed.Seconds())
	}
	return b.String()
}

const nodeSecond = "node and second"

// perNodeSecond makes the result print the mean cost for one node and one second.
func (r Result) perNodeSecond() Result {
	return r.per(nodeSecond, float64(r.nodes)*r.Elapsed.Seconds())
}

func (r Result) per(unit string, units float64) Result {
	r.Unit, r.Units = unit, units
	return r
}
