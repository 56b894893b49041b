package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/chaos/control"
	"cartwheel/internal/local"
	"cartwheel/internal/memory"
	"cartwheel/internal/settings"
	"cartwheel/node"
)

// devOptions are the flags of "dev".
type devOptions struct {
	local.Config
	partitions, n int
	durability    string
	allowMult     bool
}

func newDevCmd(remote *remote) *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a local cluster, each node a process of its own",
		Long: `Run a local cluster on 127.0.0.1, each node a process of its own, named n1, n2, ...
Node i serves HTTP at PORT+10*(i-1); its peer port is one above.

Without --data the nodes keep their data in a temporary directory that is removed at the
end. With it they keep it in DIR/n1, DIR/n2, ... and a second start goes on with it.

"cartwheel dev add" and "dev remove" change how many nodes there are while it runs. After that, a second start
with the same --data runs the present members, whatever --nodes says.

The nodes share the memory that one node would take. CARTWHEEL_MEMORY sets that of each instead.

With --secure the nodes require TLS and tokens. dev keeps an authority and an admin's token
in DIR/certs, and prints the "export" line with which the other commands get in.

With --chaos, "cartwheel chaos" kills, pauses and restarts the nodes and cuts the links
between them; all of these talk to PORT+9, on 127.0.0.1 alone. For trying and testing.

With --latency, the links between the nodes have the latency of a real network.
` + presetHelp,
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := o.check(); err != nil {
				return err
			}
			if o.Latency, err = control.ParsePreset(o.Latency); err != nil {
				return usagef("--latency: %v", err)
			}
			if o.Program, err = os.Executable(); err != nil {
				return fmt.Errorf("find this program's file: %w", err)
			}
			o.Flags, o.Restart, o.Export = o.serveFlags(), o.restart, exportLine
			o.Flags = append(sharedMemory(memory.Detect(), o.Nodes), o.Flags...)
			o.Out, o.Logs = cmd.OutOrStdout(), cmd.ErrOrStderr()
			return local.Run(cmd.Context(), o.Config)
		},
	}
	cmd.AddCommand(newDevAddCmd(), newDevRemoveCmd(remote))
	f := cmd.Flags()
	f.IntVar(&o.Nodes, "nodes", 3, "how many nodes")
	f.IntVar(&o.Port, "port", 8098, "HTTP port of the first node")
	f.StringVar(&o.Data, "data", "", "directory of the nodes' data directories")
	f.IntVar(&o.partitions, "partitions", 256, "partitions of a new ring, a power of two")
	f.StringVar(&o.durability, "durability", "fsync", "when a write counts: fsync (on the disk) or os (in the page cache)")
	f.IntVar(&o.n, "n", 3, "replicas of each key in a new ring")
	f.BoolVar(&o.allowMult, "default-allow-mult", true, "as \"serve --default-allow-mult\", for all nodes")
	f.BoolVar(&o.Chaos, "chaos", false, "let \"cartwheel chaos\" break the nodes and the links between them")
	f.StringVar(&o.Latency, "latency", "", "add network latency between the nodes with a `preset`: "+strings.Join(control.Presets(), ", "))
	f.BoolVar(&o.Secure, "secure", false, "require TLS, also between the nodes, and tokens")
	return cmd
}

// exportLine returns the line after which the commands of a shell get into a secure cluster.
func exportLine(url, ca, token string) string {
	return fmt.Sprintf("export %s=%s %s=%s %s=%s",
		endpointVariable, url, settings.CAVariable, shellWord(ca), settings.TokenFileVariable, shellWord(token))
}

// check refuses values before any process is started with them.
func (o devOptions) check() error {
	if o.Nodes < 1 || o.Nodes > 99 || o.Port < 1 || o.Port+10*o.Nodes > 65535 {
		return usagef("--nodes %d with --port %d: use 1 to 99 nodes on ports up to 65535", o.Nodes, o.Port)
	}
	if o.partitions == 0 || o.n == 0 {
		return usagef("--partitions %d with --n %d: use at least 1", o.partitions, o.n)
	}
	if _, err := node.ParseDurability(o.durability); err != nil {
		return usageError{err}
	}
	any := node.Config{Name: "n1", DataDir: "n1", HTTP: "127.0.0.1:1", Peer: "127.0.0.1:2", Partitions: o.partitions, N: o.n}
	if err := any.WithDefaults().Validate(); err != nil {
		return usageError{err}
	}
	return nil
}

// serveFlags are those that every node gets.
func (o devOptions) serveFlags() []string {
	flags := []string{"--partitions", strconv.Itoa(o.partitions), "--n", strconv.Itoa(o.n),
		"--durability", o.durability, "--log-level", "warn", "--drain", "0"}
	if !o.allowMult { // unsaid, the environment may say it
		flags = append(flags, "--default-allow-mult=false")
	}
	return flags
}

// restart says how a node that has died is started again.
func (o devOptions) restart(name string, command []string) string {
	if o.Chaos {
		return "cartwheel chaos start " + name
	}
	if o.Latency != "" { // the other nodes would reject a node that was started by hand
		return fmt.Sprintf("cartwheel chaos start %s --chaos-url http://127.0.0.1:%d", name, o.Port+local.ControlOffset)
	}
	words := make([]string, len(command))
	for i, arg := range command {
		words[i] = shellWord(arg)
	}
	return strings.Join(words, " ") + "\n  dev does not watch a node started so: stop it by hand"
}
