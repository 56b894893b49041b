package benchcmd

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/schollz/progressbar/v3"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/check"
)

// maxViolationsPerKind limits the violations of each kind in the text report. --json prints all of
// them.
const maxViolationsPerKind = 10

// renderCheck formats the report as text. path is the history file, and may be empty.
func renderCheck(p output.Palette, r *check.Report, path string) string {
	var b strings.Builder
	rows := [][]output.Cell{output.HeaderCells(p, "WORKLOAD", "OPERATIONS", "OK", "UNKNOWN", "FAILED", "WRITES", "ACKNOWLEDGED", "KEYS", "VIOLATIONS")}
	operations := 0
	for _, w := range r.Workloads {
		operations += w.Operations
		row := output.Cells(w.Name, strconv.Itoa(w.Operations), strconv.Itoa(w.OK), strconv.Itoa(w.Unknown), strconv.Itoa(w.Failed),
			strconv.Itoa(w.Writes), strconv.Itoa(w.Acknowledged), strconv.Itoa(w.Keys), strconv.Itoa(w.Violations))
		if w.Violations > 0 {
			row[len(row)-1].Colour = p.Bad
		}
		rows = append(rows, row)
	}
	output.AppendTable(&b, rows)
	for _, w := range r.Workloads {
		if w.Typed != nil {
			b.WriteString(w.Name + ": " + describeTyped(w.Typed) + "\n")
		}
		if l := w.Linearizable; l != nil {
			fmt.Fprintf(&b, "%s: %d of the failed operations were refusals by a condition; result: %s\n", w.Name, l.Refused, l.Result)
		}
		if f := w.Feed; f != nil {
			fmt.Fprintf(&b, "%s: the mirror equals the bucket in %d of %s (events: %d, requests: %d, new starts after a 410: %d)\n",
				w.Name, f.EqualKeys, output.Plural(w.Keys, "key"), f.Events, f.Requests, f.Gone)
		}
		if w.Quorums != nil {
			b.WriteString(describeQuorums(p, *r.Info.Quorums, w.Quorums))
		}
		if w.LastWriteWins && w.Acknowledged > 0 {
			b.WriteString(p.Warn.Sprintf("%s: last-write-wins lost %d of %d acknowledged adds (%.1f%%), which is not a violation",
				w.Name, w.Lost, w.Acknowledged, 100*float64(w.Lost)/float64(w.Acknowledged)) + "\n")
		}
	}

	comparesReplicas := r.Info.Quorums != nil && r.Info.Quorums.N > 1
	if comparesReplicas && len(r.Info.Endpoints) == 1 {
		b.WriteString(p.Warn.Sprint("quorums: one endpoint is a weak test of fresh reads, because a node usually sees its own writes; "+
			"list all nodes in --endpoint") + "\n")
	}

	appendViolations(&b, r)
	b.WriteString(checkSummary(p, r, operations))
	if path != "" {
		b.WriteString("; history in " + path)
	}
	b.WriteByte('\n')
	return b.String()
}

// describeQuorums says which reads of the workload quorums were judged, and which were not.
func describeQuorums(p output.Palette, quorums check.Quorums, counts *check.QuorumsReport) string {
	exempt := output.Plural(counts.Exempt, "read")
	if !quorums.Overlap() {
		return p.Warn.Sprintf("quorums: %v promises no fresh reads, because R+W<=N; %d of %s missed a write, which is not a violation",
			quorums, counts.ExemptStale, exempt) + "\n"
	}

	text := fmt.Sprintf("quorums: %v promises fresh reads; judged %s after a put and %d after a delete\n",
		quorums, output.Plural(counts.JudgedPuts, "read"), counts.JudgedDeletes)
	if counts.Exempt > 0 {
		text += p.Warn.Sprintf("quorums: a fallback node, a warning or a ring change exempted %s, of which %d missed a write",
			exempt, counts.ExemptStale) + "\n"
	}
	return text
}

// describeTyped summarizes the final state, the requests and the result of a workload on a data type.
func describeTyped(t *check.TypedReport) string {
	state := fmt.Sprintf("the sum is %d after %s", t.Total, output.Plural(t.Acknowledged, "acknowledged increment"))
	if t.DataType == "set" {
		state = fmt.Sprintf("%s after %s and %s", output.Plural(t.Total, "element"),
			output.Plural(t.Acknowledged-t.Removes, "acknowledged add"), output.Plural(t.Removes, "remove"))
	}
	if t.Readded > 0 {
		state += fmt.Sprintf(", including %d that a second attempt added again", t.Readded)
	}
	return fmt.Sprintf("%s (unknown: %d, retries: %d, requests retried after the load: %d); result: %s",
		state, t.Unknown, t.Retries, t.RetriedAfter, t.Result)
}

