package devcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/clustercmd"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/devcluster"
)

// newDevAddCmd returns "dev add", which starts one more node in a running dev cluster.
func newDevAddCmd() *cobra.Command {
	var port, weight int
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Add a node to the running \"cartwheel dev\"",
		Long: `Start one more node in a running "cartwheel dev" cluster. The node joins automatically, and stops
when dev exits. Run "cartwheel cluster status" to see the progress of the rebalancing.`,
		Example: `  cartwheel dev add --weight 2`,
		Args:    cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("weight") && (weight < 1 || weight > 100) {
				return exit.Usagef("--weight %d: use 1 to 100", weight)
			}
			return withDevController(cmd, port, func(c *control.Client) error {
				if err := c.Do(cmd.Context(), "add", control.Request{Weight: weight}); err != nil {
					return err
				}
				s, err := c.State(cmd.Context())
				if err != nil {
					return err
				}
				n := s.Nodes[len(s.Nodes)-1]
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s  %s  pid=%d joins the cluster\n", n.Name, n.URL(), n.PID)
				return err
			})
		},
	}
	addDevPortFlag(cmd, &port)
	cmd.Flags().IntVar(&weight, "weight", 0, "share of the data relative to the other nodes, 1 to 100 (default: 1)")
	return cmd
}

// newDevRemoveCmd returns "dev remove", which decommissions a node of a running dev cluster, or
// force-removes the node if it is dead.
func newDevRemoveCmd(remote *connect.Remote) *cobra.Command {
	var port int
	var force bool
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: `Remove a node from the running "cartwheel dev"`,
		Long: `Remove a node from a running "cartwheel dev" cluster. A running node hands off its data and then
exits. A node that is down is force-removed, and data that only this node had is lost. Run
"cartwheel cluster status" to see the progress.

If dev was started with --secure, this command needs --ca and the admin token.`,
		Example: `  cartwheel dev remove n2`,
		Args:    cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withDevController(cmd, port, func(c *control.Client) error { return removeFromDev(cmd, remote, c, args[0], force) })
		},
	}
	addDevPortFlag(cmd, &port)
	cmd.Flags().BoolVar(&force, "force", false, "proceed even if a disk may fill up or acknowledged writes may be lost")
	return cmd
}

func addDevPortFlag(cmd *cobra.Command, port *int) {
	cmd.Flags().IntVar(port, "port", 8098, `the --port of the running "cartwheel dev"; overrides a controller URL in `+config.ChaosVariable)
}

// withDevController calls do with a client for the controller of the "cartwheel dev" whose first
// node has the given port. If --port was not given, the environment can name the controller, as for
// "cartwheel chaos".
func withDevController(cmd *cobra.Command, port int, do func(*control.Client) error) error {
	if port < 1 || port+devcluster.ControlOffset > 65535 {
		return exit.Usagef(`--port %d is out of range; use the port of the running "cartwheel dev"`, port)
	}
	url := "http://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(port+devcluster.ControlOffset))
	if !cmd.Flags().Changed("port") {
		url = cmp.Or(os.Getenv(config.ChaosVariable), url)
	}
	at := strings.TrimPrefix(url, "http://")
	c, err := control.New(url)
	if err != nil {
		return err
	}
	defer c.Close()
	err = do(c)
	if refused, ok := errors.AsType[*control.Error](err); ok {
		return errors.New(refused.Text)
	}
	if errors.Is(err, control.ErrNoResponse) || errors.Is(err, control.ErrNotController) {
		return fmt.Errorf(`"cartwheel dev" is not responding at %s (the value of --port plus %d); start dev, or pass the --port that dev was started with`,
			at, devcluster.ControlOffset)
	}
	return err
}

// removeFromDev asks the other running nodes to decommission the named node, or to force-remove it
// if it is dead. It then notifies the controller, which supervises the node's process, and does not
// wait for the handoff. With force, the change proceeds even if a disk may fill up or acknowledged
// writes may be lost.
func removeFromDev(cmd *cobra.Command, remote *connect.Remote, c *control.Client, name string, force bool) error {
	s, err := c.State(cmd.Context())
	if err != nil {
		return err
	}
	change, others := client.MemberChange{Remove: []string{name}}, []string{}
	for _, n := range s.Nodes {
		switch {
		case n.Name == name && n.State != control.Dead:
			change = client.MemberChange{Leave: []string{name}}
		case n.Name != name && n.State == control.Running:
			others = append(others, n.URL())
		}
	}
	if len(others) == 0 {
		return fmt.Errorf("cannot remove %s, because no other node is running to take over its data", name)
	}
	change.Force = force
	if err := requestChange(cmd.Context(), remote.WithEndpoints(others), change); err != nil {
		return clustercmd.ChangeError(cmd, err)
	}
	if err := c.Do(cmd.Context(), "remove", control.Request{Node: name}); err != nil {
		return err
	}
	_, err = io.WriteString(cmd.OutOrStdout(), name+" is leaving the cluster\n")
	return err
}

// requestChange starts a membership change. Unlike Remote.WithClient, it uses the client's default
// settings.
func requestChange(ctx context.Context, remote *connect.Remote, change client.MemberChange) error {
	cfg, err := remote.ClientConfig()
	if err != nil {
		return err
	}
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.ChangeMembers(ctx, change)
}
