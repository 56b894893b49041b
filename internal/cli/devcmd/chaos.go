package devcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/chaos/control"
)

// defaultChaosURL is the controller's URL when "dev --chaos" uses its default port.
const defaultChaosURL = "http://127.0.0.1:8107"

// chaosSynonyms lists, for each subcommand, the names that people try instead.
var chaosSynonyms = map[string][]string{
	"cut":    {"partition", "split", "netsplit", "isolate", "disconnect"},
	"heal":   {"reconnect", "reset", "repair", "uncut"},
	"kill":   {"crash"},
	"pause":  {"freeze", "hang"},
	"resume": {"unpause", "unfreeze"},
}

// newChaosCmd returns "chaos", whose subcommands inject faults into a cluster that runs under "dev
// --chaos".
func newChaosCmd() *cobra.Command {
	controller := &chaosController{}
	cmd := cmdutil.NewParent("chaos", `Inject faults into a cluster started with "cartwheel dev --chaos"`,
		`Inject faults into a local cluster that was started with "cartwheel dev --chaos". You can kill,
pause and restart nodes, partition the network with "cut", and add latency with "delay", "slow" and
"latency". A fault is in effect by the time the command returns.

See docs/measure/fault-injection.md.`)
	cmd.PersistentFlags().StringVar(&controller.url, "chaos-url", cmp.Or(os.Getenv(config.ChaosVariable), defaultChaosURL),
		"`URL` of the chaos controller, which \"cartwheel dev --chaos\" prints (environment: "+config.ChaosVariable+")")
	cmd.PersistentFlags().Lookup("chaos-url").DefValue = defaultChaosURL
	for _, c := range []struct{ name, short string }{
		{"kill", "Kill a node's process (SIGKILL)"},
		{"stop", "Shut a node down gracefully (SIGTERM)"},
		{"wipe", "Delete the objects of a stopped node, to simulate a lost disk"},
		{"start", "Start a stopped or killed node, and wait until it accepts connections"},
		{"restart", "Shut a node down gracefully if it is running, and start it again"},
		{"pause", "Freeze a node's process (SIGSTOP), so that its connections stay open but it does not respond"},
		{"resume", "Unfreeze a paused node (SIGCONT)"},
	} {
		cmd.AddCommand(&cobra.Command{
			Use: c.name + " NODE", Short: c.short, Args: cmdutil.RangeArgs(1, 1), SuggestFor: chaosSynonyms[c.name],
			RunE: func(cmd *cobra.Command, args []string) error {
				err := controller.post(cmd.Context(), c.name, control.Request{Node: args[0]})
				if err == nil && (c.name == "start" || c.name == "restart") {
					return controller.waitUntilListening(cmd.Context(), args[0])
				}
				return err
			},
		})
	}
	cmd.AddCommand(newCutCmd(controller), newDelayCmd(controller), newSlowCmd(controller),
		newLatencyCmd(controller), newHealCmd(controller), newChaosStatusCmd(controller))
	return cmd
}

// newHealCmd returns "chaos heal", which removes all network partitions and, without --keep-delays,
// all added delays.
func newHealCmd(to *chaosController) *cobra.Command {
	var keepDelays bool
	cmd := &cobra.Command{
		Use: "heal", Short: "Remove all network partitions and added delays, but keep the latency preset", Args: cmdutil.RangeArgs(0, 0),
		SuggestFor: chaosSynonyms["heal"],
		RunE: func(cmd *cobra.Command, _ []string) error {
			return to.post(cmd.Context(), "heal", control.Request{KeepDelays: keepDelays})
		},
	}
	cmd.Flags().BoolVar(&keepDelays, "keep-delays", false, "remove only the network partitions")
	return cmd
}

// newCutCmd returns "chaos cut", which blocks the traffic between two nodes or zones in one or both
// directions.
func newCutCmd(to *chaosController) *cobra.Command {
	var oneWay bool
	cmd := &cobra.Command{
		Use: "cut FROM TO", Short: "Create a network partition between two nodes or zones", Args: cmdutil.RangeArgs(2, 2),
		SuggestFor: chaosSynonyms["cut"],
		RunE: func(cmd *cobra.Command, args []string) error {
			return to.post(cmd.Context(), "cut", control.Request{From: args[0], To: args[1], OneWay: oneWay})
		},
	}
	cmd.Flags().BoolVar(&oneWay, "one-way", false, "block only traffic from FROM to TO; TO can still send to FROM over existing connections")
	return cmd
}

// newChaosStatusCmd returns "chaos status", which shows the state of each node, and the network
// partitions and delays.
func newChaosStatusCmd(to *chaosController) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "status", Short: "Show the state of each node, and all network partitions and delays", Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := to.newClient()
			if err != nil {
				return err
			}
			defer c.Close()
			raw, err := c.RawState(cmd.Context())
			if err != nil {
				return chaosError(err)
			}
			if asJSON {
				return output.PrintJSON(cmd.OutOrStdout(), json.RawMessage(raw))
			}
			var s control.State
			if err := json.Unmarshal(raw, &s); err != nil {
				return fmt.Errorf("parse the response from /chaos: %w", err)
			}
			_, err = io.WriteString(cmd.OutOrStdout(), renderChaos(output.NewPalette(cmd.OutOrStdout()), s))
			return err
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	return cmd
}

