package devcmd

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/devcluster"
	"cartwheel/node"
)

// replicasPerZone is the default number of replicas of a key in each zone of a local cluster.
const replicasPerZone = 3

// ZonedReplicas returns the default number of replicas in a local cluster with zones. perZone is 0 if the zones cannot have
// equal shares of the total.
func ZonedReplicas(nodes, zones int) (total, perZone int) {
	if total = min(replicasPerZone*zones, nodes); total%zones == 0 {
		perZone = total / zones
	}
	return total, perZone
}

// devOptions are the flags of "dev".
type devOptions struct {
	devcluster.Config
	partitions, n int
	nPerZone      int // replaces n, unless it is 0
	durability    string
	memory        string
	allowMult     bool
}

// newDevCmd returns "dev", which runs a local cluster with one process per node until it is
// interrupted.
func newDevCmd(remote *connect.Remote) *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster for development and testing",
		Long: `Run a cluster on 127.0.0.1, with one process per node. The nodes are named n1, n2, and so on. Node i
serves HTTP on PORT+10*(i-1), and uses the next port for traffic between nodes.

Without --data, the data is stored in a temporary directory that is deleted on exit. With --data
DIR, it is stored in DIR/n1, DIR/n2, and so on, and is reused on the next start. After "dev add" or
"dev remove", the next start runs the current members and ignores --nodes.

The nodes share the default memory limit of a single node. Use --memory or CARTWHEEL_MEMORY to give
each node its own limit.

With --secure, dev creates a certificate authority (CA) and an admin token in DIR/certs, and prints
an "export" line that lets the other commands connect.

With --chaos, "cartwheel chaos" can inject faults through a controller on 127.0.0.1, at PORT+9.

With --zones, dev assigns the nodes to the zones z1, z2 and z3 in turn. By default, each zone has
three nodes and three replicas, as with "serve --n-per-zone 3". With --n, or with too few nodes for
equal shares, N is a total.

With --latency, dev simulates network latency between the nodes.
` + presetHelp,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := o.applyZones(cmd.Flags()); err != nil {
				return exit.UsageError(err)
			}
			if err := o.validate(); err != nil {
				return err
			}
			if o.Latency, err = control.ParseLatency(o.Latency, o.Zones); err != nil {
				return exit.Usagef("--latency: %v", err)
			}
			if o.Program, err = os.Executable(); err != nil {
				return fmt.Errorf("locate the cartwheel binary: %w", err)
			}
			o.Flags, o.Restart, o.Export = o.serveFlags(), o.restartAdvice, exportLine
			if o.Port == 0 && (o.Chaos || o.Latency != "") {
				o.Restart = nil // The default advice names the controller's port, which is not known yet.
			}
			if o.memory == "" {
				o.Flags = append(memoryFlags(memlimit.Detect(), o.Nodes), o.Flags...)
			}
			o.Out, o.Logs = cmd.OutOrStdout(), cmd.ErrOrStderr()
			if isContainerCommand() {
				output.Warn(o.Logs, "%s", containerWarning)
			}
			return devcluster.Run(cmd.Context(), o.Config)
		},
	}
	cmd.AddCommand(newDevAddCmd(), newDevRemoveCmd(remote))
	f := cmd.Flags()
	f.IntVar(&o.Nodes, "nodes", 3, "number of nodes")
	f.IntVar(&o.Zones, "zones", 0, "place the nodes in 2 or 3 `zones`, which stand for data centres; each zone then defaults to three nodes and its own three replicas")
	f.IntVar(&o.Port, "port", 8098, "HTTP port of the first node; 0 chooses free ports")
	f.StringVar(&o.Data, "data", "", "`directory` for the nodes' data (default: a temporary directory)")
	f.IntVar(&o.partitions, "partitions", 256, "number of partitions in a new cluster, a power of two")
	f.StringVar(&o.durability, "durability", "fsync", "when a replica acknowledges a write: fsync (on disk) or os (in the page cache)")
	f.StringVar(&o.memory, "memory", "", "memory `limit` for each node, such as 512MiB (default: the nodes share the default limit of one node)")
	f.IntVar(&o.n, "n", 3, "number of replicas of each key in a new cluster")
	f.BoolVar(&o.allowMult, "default-allow-mult", true, "keep concurrent writes as siblings in buckets that do not set allow_mult")
	f.BoolVar(&o.Chaos, "chaos", false, `allow fault injection with "cartwheel chaos"`)
	f.StringVar(&o.Latency, "latency", "", "add network latency between the nodes with a `preset`: "+strings.Join(control.Presets(), ", ")+
		"; or with round-trip times, such as 10ms or 20ms,60ms,70ms")
	f.BoolVar(&o.Secure, "secure", false, "require tokens, and TLS both for clients and between nodes")
	return cmd
}

