package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"cartwheel/internal/tools/bench/result"
)

// fact is one entry of the page's section "How it was measured".
type fact struct{ Name, Value string }

// setupFacts describes the software, the machine, the cluster and the load of a run, which readers
// need in order to judge the results.
func setupFacts(run *result.Run) []fact {
	l, c, software := run.Load, run.Cluster, run.Software
	clients := fmt.Sprintf("closed loop: %s, each with one request at a time", pluralize(l.Clients, "client"))
	if l.Rate > 0 {
		clients = fmt.Sprintf("open loop: %s operations/s in total, over %s; latency counts from the scheduled start of each request",
			formatRate(l.Rate), pluralize(l.Clients, "connection"))
	}
	if l.RingAware {
		clients += "; ring-aware, so requests go to an owner of their key"
	}
	list := []fact{
		{"Date", run.Began.UTC().Format("2006-01-02 15:04 UTC") + ", " + formatSeconds(run.Seconds) + " in total"},
		{"Software", fmt.Sprintf("cartwheel %s %s %s/%s", software.Version, software.Go, software.OS, software.Arch)},
		{"Load generator on", describeMachine(run.Machine)},
		{"Cluster", fmt.Sprintf("%s, default %s, %s, requests to %s",
			pluralize(c.Members, "member"), result.NameOfN(c.N, c.PerZone), pluralize(c.Partitions, "partition"), pluralize(len(c.Nodes), "node"))},
		{"Durability", describeDurability(c.Durability)},
		{"Workload", l.Workload + ": " + formatPairs(l.Mix, func(share float64) string { return " " + formatPercent(share) })},
		{"Keys", formatCount(l.Keys) + ", " + l.Distribution},
		{"Value size", describeValues(l)},
		{"Clients", clients},
		{"Each configuration", fmt.Sprintf("%s after %s of warm-up, seed %d", formatSeconds(l.For), formatSeconds(l.WarmUp), l.Seed)},
		{"Bucket", l.Bucket + ": " + formatPairs(l.Properties, func(v any) string { return fmt.Sprintf("=%v", v) })},
	}
	list = append(list, loadFacts(run.Cells)...)
	if len(c.Links) > 0 {
		text := describeDelays(c.Links)
		if c.Latency != "" {
			text += ", preset " + c.Latency
		}
		list = append(list, fact{"Simulated round-trip times", text})
	}
	for i := range list {
		list[i].Value = escapeUnprintable(list[i].Value)
	}
	return list
}

// formatPairs returns a comma-separated list of the keys of m in sorted order, each followed by its
// formatted value.
func formatPairs[V any](m map[string]V, format func(V) string) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(m)) {
		texts = append(texts, name+format(m[name]))
	}
	return strings.Join(texts, ", ")
}

func describeMachine(m result.Machine) string {
	text := cmp.Or(m.CPU, "an unknown CPU") + ", " + pluralize(m.Cores, "core")
	if m.Procs > 0 && m.Procs != m.Cores {
		text += fmt.Sprintf(", %d of them used", m.Procs)
	}
	if m.MemoryBytes > 0 {
		text += ", " + formatBytes(m.MemoryBytes) + " of memory"
	}
	return text
}

// pluralize returns a count with its noun, such as "1 node" or "1,024 bytes".
func pluralize[T int | int64](n T, noun string) string { return english.Plural(int(n), noun, "") }

// describeDurability explains a value of result.Cluster.Durability.
func describeDurability(s string) string {
	switch s {
	case "fsync":
		return "fsync: acknowledged writes are on disk"
	case "os":
		return "os: acknowledged writes may be in the memory of the operating system only"
	case "":
		return "not known"
	}
	return s + ": the nodes differ"
}

// cellName returns the printable name of a configuration.
func cellName(c *result.Cell) string {
	if c.Name == "" {
		return matrixName(c.Levels) + " " + quorumLabel("R", c.Levels.R) + " " + quorumLabel("W", c.Levels.W)
	}
	return truncate(c.Name, 80)
}

// errorText lists the errors of one kind of operation with their counts, or returns "0" if there
// were none.
func errorText(o result.Op) string {
	if o.Failed() == 0 {
		return "0"
	}
	return errorKinds(o.Errors)
}

// errorKinds lists the four most frequent kinds of error with their counts.
func errorKinds(errs map[string]int64) string {
	parts := result.DescribeErrors(errs)
	const maxListed = 4
	if len(parts) > maxListed {
		parts = append(parts[:maxListed], "…")
	}
	return truncate(strings.Join(parts, ", "), 120)
}

// nodeTable returns a table with the address, version and settings of each node that received
// requests.
func nodeTable(c result.Cluster) table {
	t := table{Caption: "Nodes that received requests", LeftColumns: 6,
		Header: []string{"node", "address", "version", "durability", "cores", "zone"}}
	for _, n := range c.Nodes {
		cores := dash
		if n.Cores > 0 {
			cores = fmt.Sprint(n.Cores)
		}
		t.Rows = append(t.Rows, []string{escapeUnprintable(n.Name), escapeUnprintable(n.URL), escapeUnprintable(cmp.Or(n.Version, dash)),
			escapeUnprintable(cmp.Or(n.Durability, dash)), cores, escapeUnprintable(n.Zone)})
	}
	return t
}
