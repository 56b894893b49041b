package nodecmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync/atomic"

	"github.com/spf13/cobra"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/base/memlimit"
	"cartwheel/internal/base/threadlimit"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/tools/chaos"
	"cartwheel/node"
)

// newServeCmd returns "serve", which runs a node until it is interrupted. The command also limits
// the process's heap, reloads settings on SIGHUP, and reports the node's status to systemd.
func newServeCmd(version string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve --name NAME --data DIR --http HOST:PORT --peer HOST:PORT",
		Short: "Run a node",
		Long: `Run a node until it receives SIGINT or SIGTERM.

Every flag can also be set in the environment (for example, --log-level as ` + config.Prefix + `LOG_LEVEL)
or in the YAML file given with --config. Flags override the environment, and the environment
overrides the file. "cartwheel config example" prints an example file.

To bootstrap a new cluster, start --expect nodes that --join each other. They serve requests once
all of them are up. A node that is already a member rejoins its cluster automatically.

See docs/operate/deploy.md and docs/reference/configuration.md.`,
		Args: cmdutil.RangeArgs(0, 0),
	}
	config.AddFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		again := config.NewReloader(cmd.Flags(), os.Environ())
		cfg, err := config.Read(cmd.Flags(), os.Environ(), cmd.ErrOrStderr())
		if err != nil {
			return exit.UsageError(err)
		}
		cfg.Version = version
		ctx := cmd.Context()
		if watch, _ := cmd.Flags().GetBool("until-stdin-closes"); watch {
			var stop context.CancelFunc
			ctx, stop = context.WithCancel(ctx)
			defer stop()
			// Nothing waits for this goroutine, because a read of standard input cannot be
			// interrupted and the process exits next.
			go func() {
				_, _ = io.Copy(io.Discard, cmd.InOrStdin()) // EOF or an error means that the parent has exited
				stop()
			}()
		}
		if fds, given := os.LookupEnv(chaos.PipesEnvVar); given { // only "dev --chaos" sets this variable
			switches, err := chaos.Inherit(fds, cfg.Peer)
			if err != nil {
				return exit.UsageError(err)
			}
			defer switches.Close()
			cfg.Network = switches.Network()
			cfg.ChaosURL = os.Getenv(config.ChaosVariable)
		}
		tracing.LogSDKProblems(cfg.Logger)
		cfg.Memory = effectiveMemoryLimit(cfg.Memory, memlimit.Detect(), cfg.Logger)
		defer limitHeap(cfg.Memory)()
		if limit, isLimited := threadlimit.Detect(); isLimited {
			cfg.Storage.DiskThreads = fitDiskThreads(limit, runtime.GOMAXPROCS(0), cfg.Logger)
		}
		var running atomic.Pointer[node.Node]
		defer handleHangups(cfg.Logger, func() {
			if n := running.Load(); n != nil {
				reloadNode(n, cfg, cmd.Flag("config").Value.String(), again)
			}
		})()
		if cfg.AwaitAddresses(ctx) != nil {
			return nil // a signal arrived during the wait
		}
		n, err := node.Open(ctx, cfg, func(status string) { notifySystemd(os.Getenv("NOTIFY_SOCKET"), startingState(status), cfg.Logger) })
		if ctx.Err() != nil && errors.Is(err, context.Cause(ctx)) {
			cfg.Logger.Info("node stopped before its store was open", "node", cfg.Name, "reason", err)
			return nil
		}
		if err != nil {
			return err
		}
		debug.FreeOSMemory() // After a crash, opening the store leaves about 70 MiB of garbage, which an idle node would keep.
		running.Store(n)
		self := n.Self()
		data, _ := filepath.Abs(cfg.DataDir) // node.Open has already resolved it
		cfg.Logger.Info("node is starting", "name", self.Name, "uuid", self.UUID, "http", self.HTTP, "peer", self.Peer,
			"durability", cfg.Durability.String(), "version", version, "memory", humanize.Bytes(cfg.Memory), "data", data)
		if cfg.Insecure && !cfg.WithDefaults().Protected() {
			cfg.Logger.Warn("running with --insecure: anyone who can reach this node's ports can read and write all data")
		}
		defer startSystemdNotifier(ctx, os.Getenv("NOTIFY_SOCKET"), n.Ready, cfg.Logger)()
		return n.Run(ctx)
	}
	return cmd
}
