package clustercmd

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/cli/statuscmd"
)

// newClusterCmd returns "cluster", which groups the commands for membership changes and
// rebalancing.
func newClusterCmd(remote *connect.Remote) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster",
		Short: "Add and remove members, and control rebalancing",
		Long: `Change the members of a running cluster without downtime. To add a node, start it with "serve
--join" and an empty data directory. The node joins automatically, unless it was started with
--staged, in which case it waits for "cluster commit". That command also changes the number of
replicas, with --n or --n-per-zone.

Commands that start a membership change show a plan and ask for confirmation first. They refuse a
change that could fill a disk or lose acknowledged writes, unless you pass --force.

See docs/operate/membership.md.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && slices.Contains([]string{"join", "add"}, args[0]) { // other databases have these commands
				return exit.Usagef(`unknown command %q for "cartwheel cluster"; `+
					`to add a node, start it with "cartwheel serve --join", and add --replace NAME if it replaces a failed member`, args[0])
			}
			return cmdutil.NoUnknownCommand(cmd, args)
		},
		RunE: cmdutil.RequireSubcommand,
	}
	cmd.AddCommand(newMembersCmd(remote), newPlanCmd(remote), newCommitCmd(remote), newLeaveCmd(remote), newRemoveCmd(remote), newReplaceCmd(remote))
	cmd.AddCommand(newCancelCmd(remote), newStatusCmd(remote))
	cmd.AddCommand(newThrottleCmds(remote)...)
	return cmd
}

// newMembersCmd returns "cluster members", which lists the members and their states.
func newMembersCmd(remote *connect.Remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List the members of the cluster",
		Args:  cmdutil.RangeArgs(0, 0),
		RunE: remote.Run(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			s, err := c.Cluster(cmd.Context())
			if err != nil {
				return err
			}
			if len(s.Members) == 0 {
				return fmt.Errorf("%s is not ready: %s", output.Printable(s.Node), output.Printable(s.NotReady))
			}
			var raw struct {
				Members json.RawMessage `json:"members"`
			}
			if err := json.Unmarshal(s.Raw, &raw); err != nil {
				return fmt.Errorf("parse the response from /cluster: %w", err)
			}
			return cmdutil.PrintResult(cmd, asJSON, raw.Members, statuscmd.RenderMembers(s, output.NewPalette(cmd.OutOrStdout())))
		}),
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}
