package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/monitor/health"

	"github.com/fatih/color"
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
			fmt.Fprintf(&b, "and %d more; use --json to see all\n", len(s.Verdict.Findings)-i)
			break
		}
		paint := p.warn
		if f.State == string(health.Trouble) {
			paint = p.bad
		}
		fmt.Fprintf(&b, "%s: %s\n", paint.Sprint(healthName(health.State(f.State))), printable(f.What+"; "+f.Do))
	}
	return b.String()
}

func (s clusterStatus) render(p palette) string {
	var b strings.Builder
	b.WriteString(s.findings(p))
	b.WriteString(s.unpatched(p))
	b.WriteString(s.peers(p))
	b.WriteString(s.auth(p))
	up := 0
	for _, m := range s.Members {
		if s.memberState(m) == stateUp {
			up++
		}
	}
	settled, paint := "stable", p.good
	if !s.Settled {
		settled, paint = "membership change in progress", p.warn
	}
	fmt.Fprintf(&b, "ring version %d, %s; %d of %s up\n\n", s.RingVersion, paint.Sprint(settled), up, plural(len(s.Members), "member"))
	b.WriteString(renderMembers(s, p))
	renderVersions(&b, s.Versions, p)
	b.WriteString(renderTLS(s.Members, p))
	renderRepair(&b, s.withoutReplaced(), printable(s.Node), p)
	if s.MemoryLimit > 0 {
		fmt.Fprintf(&b, "memory limit of %s: %s\n", printable(s.Node), memlimit.Format(s.MemoryLimit))
	}
	if s.Fenced != "" && s.Verdict == nil {
		fmt.Fprintf(&b, "\n%s\n", p.bad.Sprintf("%s is read-only: %s", printable(s.Node), printable(s.Fenced)))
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
		text := fmt.Sprintf("%s holds %s for %s", node, plural(h.Count, "hint"), printable(h.Owner))
		if h.Error != "" {
			text += "; the last handoff failed: " + printable(h.Error)
		}
		say("%s", p.warn.Sprint(text))
	}
	for _, d := range r.Dirty {
		say("%s", p.warn.Sprintf("%s needs repair in %s, which anti-entropy will check first", printable(d.Owner), partitions(len(d.Partitions))))
	}
	if n := len(r.Unsure); n > 0 {
		say("%s", p.bad.Sprintf("%s is recovering %s, for which it does not serve reads yet", node, partitions(n)))
	}
	if r.Rebuilding > 0 {
		say("%s is building the Merkle trees of %s for anti-entropy", node, partitions(r.Rebuilding))
	}
	for _, v := range r.Verified {
		progress := fmt.Sprintf("all %d partitions verified within the last %.0f s", v.Partitions, max(1, v.OldestSeconds))
		if v.Never > 0 {
			progress = fmt.Sprintf("%d of %d partitions verified since a node went down or came back", v.Partitions-v.Never, v.Partitions)
		}
		say("anti-entropy between %s and %s: %s", node, printable(v.Peer), progress)
	}
}

func partitions(n int) string { return plural(n, "partition") }

// plural returns a count with its noun, such as "1 hint" or "2 hints".
func plural[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// healthName returns the word that people see for a health state. JSON output keeps the released values.
func healthName(state health.State) string {
	switch state {
	case health.Well:
		return "healthy"
	case health.Mending:
		return "repairing"
	case health.Trouble:
		return "degraded"
	}
	return printable(string(state))
}

// The states of a member.
const (
	stateUp           = "up"
	stateDown         = "down"         // gossip reports it as failed or stopped
	stateUnresponsive = "unresponsive" // gossip reports it as up, but requests to it fail
)

// memberState returns the state of a member. Gossip and the circuit breaker need a few seconds to notice a crash, whereas
// the health findings are based on requests that have just failed. The state uses all three, so that the member count,
// the table and the findings agree.
func (s clusterStatus) memberState(m client.Member) string {
	if !m.Alive {
		return stateDown
	}
	if s.Verdict != nil {
		for _, f := range s.Verdict.Findings {
			switch {
			case f.Member != m.Name:
			case f.Kind == health.Away:
				return stateDown
			case f.Kind == health.Silent:
				return stateUnresponsive
			}
		}
	}
	if m.Calls == "open" {
		return stateUnresponsive
	}
	return stateUp
}

func memberRow(m client.Member, state string, p palette) []cell {
	row := cells(m.Name, short(m.UUID), m.Status, state, dash(m.Storage), dash(m.Zone), strconv.Itoa(m.Partitions),
		fmt.Sprintf("%.1f%%", 100*m.Share), dash(m.HTTP))
	if m.Storage == "down" {
		row[4] = cell{"read-only", p.bad}
	}
	row[3].paint = map[string]*color.Color{stateUp: p.good, stateUnresponsive: p.warn, stateDown: p.bad}[state]
	if state != stateUp {
		row[4] = cell{text: "-"} // its last report about its storage may be out of date
	}
	if m.Status == "removed" {
		row[2].text = "force-removed"
	}
	if m.ReplacedBy != "" {
		row[0].text, row[2].text = printable(displayName(m)), "being replaced"
	}
	if m.Status != "member" {
		row[2].paint = p.warn
	}
	return row
}

// displayName returns a member's name. A member whose replacement has taken over its name has only a UUID in the ring.
func displayName(m client.Member) string {
	if m.ReplacedBy != "" && m.Name == m.UUID {
		return m.ReplacedBy + " (old)"
	}
	return m.Name
}

// withoutReplaced returns the node's repairs without those for members that are being replaced, which will never take place.
func (s clusterStatus) withoutReplaced() client.Repair {
	replaced := func(name string) bool {
		return slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.Name == name && m.ReplacedBy != "" })
	}
	r := s.Repair
	r.Dirty = slices.DeleteFunc(slices.Clone(r.Dirty), func(d client.Dirty) bool { return replaced(d.Owner) })
	r.Verified = slices.DeleteFunc(slices.Clone(r.Verified), func(v client.Verified) bool { return replaced(v.Peer) })
	r.Hints = slices.Clone(r.Hints)
	for i, h := range r.Hints {
		if j := slices.IndexFunc(s.Members, func(m client.Member) bool { return m.Name == h.Owner }); j >= 0 {
			r.Hints[i].Owner = displayName(s.Members[j])
		}
	}
	return r
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
