package main

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cluster/plan"

	"github.com/spf13/cobra"
)

func newMembersCmd(remote *remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the members of the cluster",
		Args:  arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.with(func(c *client.Client) error {
				s, err := c.Cluster(cmd.Context())
				if err != nil {
					return err
				}
				var raw struct{ Members json.RawMessage }
				if err := json.Unmarshal(s.Raw, &raw); err != nil {
					return fmt.Errorf("parse the response from /cluster: %w", err)
				}
				return told(cmd, asJSON, raw.Members, renderMembers(clusterStatus{s}, newPalette(cmd.OutOrStdout())))
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

func renderMembers(s clusterStatus, p palette) string {
	members := s.Members
	slices.SortFunc(members, func(a, b client.Member) int { return strings.Compare(displayName(a), displayName(b)) })
	rows := [][]cell{headCells(p, "NAME", "UUID", "MEMBERSHIP", "STATE", "STORAGE", "ZONE", "PARTITIONS", "SHARE", "HTTP")}
	for _, m := range members {
		rows = append(rows, memberRow(m, s.memberState(m), p))
	}
	var b strings.Builder
	appendTable(&b, rows)
	return b.String()
}

func headCells(p palette, texts ...string) []cell {
	head := cells(texts...)
	for i := range head {
		head[i].paint = p.head
	}
	return head
}

func newChangeCmd(remote *remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of a membership change, and nodes that are waiting to join",
		Args:  arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.with(func(c *client.Client) error {
				s, err := c.Change(cmd.Context())
				if err != nil {
					return changeFailure(cmd, err)
				}
				return told(cmd, asJSON, s.Raw, renderChange(s))
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}

// stages say what happens in each stage of a change.
var stages = map[string]string{
	"beginning": "beginning: the change is being announced to all members",
	"copying":   "copying: the new owners are receiving their partitions",
	"switching": "switching: reads are moving to the new owners",
	"handover":  "handover: leaving members are handing off their remaining data",
}

func renderChange(s *client.Change) string {
	var b strings.Builder
	if !s.Open {
		b.WriteString("no membership change is in progress\n")
	} else {
		b.WriteString(printable(stageText(s.Stage)) + "\n")
	}
	joining, leaving := slices.Clone(s.Joining), slices.Clone(s.Leaving)
	for _, r := range s.Replacing {
		joining = slices.DeleteFunc(joining, func(name string) bool { return name == r.Node })
		leaving = slices.DeleteFunc(leaving, func(name string) bool { return name == r.Replaces || name == r.ReplacesUUID })
		fmt.Fprintf(&b, "%s is replacing %s\n", printable(r.Node), printable(oldName(r.Node, r.Replaces)))
	}
	for _, who := range []struct {
		verb  string
		names []string
	}{{"joining", joining}, {"leaving", leaving}} {
		if len(who.names) > 0 {
			fmt.Fprintf(&b, "%s: %s\n", who.verb, printable(strings.Join(who.names, ", ")))
		}
	}
	if s.Left != nil {
		fmt.Fprintf(&b, "%d of %d partition replicas remain to be transferred or verified", *s.Left, s.Copies)
		if s.Seconds != nil && s.Rate != nil {
			fmt.Fprintf(&b, ", about %s at %s", took(*s.Seconds), rateText(*s.Rate))
		}
		b.WriteByte('\n')
	}
	if s.Limit > 0 {
		b.WriteString(limitText(s.Limit))
	}
	if s.Paused {
		b.WriteString("rebalancing and repair are paused; run \"cartwheel cluster resume\" to continue\n")
	}
	if s.Waits != "" {
		fmt.Fprintf(&b, "waiting: %s\n", printable(s.Waits))
	}
	for _, w := range s.Waiting {
		b.WriteString(waiterText(w) + "\n")
	}
	return b.String()
}

// waiterText describes a node that is waiting to join, and what the operator must do for it.
func waiterText(w client.Waiter) string {
	text := w.Name + " is waiting to join"
	if w.Replaces != "" {
		text = w.Name + " is waiting to replace " + oldName(w.Name, w.Replaces)
	}
	switch w.Needs {
	case "nothing": // the node proceeds without an operator
	case "replace":
		text = fmt.Sprintf(`a new node named %[1]s is waiting; if the data directory of member %[1]s is lost, run "cartwheel cluster replace %[1]s"`, w.Name)
	default:
		text += `; see "cartwheel cluster plan"`
	}
	return printable(text)
}

func stageText(stage string) string {
	if text, ok := stages[stage]; ok {
		return text
	}
	return stage // of a newer node
}

// rateText takes a longer unit for slow copying: a large partition needs minutes.
func rateText(perSecond float64) string {
	if perSecond < 1 {
		return fmt.Sprintf("%.0f per hour", perSecond*3600)
	}
	return fmt.Sprintf("%.0f per second", perSecond)
}

func took(seconds float64) string {
	return (time.Duration(seconds+0.5) * time.Second).String()
}

// renderForecast shows what a change does. Members for which nothing changes are counted once there are many.
func renderForecast(f plan.Forecast, p palette) string {
	head := []string{"NAME", "ZONE", "WEIGHT", "PARTITIONS", "AFTER", "RECEIVES", "DROPS"}
	if worthSizes(f) {
		head = append(head, "RECEIVES MIB", "DROPS MIB", "PEAK MIB")
	}
	rows, still := [][]cell{headCells(p, head...)}, 0
	for _, m := range f.Members {
		if len(f.Members) > manyMembers && m.In+m.Out == 0 {
			still++
			continue
		}
		weight := strconv.Itoa(m.Weight)
		if m.Weight == 0 {
			weight = "-"
		}
		row := []string{m.Name, dash(m.Zone), weight, strconv.Itoa(m.Before), strconv.Itoa(m.After), strconv.Itoa(m.In), strconv.Itoa(m.Out)}
		if worthSizes(f) {
			for _, bytes := range []int64{m.BytesIn, m.BytesOut, m.Peak} {
				row = append(row, strconv.FormatInt(bytes>>20, 10))
			}
		}
		rows = append(rows, cells(row...))
	}
	var b strings.Builder
	if len(rows) > 1 {
		appendTable(&b, rows)
	}
	if still > 0 {
		fmt.Fprintf(&b, "no change for %s\n", plural(still, "member"))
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
			fmt.Fprintf(&b, "%s with replicas in %d %s\n", partitions(n), i+1, zones)
		}
	}
	for _, risk := range f.Refused {
		fmt.Fprintf(&b, "%s: %s (requires --force)\n", p.bad.Sprint("risk"), printable(risk))
	}
	for _, risk := range f.Risks {
		fmt.Fprintf(&b, "%s: %s\n", p.warn.Sprint("risk"), printable(risk))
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
