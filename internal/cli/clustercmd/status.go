package clustercmd

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/output"
)

// newStatusCmd returns "cluster status", which shows the progress of a membership change and the
// nodes that are waiting to join.
func newStatusCmd(remote *connect.Remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the progress of a membership change, and nodes that are waiting to join",
		Args:  cmdutil.RangeArgs(0, 0),
		RunE: remote.Run(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			s, err := c.Change(cmd.Context())
			if err != nil {
				return ChangeError(cmd, err)
			}
			return cmdutil.PrintResult(cmd, asJSON, s.Raw, renderChange(s))
		}),
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

// stageDescriptions explains each stage of a membership change.
var stageDescriptions = map[string]string{
	"beginning": "beginning: the change is being announced to all members",
	"copying":   "copying: the new owners are receiving their partitions",
	"switching": "switching: reads are moving to the new owners",
	"handover":  "handover: leaving members are handing off their remaining data",
}

// renderChange formats the progress of the current membership change, and the nodes that are
// waiting to join.
func renderChange(s *client.Change) string {
	var b strings.Builder
	if !s.Open {
		b.WriteString("no membership change is in progress\n")
	} else {
		b.WriteString(output.Printable(cmp.Or(stageDescriptions[s.Stage], s.Stage)) + "\n") // a newer node may have other stages
	}
	if next, ok := nextReplication(s); ok {
		fmt.Fprintf(&b, "replicas: changing to %v\n", next)
	}
	joining, leaving := slices.Clone(s.Joining), slices.Clone(s.Leaving)
	for _, r := range s.Replacing {
		joining = slices.DeleteFunc(joining, func(name string) bool { return name == r.Node })
		leaving = slices.DeleteFunc(leaving, func(name string) bool { return name == r.Replaces || name == r.ReplacesUUID })
		fmt.Fprintf(&b, "%s is replacing %s\n", output.Printable(r.Node), output.Printable(oldName(r.Node, r.Replaces)))
	}
	for _, group := range []struct {
		verb  string
		names []string
	}{{"joining", joining}, {"leaving", leaving}} {
		if len(group.names) > 0 {
			fmt.Fprintf(&b, "%s: %s\n", group.verb, output.Printable(strings.Join(group.names, ", ")))
		}
	}
	if s.Left != nil {
		fmt.Fprintf(&b, "%d of %d partition replicas remain to be transferred or verified", *s.Left, s.Copies)
		if s.Seconds != nil {
			fmt.Fprintf(&b, ", about %s", formatSeconds(*s.Seconds))
		}
		if rateExplainsTime(s) {
			fmt.Fprintf(&b, " at %s", formatRate(*s.Rate))
		}
		b.WriteByte('\n')
	}
	b.WriteString(describeThrottleSettings(s))
	if s.Waits != "" {
		fmt.Fprintf(&b, "waiting: %s\n", output.Printable(s.Waits))
	}
	for _, w := range s.Waiting {
		b.WriteString(describeWaitingNode(w) + "\n")
	}
	return b.String()
}

// rateExplainsTime reports whether the remaining replicas take about the remaining time at the average
// rate. Otherwise that time comes from the keys, and the rate would contradict it.
func rateExplainsTime(s *client.Change) bool {
	if s.Seconds == nil || s.Rate == nil {
		return false
	}

	replicas := *s.Rate * *s.Seconds
	return math.Abs(replicas-float64(*s.Left)) <= replicas/4
}

// describeWaitingNode describes a node that is waiting to join, and what the operator must do for it.
func describeWaitingNode(w client.Waiter) string {
	text := w.Name + " is waiting to join"
	if w.Replaces != "" {
		text = w.Name + " is waiting to replace " + oldName(w.Name, w.Replaces)
	}
	switch w.Needs {
	case "nothing": // the node proceeds without an operator
	case "replace":
		text = fmt.Sprintf(`a new node named %[1]s is waiting; if the data directory of member %[1]s is lost, run "cartwheel cluster replace %[1]s"`,
			w.Name)
	default:
		text += `; see "cartwheel cluster plan"`
	}
	return output.Printable(text)
}

// formatRate formats a transfer rate. It uses hours for rates below one per second, because a large
// partition takes minutes.
func formatRate(perSecond float64) string {
	if perSecond < 1 {
		return fmt.Sprintf("%.0f per hour", perSecond*3600)
	}
	return fmt.Sprintf("%.0f per second", perSecond)
}

func formatSeconds(seconds float64) string {
	return (time.Duration(seconds+0.5) * time.Second).String()
}
