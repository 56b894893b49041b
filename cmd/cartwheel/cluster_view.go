package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/memory"
	"cartwheel/internal/verdict"
)

// clusterStatus is a cluster as it is printed.
type clusterStatus struct{ *client.Cluster }

// maxFindings bounds what is said of a large cluster; --json has all.
const maxFindings = 10

// findings is the verdict: that all is well, or a line for each thing that is not.
func (s clusterStatus) findings(p palette) string {
	if s.Verdict == nil {
		return ""
	}
	if len(s.Verdict.Findings) == 0 {
		return p.good.Sprint(printable(s.Verdict.Text)) + "\n"
	}
	var b strings.Builder
	for i, f := range s.Verdict.Findings {
		if i == maxFindings {
			fmt.Fprintf(&b, "and %d more, see --json\n", len(s.Verdict.Findings)-i)
			break
		}
		paint := p.warn
		if f.State == string(verdict.Trouble) {
			paint = p.bad
		}
		fmt.Fprintf(&b, "%s: %s\n", paint.Sprint(printable(f.State)), printable(f.What+"; "+f.Do))
	}
	return b.String()
}

func (s clusterStatus) render(p palette) string {
	var b strings.Builder
	b.WriteString(s.findings(p))
	b.WriteString(s.peers(p))
	b.WriteString(s.auth(p))
	alive := 0
	for _, m := range s.Members {
		if m.Alive {
			alive++
		}
	}
	settled, paint := "settled", p.good
	if !s.Settled {
		settled, paint = "not settled: a change of the ring is under way", p.warn
	}
	fmt.Fprintf(&b, "ring version %d, %s; %d of %d members alive\n\n", s.RingVersion, paint.Sprint(settled), alive, len(s.Members))
	b.WriteString(renderMembers(s.Members, p))
	renderVersions(&b, s.Versions, p)
	b.WriteString(renderTLS(s.Members, p))
	renderRepair(&b, s.Repair, printable(s.Node), p)
	if s.MemoryLimit > 0 {
		fmt.Fprintf(&b, "%s may take %s of memory\n", printable(s.Node), memory.Format(s.MemoryLimit))
	}
	if s.Fenced != "" && s.Verdict == nil {
		fmt.Fprintf(&b, "\n%s\n", p.bad.Sprintf("%s takes no writes: %s", printable(s.Node), printable(s.Fenced)))
	}
	return b.String()
}

// renderRepair says what is not where it belongs, as the node knows it, and how fresh that knowledge is.
func renderRepair(b *strings.Builder, r client.Repair, node string, p palette) {
	// The ring has members by uuid; people look for names.
	slices.SortFunc(r.Hints, func(a, b client.Hints) int { return strings.Compare(a.Owner, b.Owner) })
	slices.SortFunc(r.Dirty, func(a, b client.Dirty) int { return strings.Compare(a.Owner, b.Owner) })
	slices.SortFunc(r.Verified, func(a, b client.Verified) int { return strings.Compare(a.Peer, b.Peer) })
	lines := 0
	say := func(format string, args ...any) {
		if lines == 0 {
			b.WriteByte('\n')
		}
		lines++
		fmt.Fprintf(b, format+"\n", args...)
	}
	for _, h := range r.Hints {
		text := fmt.Sprintf("%s keeps %d hints for %s", node, h.Count, printable(h.Owner))
		if h.Error != "" {
			text += "; not delivered: " + printable(h.Error)
		}
		say("%s", p.warn.Sprint(text))
	}
	for _, d := range r.Dirty {
		say("%s", p.warn.Sprintf("%s lacks writes in %s, to be compared with it first", printable(d.Owner), partitions(len(d.Partitions))))
	}
	if n := len(r.Unsure); n > 0 {
		say("%s", p.bad.Sprintf("%s may lack acknowledged writes in %s and does not vote on reads of them", node, partitions(n)))
	}
	if r.Rebuilding > 0 {
		say("%s is scanning %s before they can be compared", node, partitions(r.Rebuilding))
	}
	for _, v := range r.Verified {
		age := fmt.Sprintf("all within the last %.0f s", v.OldestSeconds)
		if v.Never > 0 {
			age = fmt.Sprintf("%d not yet since a node last came or went, and may lack writes", v.Never)
		}
		say("%s and %s compare %d partitions: %s", node, printable(v.Peer), v.Partitions, age)
	}
}

func partitions(n int) string {
	if n == 1 {
		return "1 partition"
	}
	return fmt.Sprintf("%d partitions", n)
}

func memberRow(m client.Member, p palette) []cell {
	row := cells(m.Name, short(m.UUID), m.Status, "yes", dash(m.Storage), dash(m.Zone), strconv.Itoa(m.Partitions),
		fmt.Sprintf("%.1f%%", 100*m.Share), dash(m.HTTP))
	row[3].paint = p.good
	if !m.Alive {
		row[3] = cell{"no", p.bad}
		row[4].text = "-" // the last it said of its store may no longer be true
	} else if m.Calls == "open" {
		row[3] = cell{"silent", p.warn}
	} else if m.Storage == "down" {
		row[4].paint = p.bad
	}
	if m.Status != "member" {
		row[2].paint = p.warn
	}
	return row
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
