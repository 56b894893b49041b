package clustercmd

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/cluster/plan"
)

// newRingCmd returns "ring", which groups the commands that calculate partition ownership without a
// cluster.
func newRingCmd() *cobra.Command {
	cmd := cmdutil.NewParent("ring", "Calculate partition ownership without a running cluster",
		`Calculate partition ownership without a running cluster. For a running cluster, "cartwheel status"
shows each member's share of the ring, and "cartwheel explain BUCKET KEY" shows the owners of a key.`)
	cmd.AddCommand(newSimulateCmd())
	return cmd
}

// newSimulateCmd returns "ring simulate", which prints the plan of a membership change for a
// simulated ring, and with --svg also writes a chart.
func newSimulateCmd() *cobra.Command {
	var (
		s      plan.Simulation
		asJSON bool
		svg    string
	)
	cmd := &cobra.Command{
		Use:   "simulate",
		Short: "Simulate a ring and a membership change",
		Long: `Calculate the owners of all partitions for up to 1,000 members, with the same algorithm that nodes
use. The output shows how evenly the data is distributed, how the replicas are spread over zones,
and how much data a membership change would move. No running node is needed.`,
		Example: `  cartwheel ring simulate --nodes 12 --zones 3 --partitions 1024 --add 1
  cartwheel ring simulate --nodes 6 --weights 1,2 --svg shares.svg`,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := s.Run()
			if err != nil {
				return exit.UsageError(err)
			}
			if svg != "" {
				if err := os.WriteFile(svg, f.SVG(), 0o644); err != nil {
					return fmt.Errorf("write the SVG chart: %w", err)
				}
			}
			return cmdutil.PrintResult(cmd, asJSON, f, renderPlan(f, output.NewPalette(cmd.OutOrStdout())))
		},
	}
	f := cmd.Flags()
	f.IntVar(&s.Nodes, "nodes", 3, "number of members before the simulated membership change")
	f.IntVar(&s.Zones, "zones", 1, "number of zones, to which the members are assigned round-robin")
	f.IntVar(&s.Partitions, "partitions", 256, "number of partitions, a power of two")
	f.IntVar(&s.N, "n", 3, "number of replicas of each key")
	f.IntSliceVar(&s.Weights, "weights", nil, "`weights` to assign to the members round-robin, such as 1,2 (default: 1)")
	f.IntVar(&s.Add, "add", 0, "number of members to add")
	f.IntVar(&s.Remove, "remove", 0, "number of members to remove")
	f.BoolVar(&s.Replace, "replace", false, "replace the first member with a new node")
	f.StringVar(&svg, "svg", "", "write a chart of each member's share to this SVG `file`")
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}
