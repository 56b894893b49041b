package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
)

// newThrottleCmds returns the commands that pause, resume and throttle rebalancing and repair.
func newThrottleCmds(remote *connect.Remote) []*cobra.Command {
	pause := newActionCmd(remote, (*client.Client).PauseCopying, `{"paused":true}`, "rebalancing and repair are paused until you run "+
		"\"cartwheel cluster resume\"\n", "the change to %v is unfinished, so writes need their quorums with both the old and the new N\n")
	pause.Use, pause.Short = "pause", "Pause rebalancing and repair"
	pause.Long = `Pause rebalancing and background repair on all members. Client requests are served as usual.
Remember to run "cluster resume", because lost replicas are not rebuilt and hints are not delivered
during the pause.`
	resume := newActionCmd(remote, (*client.Client).ResumeCopying, `{"paused":false}`, "rebalancing and repair have resumed\n",
		"the change to %v continues\n")
	resume.Use, resume.Short = "resume", "Resume rebalancing and repair"
	return []*cobra.Command{pause, resume, newThrottleCmd(remote)}
}

// newActionCmd returns a command without arguments that calls do, and then prints text, or raw with
// --json. If N was changing, the text continues with nFormat, which is a format for the new N.
// The caller sets the command's name and help.
func newActionCmd(remote *connect.Remote, do func(*client.Client, context.Context) error, raw, text, nFormat string) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Args: cmdutil.RangeArgs(0, 0),
		RunE: remote.Run(func(cmd *cobra.Command, _ []string, c *client.Client) error {
			text := text
			// The status only adds to the text, so its failure must not prevent the action.
			if s, err := c.Change(cmd.Context()); err == nil {
				if next, ok := nextReplication(s); ok {
					text += fmt.Sprintf(nFormat, next)
				}
			}
			if err := do(c, cmd.Context()); err != nil {
				return ChangeError(cmd, err)
			}
			return cmdutil.PrintResult(cmd, asJSON, json.RawMessage(raw), text)
		}),
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

// newThrottleCmd returns "cluster throttle", which sets or removes the rate limit for rebalancing
// and repair on all members.
func newThrottleCmd(remote *connect.Remote) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "throttle RATE",
		Short: "Limit the rate of rebalancing and repair",
		Long: `Limit rebalancing and repair to RATE objects per second on each member. A large object counts as
several objects. Use "off" to remove the limit. With or without a limit, members slow down
automatically when client latency rises.`,
		Example: `  cartwheel cluster throttle 500
  cartwheel cluster throttle off`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			rate, err := strconv.ParseFloat(args[0], 64)
			text := describeThrottle(rate)
			if args[0] == "off" {
				rate, text = 0, "the throttle is off; rebalancing and repair still slow down when client latency rises\n"
			} else if err != nil || !(rate >= 1 && rate <= 1e9) {
				return exit.Usagef(`%q is not a valid rate; use a number of objects per second (at least 1), or "off"`, args[0])
			}
			return remote.WithClient(func(c *client.Client) error {
				if err := c.LimitCopying(cmd.Context(), rate); err != nil {
					return ChangeError(cmd, err)
				}
				return cmdutil.PrintResult(cmd, asJSON, json.RawMessage(fmt.Sprintf(`{"limit":%v}`, rate)), text)
			})
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

// describeThrottle returns the line that reports a rate limit, which is in objects per second and
// member.
func describeThrottle(rate float64) string {
	objects := strconv.FormatFloat(rate, 'f', -1, 64) + " objects"
	if rate == 1 {
		objects = "1 object"
	}
	return "throttle: each member transfers at most " + objects + " per second\n"
}
