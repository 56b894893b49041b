package clustercmd

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/cluster/plan"
)

// renderPlan formats the plan of a membership change: a table of members, the balance, the data to
// transfer, and the risks.
func renderPlan(f plan.Plan, p output.Palette) string {
	head := []string{"NAME", "ZONE", "WEIGHT", "PARTITIONS", "AFTER", "RECEIVES", "DROPS"}
	if hasVisibleSizes(f) {
		head = append(head, "RECEIVES MIB", "DROPS MIB", "PEAK MIB")
	}
	rows, unchanged := [][]output.Cell{output.HeaderCells(p, head...)}, 0
	for _, m := range f.Members {
		if len(f.Members) > maxListedMembers && m.In+m.Out == 0 && m.BytesIn+m.BytesOut == 0 {
			unchanged++
			continue
		}
		weight := strconv.Itoa(m.Weight)
		if m.Weight == 0 {
			weight = "-"
		}
		row := []string{m.Name, output.OrDash(m.Zone), weight, strconv.Itoa(m.Before), strconv.Itoa(m.After), strconv.Itoa(m.In), strconv.Itoa(m.Out)}
		if hasVisibleSizes(f) {
			for _, bytes := range []int64{m.BytesIn, m.BytesOut, m.Peak} {
				row = append(row, strconv.FormatInt(bytes>>20, 10))
			}
		}
		rows = append(rows, output.Cells(row...))
	}
	var b strings.Builder
	if len(rows) > 1 {
		output.AppendTable(&b, rows)
	}
	if unchanged > 0 {
		fmt.Fprintf(&b, "no change for %s\n", output.Plural(unchanged, "member"))
	}
	if len(f.Members) > 0 {
		b.WriteString("\n" + formatBalance(f) + formatTransfer(f))
	} else {
		b.WriteString("the membership change in progress will continue without the force-removed members\n")
	}
	if f.Replication.N > 0 {
		fmt.Fprintf(&b, "replicas: the cluster will have %v\n", f.Replication)
	}
	for i, n := range f.Zones {
		if len(f.Zones) > 1 && n > 0 {
			zones := "zones"
			if i == 0 {
				zones = "zone"
			}
			fmt.Fprintf(&b, "%s with replicas in %d %s\n", output.Partitions(n), i+1, zones)
		}
	}
	for _, risk := range f.Blockers {
		fmt.Fprintf(&b, "%s: %s (requires --force)\n", p.Bad.Sprint("risk"), output.Printable(risk))
	}
	for _, risk := range f.Risks {
		fmt.Fprintf(&b, "%s: %s\n", p.Warn.Sprint("risk"), output.Printable(risk))
	}
	return b.String()
}

// maxListedMembers is the largest cluster for which a plan lists every member. For larger clusters,
// it only counts the members that neither receive nor drop data.
const maxListedMembers = 30

// formatBalance describes how far the members deviate from the ideal shares for their weights after
// the change.
func formatBalance(f plan.Plan) string {
	least, most := 0.0, 0.0
	for _, m := range f.Members {
		if m.Weight > 0 && m.FairShare > 0 {
			off := 100 * (float64(m.After)/m.FairShare - 1)
			least, most = min(least, off), max(most, off)
		}
	}
	if max(-least, most) < 0.05 { // would be printed as 0.0%
		return "balance: each member has the ideal share for its weight\n"
	}
	return fmt.Sprintf("balance: each member is at most %.1f%% below or %.1f%% above the ideal share for its weight\n", math.Abs(least), most)
}

// formatTransfer describes how much data the change transfers, and how long that takes at least.
func formatTransfer(f plan.Plan) string {
	if f.Transfers == 0 && f.Bytes == 0 {
		return "no data needs to be transferred\n"
	}
	all := 0
	for _, m := range f.Members {
		all += m.After
	}
	text := fmt.Sprintf("transfer: %d of %d partition replicas (%.1f%%, minimum possible: %d)",
		f.Transfers, all, 100*float64(f.Transfers)/float64(all), f.MinTransfers)
	if hasVisibleSizes(f) {
		text += ", " + humanize.Bytes(f.Bytes)
	}
	if f.Seconds > 0 {
		text += ", about " + formatSeconds(max(1, f.Seconds))
	}
	return text + "\n"
}

// hasVisibleSizes reports whether a plan transfers at least 1 MiB. Below that, every size would be
// printed as 0.
func hasVisibleSizes(f plan.Plan) bool { return f.Bytes >= 1<<20 }