// exportLine returns the shell command that sets the environment variables for connecting to a
// secure cluster. ca and token are the paths of the files with the CA certificate and the token.
func exportLine(url, ca, token string) string {
	return fmt.Sprintf("export %s=%s %s=%s %s=%s",
		config.EndpointVariable, url, config.CAVariable, output.ShellQuote(ca), config.TokenFileVariable, output.ShellQuote(token))
}

// applyZones validates --zones if it was given, and adapts the defaults of --nodes and --n to it.
func (o *devOptions) applyZones(f *pflag.FlagSet) error {
	if !f.Changed("zones") {
		return nil
	}
	if !f.Changed("nodes") {
		o.Nodes = replicasPerZone * o.Zones
	}
	if err := devcluster.CheckZones(o.Zones, o.Nodes); err != nil {
		return err
	}
	if !f.Changed("n") && !o.HasStoredRing() { // An existing cluster keeps its N, and would warn of a different one.
		o.n, o.nPerZone = ZonedReplicas(o.Nodes, o.Zones)
	}
	return nil
}

// validate checks the options before any process is started.
func (o devOptions) validate() error {
	if o.Nodes < 1 || o.Nodes > 99 || o.Port < 0 || o.Port+10*o.Nodes > 65535 {
		return exit.Usagef("--nodes %d with --port %d: use 1 to 99 nodes on ports up to 65535", o.Nodes, o.Port)
	}
	if o.partitions == 0 || o.n == 0 {
		return exit.Usagef("--partitions %d and --n %d must both be at least 1", o.partitions, o.n)
	}
	if _, err := node.ParseDurability(o.durability); err != nil {
		return exit.UsageError(err)
	}
	if o.memory != "" {
		if _, err := memlimit.Parse(o.memory, memlimit.Detect().Available()); err != nil {
			return exit.Usagef("--memory %q: %v", o.memory, err)
		}
	}
	sample := node.Config{Name: "n1", DataDir: "n1", HTTP: "127.0.0.1:1", Peer: "127.0.0.1:2", Partitions: o.partitions, N: o.n}
	if err := sample.WithDefaults().Validate(); err != nil {
		return exit.UsageError(err)
	}
	return nil
}

// serveFlags returns the flags of "serve" that all nodes have in common.
func (o devOptions) serveFlags() []string {
	nFlag, n := "--n", o.n
	if o.nPerZone > 0 {
		nFlag, n = "--n-per-zone", o.nPerZone
	}
	flags := []string{"--partitions", strconv.Itoa(o.partitions), nFlag, strconv.Itoa(n),
		"--durability", o.durability, "--log-level", "warn", "--drain", "0"}
	// Pass the flag only if it differs from the default, so that the environment can still set it.
	if !o.allowMult {
		flags = append(flags, "--default-allow-mult=false")
	}
	if o.memory != "" {
		flags = append(flags, "--memory", o.memory)
	}
	return flags
}

// restartAdvice returns the command with which the user can restart the named node after it has
// exited. That is "cartwheel chaos start" with --chaos or --latency, and otherwise command, the
// node's original command line, followed by a note.
func (o devOptions) restartAdvice(name string, command []string) string {
	if o.Chaos {
		return "cartwheel chaos start " + name
	}
	if o.Latency != "" { // the other nodes would reject a node that was started by hand
		return fmt.Sprintf("cartwheel chaos start %s --chaos-url http://127.0.0.1:%d", name, o.Port+devcluster.ControlOffset)
	}
	words := make([]string, len(command))
	for i, arg := range command {
		words[i] = output.ShellQuote(arg)
	}
	return strings.Join(words, " ") + "\n  dev does not manage a node that you start this way, so you must stop it yourself"
}

// DefaultServeFlags returns the flags of "serve" for each node of a local cluster with the given size and N, and otherwise
// with the defaults of "cartwheel dev".
func DefaultServeFlags(nodes, n int, perZone bool) []string {
	o := devOptions{partitions: 256, n: n, durability: "fsync", allowMult: true}
	if perZone {
		o.nPerZone = n
	}
	return append(memoryFlags(memlimit.Detect(), nodes), o.serveFlags()...)
}

// memoryFlags returns the --memory flag that divides the default memory limit of one node among the
// given number of nodes. It returns nil if the environment sets the limit, or if the machine's
// memory is unknown.
func memoryFlags(m memlimit.Machine, nodes int) []string {
	if m.Default() == 0 || os.Getenv(config.Prefix+"MEMORY") != "" {
		return nil
	}
	return []string{"--memory", strconv.FormatInt(max(memlimit.MinTotal, m.Default()/int64(nodes))>>20, 10) + "MiB"}
}
