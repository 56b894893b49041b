package devcmd

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/chaos/control"
)

// presetHelp describes the presets in the help of "dev" and "chaos latency".
const presetHelp = `A latency preset assigns the nodes to three sites in turn (n1, n4, ... to site 1; n2, n5, ...
to site 2; n3, n6, ... to site 3). In a cluster with zones, each zone is one site instead. The preset
adds these round-trip times:

  lan      0.3 ms between any two nodes
  zones    1.5 ms between sites, 0.3 ms within a site
  regions  20 ms between sites 1 and 2, 60 ms between 1 and 3, 70 ms between 2 and 3,
           1 ms within a site

You can give your own round-trip times in place of a preset:

  10ms            between any two nodes; in a cluster with zones, only between the zones
  20ms,60ms,70ms  between sites 1 and 2, 1 and 3, and 2 and 3, with no delay within a site`

// newDelayCmd returns "chaos delay", which adds latency to the link between two nodes.
func newDelayCmd(to *chaosController) *cobra.Command {
	cmd := &cobra.Command{
		Use: "delay NODE NODE DURATION", Short: "Add latency to the link between two nodes", Args: cmdutil.RangeArgs(3, 3),
		Long: `Add DURATION to the round-trip time between two nodes, half in each direction, without limiting
the link's throughput. The delay adds to the latency preset and to "chaos slow". The name of a zone
stands for all of its nodes.

Repeating the command replaces the link's delay. A DURATION of 0 or "chaos heal" removes it.
The limit is ` + control.MaxDelay.String() + ".",
		Example: `  cartwheel chaos delay n1 n2 20ms
  cartwheel chaos delay n1 n3 60ms --jitter 10ms`,
	}
	return withDelayArgument(cmd, to, func(args []string) control.Request { return control.Request{From: args[0], To: args[1]} })
}

// newSlowCmd returns "chaos slow", which adds latency to all links of one node.
func newSlowCmd(to *chaosController) *cobra.Command {
	cmd := &cobra.Command{
		Use: "slow NODE DURATION", Short: "Add latency to all links of a node", Args: cmdutil.RangeArgs(2, 2),
		Long: `Add DURATION to the round-trip time between a node and every other node, including nodes that
are added later. The delay adds to the latency preset and to "chaos delay". Connections of
clients are not delayed.

Repeating the command replaces the node's delay. A DURATION of 0 or "chaos heal" removes it.
The limit is ` + control.MaxDelay.String() + ".",
		Example: `  cartwheel chaos slow n3 100ms`,
	}
	return withDelayArgument(cmd, to, func(args []string) control.Request { return control.Request{Node: args[0]} })
}

// withDelayArgument adds --jitter and an action to a command whose last argument is a delay, and
// returns cmd. The action validates the delay, and sends it to the controller as the operation with
// the command's name. nodes builds the request from the other arguments.
func withDelayArgument(cmd *cobra.Command, to *chaosController, nodes func(args []string) control.Request) *cobra.Command {
	jitter := cmd.Flags().String("jitter", "", "vary each round trip by up to this `duration` in either direction (at most DURATION)")
	cmd.SetFlagErrorFunc(negativeDelayError)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r := nodes(args)
		r.Delay, r.Jitter = args[len(args)-1], *jitter
		if _, _, err := control.ParseDelay(r.Delay, r.Jitter); err != nil {
			return exit.UsageError(err)
		}
		return to.post(cmd.Context(), cmd.Name(), r)
	}
	return cmd
}

// negativeDelayError explains an argument such as -5ms, which the flag parser takes for a group of short flags.
func negativeDelayError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		if text := unknown.GetSpecifiedShortnames(); strings.IndexAny(text, "0123456789.") == 0 {
			if _, _, err := control.ParseDelay("-"+text, ""); err != nil {
				return exit.UsageError(err)
			}
		}
	}
	return cmdutil.FlagError(cmd, err)
}

// newLatencyCmd returns "chaos latency", which changes the cluster's latency preset.
func newLatencyCmd(to *chaosController) *cobra.Command {
	choices := append([]string{control.NoPreset}, control.Presets()...)
	return &cobra.Command{
		Use: "latency " + strings.Join(choices, "|") + "|TIMES", Short: "Change the latency preset of the cluster",
		Long: `Change the latency preset, which "cartwheel dev --latency" sets at the start. The preset is the
cluster's base network: "chaos delay" and "chaos slow" add to it, and "chaos heal" returns to it.

` + presetHelp,
		Example: `  cartwheel chaos latency regions
  cartwheel chaos latency 10ms
  cartwheel chaos latency 20ms,60ms,70ms`,
		Args: validateLatencyArgs, ValidArgs: choices,
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := control.ParseLatency(args[0], 0); err != nil { // Only the controller knows the zones.
				return exit.UsageError(err)
			}
			return to.post(cmd.Context(), "latency", control.Request{Latency: args[0]})
		},
	}
}

// validateLatencyArgs returns a usage error unless "chaos latency" has exactly one argument. If
// one of several arguments is a duration, it suggests "chaos delay" and "chaos slow".
func validateLatencyArgs(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		if d, err := time.ParseDuration(arg); err == nil && d > 0 && len(args) > 1 {
			return exit.Usagef(`"chaos latency" changes all links, and takes one argument such as 10ms or 20ms,60ms,70ms; `+
				`use "cartwheel chaos delay NODE NODE %s" for one link, `+
				`or "cartwheel chaos slow NODE %[1]s" for all links of a node`, arg)
		}
	}
	return cmdutil.RangeArgs(1, 1)(cmd, args)
}

// appendLatency writes the latency settings, and a table of the resulting round-trip times.
func appendLatency(b *strings.Builder, p output.Palette, s control.State) {
	if s.Latency == "" && len(s.Slow) == 0 && len(s.Links) == 0 {
		return
	}
	b.WriteByte('\n')
	if s.Latency != "" {
		fmt.Fprintf(b, "latency preset: %s\n", output.Printable(s.Latency))
	}
	for _, d := range s.Delays {
		fmt.Fprintf(b, "%s: %s added between %s and %s\n", p.Warn.Sprint("delay"), formatDelay(d.RoundTripMS, d.JitterMS),
			output.Printable(d.From), output.Printable(d.To))
	}
	for _, n := range s.Slow {
		fmt.Fprintf(b, "%s: %s added to every link of %s\n",
			p.Warn.Sprint("slow"), formatDelay(n.RoundTripMS, n.JitterMS), output.Printable(n.Node))
	}
	if len(s.Links) == 0 {
		return
	}
	rows := [][]output.Cell{output.HeaderCells(p, "LINK", "ROUND TRIP")}
	for _, l := range s.Links {
		rows = append(rows, output.Cells(l.From+"-"+l.To, formatDelay(l.RoundTripMS, l.JitterMS)))
	}
	b.WriteByte('\n')
	output.AppendTable(b, rows)
}

func formatDelay(roundTripMS, jitterMS float64) string {
	text := strconv.FormatFloat(roundTripMS, 'f', -1, 64) + " ms"
	if jitterMS > 0 {
		text += " (jitter " + strconv.FormatFloat(jitterMS, 'f', -1, 64) + " ms)"
	}
	return text
}