// appendViolations lists the violations, with a separate limit for each kind. One bad read can be
// repeated many times, and must not hide a lost write.
func appendViolations(b *strings.Builder, r *check.Report) {
	shown := map[string]int{}
	for _, v := range r.Violations {
		if shown[v.Kind]++; shown[v.Kind] <= maxViolationsPerKind {
			b.WriteString(output.Printable(v.String()) + "\n")
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(r.Kinds)) {
		if more := r.Kinds[kind] - maxViolationsPerKind; more > 0 {
			fmt.Fprintf(b, "and %s of kind %s; use --json to list them (add --judge FILE to read a saved history)\n",
				output.Plural(more, "more violation"), kind)
		}
	}
}

// checkSummary returns the last line of the report, which states whether the run was clean.
func checkSummary(p output.Palette, r *check.Report, operations int) string {
	what := fmt.Sprintf(" in %s by %s, %s, seed %d",
		output.Plural(operations, "operation"), output.Plural(r.Info.Clients, "client"), output.Plural(r.Faults, "fault"), r.Info.Seed)
	if r.Info.Zone != "" {
		what += "; only the zone " + output.Printable(r.Info.Zone) + " received the load, because quorums are local"
	}
	what += describeExemptStaleReads(p, r)
	if r.Clean {
		return p.Good.Sprint("clean: no violations") + what
	}
	var kinds []string
	for _, kind := range slices.Sorted(maps.Keys(r.Kinds)) {
		kinds = append(kinds, fmt.Sprintf("%d %s", r.Kinds[kind], kind))
	}
	return p.Bad.Sprintf("not clean: %s", strings.Join(kinds, ", ")) + what
}

// describeExemptStaleReads returns the clause of the last line that counts the stale reads which are
// not violations, or "" if there are none. Without it, "clean" would suggest that all reads were fresh.
func describeExemptStaleReads(p output.Palette, r *check.Report) string {
	stale := 0
	for _, w := range r.Workloads {
		if w.Quorums != nil {
			stale += w.Quorums.ExemptStale
		}
	}
	if stale == 0 {
		return ""
	}

	cause, remedy := "sloppy quorums", "read and write with consistency=quorum"
	if !r.Info.Quorums.Overlap() {
		cause = "R+W<=N"
		remedy += " instead of this R and W"
	}
	return "; " + p.Warn.Sprintf("%s allowed %s (for fresh reads, %s)", cause, output.Plural(stale, "stale read"), remedy)
}

// showCheckProgress displays the progress of a check on w until stop is called.
func showCheckProgress(w io.Writer, progress func() check.Progress) (stop func()) {
	return output.ShowProgress(w, formatCheckProgress, func() (func(check.Progress), func()) { return newCheckBar(w) }, progress)
}

// newCheckBar returns the functions that update and clear a progress bar. The bar covers the
// duration of the load, and then the final reads. Drawing errors are ignored.
func newCheckBar(w io.Writer) (show func(check.Progress), finish func()) {
	const whole = 1000
	bar := output.NewBar(w, whole,
		progressbar.OptionSetWidth(30),
		progressbar.OptionSetPredictTime(false),
		progressbar.OptionSetElapsedTime(false),
	)
	show = func(p check.Progress) {
		bar.Describe(output.Printable(formatCheckProgress(p)))
		_ = bar.Set64(min(int64(whole*checkFractionDone(p)), whole-1)) // a full bar would clear itself
	}
	return show, func() { _ = bar.Clear() }
}

// checkFractionDone returns the completed fraction of the current phase, from 0 to 1.
func checkFractionDone(p check.Progress) float64 {
	if p.Keys > 0 {
		return float64(p.KeysDone) / float64(p.Keys)
	}
	if p.For <= 0 {
		return 0
	}
	return min(1, float64(p.Elapsed)/float64(p.For))
}

// formatCheckProgress describes the progress in one line.
func formatCheckProgress(p check.Progress) string {
	line := fmt.Sprintf("%s: %d ok, %d unknown, %d failed", p.Phase, p.OK, p.Unknown, p.Failed)
	if p.Keys > 0 {
		line += fmt.Sprintf(", %d of %d keys", p.KeysDone, p.Keys)
	} else if p.Elapsed > 0 {
		line += fmt.Sprintf(", %v of %v", p.Elapsed.Round(time.Second), p.For)
	}
	if p.Fault != "" {
		line += ", fault: " + p.Fault
	}
	return line
}
