// Package cli is the cartwheel command line. It builds the root command from the groups of commands, which are the
// subpackages whose names end in "cmd". A command reads flags and environment variables, calls other packages to do
// the work, and prints the result.
//
// To add a command, write its constructor in a new file of its group, and add one line to the group's list, such as
// datacmd/commands.go.
// Then regenerate docs/reference/commands.md with "go test ./internal/cli -run TestCommandReference -update".
//
// The groups share the packages cmdutil (common flags, argument checks and prompts), connect (the connection to a
// cluster), output (tables, progress and escaping), errmsg (error messages), exit (exit codes) and config (the
// settings of a node).
package cli

import (
	"cmp"
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/benchcmd"
	"cartwheel/internal/cli/bulkcmd"
	"cartwheel/internal/cli/clustercmd"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/datacmd"
	"cartwheel/internal/cli/devcmd"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/nodecmd"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/cli/securitycmd"
	"cartwheel/internal/cli/statuscmd"
)

// Run executes one command line and returns the exit code. Control characters in messages to stdout
// are escaped.
func Run(ctx context.Context, version string, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	root := newRootCmd(version)
	root.SetIn(stdin)
	root.SetOut(output.NewEscapingWriter(stdout))
	root.SetErr(stderr)
	root.SetArgs(cmdutil.ProtectNegativeNumbers(root, args))
	return exit.Report(stderr, root.ExecuteContext(ctx))
}

// groups has the Commands function of each group of commands.
var groups = []func(cmdutil.Env) []*cobra.Command{
	datacmd.Commands,
	bulkcmd.Commands,
	statuscmd.Commands,
	clustercmd.Commands,
	nodecmd.Commands,
	securitycmd.Commands,
	devcmd.Commands,
	benchcmd.Commands,
}

// newRootCmd builds the command tree.
func newRootCmd(version string) *cobra.Command {
	root := &cobra.Command{
		Use:   "cartwheel",
		Short: "An always-writable, leaderless key-value store",
		// Setting Version makes cobra add the flag --version.
		Version: version,
		Long: `Cartwheel is a distributed key-value store in the style of Amazon's Dynamo. This command runs nodes,
reads and writes data, and manages a cluster. To start a local cluster, run "cartwheel dev".

Help texts refer to the manual in docs/, which is installed in share/doc/cartwheel. For all commands
and flags, see docs/reference/commands.md. For exit codes, see docs/reference/errors-and-limits.md#exit-codes.`,
		SilenceErrors: true, // exit.Report prints the error
		SilenceUsage:  true,
		Args:          cmdutil.NoUnknownCommand,
		RunE:          cmdutil.RequireSubcommand,
	}
	remote := connect.NewRemote(root.PersistentFlags(), func(text string) {
		output.Warn(root.ErrOrStderr(), "cartwheel: %s", output.Printable(text))
	})
	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := cmp.Or(checkNotEmpty(cmd, args), checkPaths(cmd, args)); err != nil {
			return exit.UsageError(err)
		}
		return remote.Prepare(cmd)
	}
	root.SetFlagErrorFunc(cmdutil.FlagError)
	cmdutil.ShowSwitchesPlainly(root)
	for _, commands := range groups {
		root.AddCommand(commands(cmdutil.Env{Remote: remote, Version: version})...)
	}
	root.SetVersionTemplate("cartwheel {{.Version}}\n")
	refuseLostValues(root)
	rejectUnknownHelpTopics(root)
	root.InitDefaultCompletionCmd()
	patchCompletionScripts(root)
	registerCompletions(root, remote)
	return root
}

// rejectUnknownHelpTopics makes "cartwheel help nope" a usage error, like "cartwheel nope".
func rejectUnknownHelpTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() != "help" {
			continue
		}
		c.Args = func(_ *cobra.Command, topic []string) error {
			if _, rest, err := root.Find(topic); err != nil || len(rest) > 0 {
				return cmdutil.UnknownCommand(root, strings.Join(topic, " "))
			}
			return nil
		}
	}
}
