package clustercmd

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/cluster/plan"
)

// renderForecast shows what a change does. Members for which nothing changes are counted once there are many.
func renderForecast(f plan.Forecast, p output.Palette) string {
	head := []string{"NAME", "ZONE", "WEIGHT", "PARTITIONS", "AFTER", "RECEIVES", "DROPS"}
	if worthSizes(f) {
		head = append(head, "RECEIVES MIB", "DROPS MIB", "PEAK MIB")
	}
	rows, still := [][]output.Cell{output.HeaderCells(p, head...)}, 0
	for _, m := range f.Members {
		if len(f.Members) > manyMembers && m.In+m.Out == 0 {
			still++
			continue
		}
		weight := strconv.Itoa(m.Weight)
		if m.Weight == 0 {
			weight = "-"
		}
		row := []string{m.Name, output.OrDash(m.Zone), weight, strconv.Itoa(m.Before), strconv.Itoa(m.After), strconv.Itoa(m.In), strconv.Itoa(m.Out)}
		if worthSizes(f) {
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
	if still > 0 {
		fmt.Fprintf(&b, "no change for %s\n", output.Plural(still, "member"))
	}
	if len(f.Members) > 0 {
		b.WriteString("\n" + balance(f) + movement(f))
	} else {
		b.WriteString("the membership change in progress will continue without these members\n")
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
	for _, risk := range f.Refused {
		fmt.Fprintf(&b, "%s: %s (requires --force)\n", p.Bad.Sprint("risk"), output.Printable(risk))
	}
	for _, risk := range f.Risks {
		fmt.Fprintf(&b, "%s: %s\n", p.Warn.Sprint("risk"), output.Printable(risk))
	}
	return b.String()
}

// manyMembers is how many members a plan shows one by one, whatever they do.
const manyMembers = 30

// balance says how far the members are from the shares that their weights give them.
func balance(f plan.Forecast) string {
	least, most := 0.0, 0.0
	for _, m := range f.Members {
		if m.Weight > 0 && m.Fair > 0 {
			off := 100 * (float64(m.After)/m.Fair - 1)
			least, most = min(least, off), max(most, off)
		}
	}
	if max(-least, most) < 0.05 { // would be printed as 0.0%
		return "balance: each member has the ideal share for its weight\n"
	}
	return fmt.Sprintf("balance: each member is at most %.1f%% below or %.1f%% above the ideal share for its weight\n", math.Abs(least), most)
}

func movement(f plan.Forecast) string {
	if f.Copies == 0 {
		return "no data needs to be transferred\n"
	}
	all := 0
	for _, m := range f.Members {
		all += m.After
	}
	text := fmt.Sprintf("transfer: %d of %d partition replicas (%.1f%%, minimum possible: %d)", f.Copies, all, 100*float64(f.Copies)/float64(all), f.Least)
	if worthSizes(f) {
		text += fmt.Sprintf(", %d MiB", f.Bytes>>20)
	}
	if f.Seconds > 0 {
		text += ", at least " + took(max(1, f.Seconds)) + " at the current rate"
	}
	return text + "\n"
}

// worthSizes reports whether a plan moves enough to say it in MiB. With less, each size would be 0.
func worthSizes(f plan.Forecast) bool { return f.Bytes >= 1<<20 }
