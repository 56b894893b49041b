package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/result"
)

// fact is one line of the page's head: what has to be known to judge the figures.
type fact struct{ Name, Value string }

func facts(run *result.Run) []fact {
	l, c, software := run.Load, run.Cluster, run.Software
	size := plural(l.ValueMax, "byte")
	if l.ValueMin != l.ValueMax {
		size = thousands(l.ValueMin) + " to " + size
	}
	clients := fmt.Sprintf("closed loop: %s, each with one request at a time", plural(l.Clients, "client"))
	if l.Rate > 0 {
		clients = fmt.Sprintf("open loop: %s operations/s in total, over %s; latency counts from the scheduled start of each request",
			perSecond(l.Rate), plural(l.Clients, "connection"))
	}
	list := []fact{
		{"Date", run.Began.UTC().Format("2006-01-02 15:04 UTC") + ", " + inSeconds(run.Seconds) + " in total"},
		{"Software", fmt.Sprintf("cartwheel %s %s %s/%s", software.Version, software.Go, software.OS, software.Arch)},
		{"Load generator on", machine(run.Machine)},
		{"Cluster", fmt.Sprintf("%s, default N=%d, %s, requests to %s",
			plural(c.Members, "member"), c.N, plural(c.Partitions, "partition"), plural(len(c.Nodes), "node"))},
		{"Durability", durability(c.Durability)},
		{"Workload", l.Workload + ": " + pairs(l.Mix, func(share float64) string { return " " + percent(share) })},
		{"Keys", thousands(l.Keys) + ", " + l.Distribution},
		{"Value size", size},
		{"Clients", clients},
		{"Each configuration", fmt.Sprintf("%s after %s of warm-up, seed %d", inSeconds(l.For), inSeconds(l.WarmUp), l.Seed)},
		{"Bucket", l.Bucket + ": " + pairs(l.Properties, func(v any) string { return fmt.Sprintf("=%v", v) })},
	}
	if len(c.Links) > 0 {
		text := delays(c.Links)
		if c.Latency != "" {
			text += ", preset " + c.Latency
		}
		list = append(list, fact{"Simulated round-trip times", text})
	}
	for i := range list {
		list[i].Value = printable(list[i].Value)
	}
	return list
}

// pairs lists names with their values.
func pairs[V any](of map[string]V, format func(V) string) string {
	var texts []string
	for _, name := range slices.Sorted(maps.Keys(of)) {
		texts = append(texts, name+format(of[name]))
	}
	return strings.Join(texts, ", ")
}

func machine(m result.Machine) string {
	text := cmp.Or(m.CPU, "an unknown CPU") + ", " + plural(m.Cores, "core")
	if m.Procs > 0 && m.Procs != m.Cores {
		text += fmt.Sprintf(", %d of them used", m.Procs)
	}
	if m.MemoryBytes > 0 {
		text += ", " + inBytes(m.MemoryBytes) + " of memory"
	}
	return text
}

func plural[T int | int64](n T, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return thousands(n) + " " + noun + "s"
}

func durability(s string) string {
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
		return common(c.Levels) + " " + levelName("R", c.Levels.R) + " " + levelName("W", c.Levels.W)
	}
	return clip(c.Name, 80)
}

// errorText prints the failures of one kind of operation: their number, and of what sort they were.
func errorText(o result.Op) string {
	if o.Failed() == 0 {
		return "0"
	}
	return errorKinds(o.Errors)
}

// errorKinds prints the kinds of errors with their numbers, the most frequent first.
func errorKinds(errs map[string]int64) string {
	parts := result.Causes(errs)
	const named = 4
	if len(parts) > named {
		parts = append(parts[:named], "…")
	}
	return clip(strings.Join(parts, ", "), 120)
}

// nodeTable is what the nodes said of themselves.
func nodeTable(c result.Cluster) table {
	t := table{Caption: "Nodes that received requests", Left: 6,
		Head: []string{"node", "address", "version", "durability", "cores", "zone"}}
	for _, n := range c.Nodes {
		cores := dash
		if n.Cores > 0 {
			cores = fmt.Sprint(n.Cores)
		}
		t.Rows = append(t.Rows, []string{printable(n.Name), printable(n.URL), printable(cmp.Or(n.Version, dash)),
			printable(cmp.Or(n.Durability, dash)), cores, printable(n.Zone)})
	}
	return t
}
