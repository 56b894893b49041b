package statuscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/monitor/health"
)

// newStatusCmd returns "status", which shows the health and the members of the cluster once or
// repeatedly. With --check, the exit code reflects the health.
func newStatusCmd(remote *connect.Remote) *cobra.Command {
	var show statusOutput
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the health and the members of the cluster",
		Long: `Show the health of the cluster, its members, and any pending repairs. The health is one of:

  healthy    All members are up, and nothing needs repair.
  repairing  The cluster is repairing replicas or rebalancing. No action is needed.
  degraded   A problem needs an operator. Each line names the problem and what to do.

An overload or a hot key is shown as a warning, and does not change the health.

With --check, only the health is printed. The exit code is then 0 for healthy, 6 for repairing, and
1 for degraded or if no node responds. Without --check, the exit code does not depend on the health.
Use --check with --watch to wait until the cluster is healthy.

See docs/operate/monitoring.md.`,
		Example: `  cartwheel status
  cartwheel status --check --watch && echo 'safe to restart the next node'
  cartwheel status --json`,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if show.json && show.watch {
				return exit.Usagef("--json cannot be combined with --watch")
			}
			return remote.WithClient(func(c *client.Client) error {
				if show.watch {
					return show.watchStatus(cmd, c)
				}
				s, err := show.fetchStatus(cmd.Context(), c)
				if err != nil {
					return err
				}
				out := cmd.OutOrStdout()
				if err := show.print(out, output.NewPalette(out), s); err != nil || !show.check {
					return err
				}
				return s.exitError()
			})
		},
	}
	cmd.Flags().BoolVar(&show.check, "check", false, "print only the health, and exit with 0 (healthy), 6 (repairing) or 1 (degraded)")
	cmd.Flags().BoolVar(&show.watch, "watch", false, "print the status again whenever it changes; with --check, stop when the cluster is healthy")
	cmd.Flags().BoolVar(&show.downgrade, "downgrade", false, "also show whether the members can be downgraded, which is the default while their versions differ")
	cmdutil.AddJSONFlag(cmd, &show.json)
	return cmd
}

// statusOutput holds the flags of "status".
type statusOutput struct{ json, check, watch, downgrade bool }

// fetchStatus requests the cluster's status from a node. It also returns an error if the node has
// no ring yet (except with --json).
// The status is usable even with an error, but may be empty.
func (o statusOutput) fetchStatus(ctx context.Context, c *client.Client) (clusterStatus, error) {
	view, err := c.Cluster(ctx)
	if err != nil {
		return clusterStatus{&client.Cluster{}}, err
	}
	s := clusterStatus{view}
	if !s.Ready && len(s.Members) == 0 && !o.json { // there is no ring to show
		return s, fmt.Errorf("%s is not ready: %s", output.Printable(cmp.Or(s.Node, "the node")),
			output.Printable(cmp.Or(s.NotReady, "it has not received the ring yet")))
	}
	if s.Verdict == nil && o.check {
		return s, errors.New("the response has no health summary; check that --endpoint is a Cartwheel node")
	}
	return s, nil
}

// print writes the status as JSON with --json, only the health with --check, and otherwise the full
// text.
func (o statusOutput) print(w io.Writer, p output.Palette, s clusterStatus) error {
	if o.json {
		return output.PrintJSON(w, s.Raw)
	}
	text := s.renderHealth(p)
	if !o.check {
		text = s.render(p, o.downgrade)
	}
	_, err := io.WriteString(w, text)
	return err
}

// exitError returns the error that gives "status --check" its exit code. s.Verdict must not be nil.
func (s clusterStatus) exitError() error { return exit.ForHealth(health.State(s.Verdict.State)) }

// watchInterval is the time between two requests of "status --watch" and "top".
const watchInterval = 2 * time.Second

// watchStatus prints the status repeatedly until the command is interrupted or, with --check, until
// the cluster is healthy. A terminal is redrawn each time, and any other output gets a new status
// only when its changeKey or its overload warnings differ. An error is printed in place of the
// status and does not stop the loop, unless access was denied.
func (o statusOutput) watchStatus(cmd *cobra.Command, c *client.Client) error {
	out, before := cmd.OutOrStdout(), ""
	p := output.NewPalette(out)
	for {
		s, err := o.fetchStatus(cmd.Context(), c)
		if cmd.Context().Err() != nil {
			return o.interruptError(cmd.Context())
		}
		if client.Denied(err) {
			return err
		}
		var text strings.Builder
		now := s.changeKey()
		if !o.check {
			now += s.renderOverload(p)
		}
		if err != nil {
			now = errmsg.Full(err)
			fmt.Fprintln(&text, p.Bad.Sprint(now))
		} else if err := o.print(&text, p, s); err != nil {
			return err
		}
		stamp := time.Now().Format("15:04:05") + "  "
		switch {
		case output.IsTerminal(out):
			err = output.Redraw(out, stamp+"\n"+text.String())
		case now != before:
			_, err = io.WriteString(out, stamp+text.String())
		default:
			err = nil
		}
		if err != nil {
			return err
		}
		if o.check && s.Verdict != nil && s.exitError() == nil {
			return nil
		}
		before = now
		if timeutil.Sleep(cmd.Context(), watchInterval) != nil {
			return o.interruptError(cmd.Context())
		}
	}
}

// interruptError returns the result of an interrupted watch. That is an error only with --check,
// because the cluster did not become healthy.
func (o statusOutput) interruptError(ctx context.Context) error {
	if o.check {
		return ctx.Err()
	}
	return nil
}

// changeKey returns a string that changes when the ring or the set of findings changes. It omits
// the texts of the findings, which change over time.
func (s clusterStatus) changeKey() string {
	text := fmt.Sprint(s.RingVersion, len(s.Members))
	if s.Verdict != nil {
		for _, f := range s.Verdict.Findings {
			text += " " + f.Kind + "=" + f.Member
		}
	}
	return text
}
