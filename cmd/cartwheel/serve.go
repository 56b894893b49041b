package main

import (
	"context"
	"io"
	"os"
	"sync/atomic"

	"github.com/spf13/cobra"

	"cartwheel/internal/chaos"
	"cartwheel/internal/memory"
	"cartwheel/internal/settings"
	"cartwheel/node"
)

func newServeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve --name NAME --data DIR --http HOST:PORT --peer HOST:PORT",
		Short: "Run one node",
		Long: `Run one node until it is told to stop by SIGINT or SIGTERM.

Every flag can also be given as an environment variable (--log-level as ` + settings.Prefix + `LOG_LEVEL)
and as a key of the YAML file that --config names ("cartwheel config example" prints one). A flag
beats the environment, the environment beats the file.

The first ring of a cluster is made of --expect nodes that --join each other; only then does
any of them serve. A node that was a member before finds its cluster again by itself.`,
		Args: arguments(0, 0),
	}
	settings.AddFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		again := settings.Again(cmd.Flags(), os.Environ())
		cfg, err := settings.Read(cmd.Flags(), os.Environ(), cmd.ErrOrStderr())
		if err != nil {
			return usageError{err}
		}
		cfg.Version = version
		ctx := cmd.Context()
		if watch, _ := cmd.Flags().GetBool("until-stdin-closes"); watch {
			var stop context.CancelFunc
			ctx, stop = context.WithCancel(ctx)
			defer stop()
			// Not waited for: a read of stdin cannot be interrupted, and the process ends next.
			go func() {
				_, _ = io.Copy(io.Discard, cmd.InOrStdin()) // end or error: the parent has gone
				stop()
			}()
		}
		if fds, given := os.LookupEnv(chaos.Variable); given { // by "dev --chaos" alone
			switches, err := chaos.Inherit(fds, cfg.Peer)
			if err != nil {
				return usageError{err}
			}
			defer switches.Close()
			cfg.Network = switches.Network()
		}
		cfg.Memory = fitMemory(cfg.Memory, memory.Detect(), cfg.Logger)
		defer limitHeap(cfg.Memory)()
		var running atomic.Pointer[node.Node]
		defer outliveTerminal(cfg.Logger, func() {
			if n := running.Load(); n != nil {
				reloadNode(n, cfg, cmd.Flag("config").Value.String(), again)
			}
		})()
		if cfg.AwaitAddresses(ctx) != nil {
			return nil // told to stop meanwhile
		}
		n, err := node.New(cfg)
		if err != nil {
			return err
		}
		running.Store(n)
		self := n.Self()
		cfg.Logger.Info("node starts", "name", self.Name, "uuid", self.UUID, "http", self.HTTP, "peer", self.Peer,
			"durability", cfg.Durability.String(), "version", version, "memory", memory.Format(cfg.Memory))
		if cfg.Insecure && !cfg.WithDefaults().Protected() {
			cfg.Logger.Warn("--insecure: whoever reaches the ports can read and write everything")
		}
		defer notifyManager(ctx, os.Getenv("NOTIFY_SOCKET"), n.Ready, cfg.Logger)()
		return n.Run(ctx)
	}
	return cmd
}