// renderChaos returns the text of "chaos status": a table of the nodes, the blocked links, and the
// latency settings.
func renderChaos(p output.Palette, s control.State) string {
	rows := [][]output.Cell{output.HeaderCells(p, "NAME", "STATE", "PID", "HTTP", "PEER")}
	for _, n := range s.Nodes {
		row := output.Cells(n.Name, n.State, strconv.Itoa(n.PID), n.HTTP, n.Peer)
		switch n.State {
		case control.Running:
			row[1].Colour = p.Good
		case control.Paused:
			row[1].Colour = p.Warn
		default:
			row[1].Colour, row[2].Text = p.Bad, "-"
		}
		rows = append(rows, row)
	}
	var b strings.Builder
	output.AppendTable(&b, rows)
	for _, zone := range s.Zones() {
		fmt.Fprintf(&b, "zone %s: %s\n", output.Printable(zone), output.Printable(strings.Join(s.NodesIn(zone), " ")))
	}
	if len(s.Cuts) > 0 {
		b.WriteByte('\n')
	}
	for _, c := range s.Cuts {
		fmt.Fprintf(&b, "%s: traffic from %s to %s is blocked\n", p.Bad.Sprint("cut"), output.Printable(c.From), output.Printable(c.To))
	}
	appendLatency(&b, p, s)
	return b.String()
}

// chaosController is the address of the chaos controller of a running "dev --chaos".
type chaosController struct{ url string }

// newClient returns a client for the controller, or a usage error if --chaos-url is malformed.
func (c *chaosController) newClient() (*control.Client, error) {
	conn, err := control.New(c.url)
	if err != nil {
		return nil, exit.Usagef("--chaos-url %q: use http://HOST:PORT", c.url)
	}
	return conn, nil
}

// post sends one operation, such as "kill", to the controller.
func (c *chaosController) post(ctx context.Context, operation string, r control.Request) error {
	controller, err := c.newClient()
	if err != nil {
		return err
	}
	defer controller.Close()
	return chaosError(controller.Do(ctx, operation, r))
}

const (
	// listenTimeout is how long "chaos start" waits for a node to accept connections.
	listenTimeout      = 30 * time.Second
	listenPollInterval = 20 * time.Millisecond
)

// waitUntilListening waits until a node that was just started accepts connections on its HTTP port.
// It returns an error if the node exits, or after listenTimeout. It does not wait for the node to
// be ready, which a network partition could prevent.
func (c *chaosController) waitUntilListening(ctx context.Context, name string) error {
	controller, err := c.newClient()
	if err != nil {
		return err
	}
	defer controller.Close()
	dialer := net.Dialer{Timeout: time.Second}
	for deadline := time.Now().Add(listenTimeout); time.Now().Before(deadline); time.Sleep(listenPollInterval) {
		s, err := controller.State(ctx)
		if err != nil {
			return chaosError(err)
		}
		i := slices.IndexFunc(s.Nodes, func(n control.Node) bool { return n.Name == name })
		if i < 0 || s.Nodes[i].State == control.Dead {
			return fmt.Errorf(`%s exited right after it was started; see the output of "cartwheel dev" for the reason`, name)
		}
		if conn, err := dialer.DialContext(ctx, "tcp", s.Nodes[i].HTTP); err == nil {
			return conn.Close()
		}
	}
	return fmt.Errorf(`%s was started, but does not accept connections after %v; see the output of "cartwheel dev"`, name, listenTimeout)
}

// chaosError converts an error of the controller's client into an error with advice. It returns nil
// for nil.
func chaosError(err error) error {
	const howToSet = "with --chaos-url or " + config.ChaosVariable
	if refused, ok := errors.AsType[*control.Error](err); ok {
		return &rejectedError{refused.Status, refused.Text}
	}
	switch {
	case errors.Is(err, control.ErrNoResponse):
		return fmt.Errorf("no response from the chaos controller (%s); "+
			`start a cluster with "cartwheel dev --chaos", or pass the controller URL that dev printed %s`, errmsg.Cause(err), howToSet)
	case errors.Is(err, control.ErrNotController):
		return fmt.Errorf(`%w; pass the controller URL that dev printed %s`, err, howToSet)
	}
	return err
}

// rejectedError is the controller's rejection of a request. Its text is the controller's message.
type rejectedError struct {
	status int
	text   string
}

func (r *rejectedError) Error() string { return r.text }

// Is makes a 404 for an unknown node match client.ErrNotFound, so that the exit code is NotFound.
func (r *rejectedError) Is(target error) bool {
	return target == client.ErrNotFound && r.status == http.StatusNotFound
}
