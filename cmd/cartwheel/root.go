package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"

	"cartwheel/client"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/server/auth"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// endpointVariable names the environment variable behind --endpoint.
const endpointVariable = config.EndpointVariable

// newRootCmd builds the command line. Every command comes from a constructor of its own;
// those that talk to a running cluster get remote, which is filled in when the flags are read.
func newRootCmd() *cobra.Command {
	var files credentialFiles
	remote := &remote{}
	remote.credentials = sync.OnceValues(func() (credentials, error) {
		found, err := files.read()
		found.warnOfOwn(remote.warned)
		return found, err
	})
	root := &cobra.Command{
		Use:   "cartwheel",
		Short: "An always-writable, leaderless key-value store",
		// Gives the flag --version.
		Version: version,
		Long: `Cartwheel is a distributed key-value store in the style of Amazon's Dynamo. This command runs nodes,
reads and writes data, and manages a cluster. To start a local cluster, run "cartwheel dev".

Help texts refer to the manual in docs/, which is installed in share/doc/cartwheel. For all commands
and flags, see docs/reference/commands.md. For exit codes, see docs/reference/exit-codes.md.`,
		SilenceErrors: true, // reported once, by report
		SilenceUsage:  true,
		Args:          noUnknownCommand,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPaths(cmd, args); err != nil {
				return usageError{err}
			}
			for i, e := range remote.endpoints { // the address of the page, as a browser shows it
				e, _, _ = strings.Cut(e, "/#")
				remote.endpoints[i] = strings.TrimSuffix(strings.TrimSuffix(e, "/"), "/ui")
			}
			return files.refuseForNodes(cmd)
		},
		RunE: requireSubcommand,
	}
	remote.warned = func(text string) { warn(root.ErrOrStderr(), "cartwheel: %s", printable(text)) }
	root.SetFlagErrorFunc(flagError)
	root.PersistentFlags().StringSliceVar(&remote.endpoints, "endpoint", endpointDefault(),
		"comma-separated `URLs` of the nodes to connect to (environment: "+endpointVariable+")")
	// What the environment holds is no default of the program.
	root.PersistentFlags().Lookup("endpoint").DefValue = client.DefaultEndpoint
	files.addFlags(root.PersistentFlags())
	root.AddCommand(
		newGetCmd(remote),
		newPutCmd(remote),
		newDeleteCmd(remote),
		newImportCmd(remote),
		newLoadCmd(remote),
		newExportCmd(remote),
		newBackupCmd(remote),
		newRestoreCmd(remote),
		newKeysCmd(remote),
		newBucketsCmd(remote),
		newBucketCmd(remote),
		newCountCmd(remote),
		newPropsCmd(remote),
		newTypeCmd(remote),
		newStatusCmd(remote),
		newDoctorCmd(remote),
		newTopCmd(remote),
		newClusterCmd(remote),
		newExplainCmd(remote),
		newTombstonesCmd(remote),
		newScrubCmd(remote),
		newDataLossCmd(remote),
		newCheckCmd(remote),
		newBenchCmd(remote),
		newRingCmd(),
		newServeCmd(),
		newConfigCmd(),
		newCertsCmd(),
		newTokenCmd(),
		newDevCmd(remote),
		newChaosCmd(),
		newVersionCmd(),
	)
	root.SetVersionTemplate("cartwheel {{.Version}}\n")
	refuseUnknownTopics(root)
	root.InitDefaultCompletionCmd()
	completeArguments(root, remote)
	return root
}

// refuseUnknownTopics makes "help nope" a usage error like "nope".
func refuseUnknownTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, c := range root.Commands() {
		if c.Name() != "help" {
			continue
		}
		c.Args = func(_ *cobra.Command, topic []string) error {
			if _, rest, err := root.Find(topic); err != nil || len(rest) > 0 {
				return unknownCommand(root, strings.Join(topic, " "))
			}
			return nil
		}
	}
}

// noUnknownCommand validates the arguments of a command that only groups subcommands.
func noUnknownCommand(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return unknownCommand(cmd, args[0])
	}
	return nil
}

// requireSubcommand prints the help of a command that only groups subcommands, and returns a usage error.
func requireSubcommand(cmd *cobra.Command, _ []string) error {
	if err := cmd.Help(); err != nil {
		return err
	}
	return usagef("%q needs one of the commands listed above", cmd.CommandPath())
}

// nodetoolCommands has advice for the commands of Cassandra's nodetool that operators try out of habit.
var nodetoolCommands = map[string]string{
	"repair":       `repair is automatic, and "cartwheel status" shows its progress`,
	"decommission": `use "cartwheel cluster leave NAME"`,
	"removenode":   `use "cartwheel cluster remove NAME"`,
}

// unknownCommand returns a usage error that suggests similar subcommands of parent.
func unknownCommand(parent *cobra.Command, name string) error {
	parent.SuggestionsMinimumDistance = 2
	problem := fmt.Sprintf("unknown command %q for %q", auth.Redact(name), parent.CommandPath()) // name may be a pasted token
	if advice, ok := nodetoolCommands[name]; ok {
		return usagef("%s; %s", problem, advice)
	}
	if near := parent.SuggestionsFor(name); len(near) > 0 {
		return usagef(`%s; did you mean "%s"?`, problem, strings.Join(near, `" or "`))
	}
	return usagef("%s; run %q to list the commands", problem, parent.CommandPath()+" --help")
}

func endpointDefault() []string {
	if v := os.Getenv(endpointVariable); v != "" {
		return strings.Split(v, ",")
	}
	return []string{strings.TrimPrefix(client.DefaultEndpoint, "http://")} // remote.config chooses the scheme
}

// flagError turns a mistake in a flag into a usage error, and says which flag may have been meant.
func flagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		// One dash takes letters: -endpoint says -e first.
		name := strings.TrimLeft(unknown.GetSpecifiedShortnames(), "-")
		if name == "" {
			name = unknown.GetSpecifiedName()
		}
		near := name // as for -r, which is the long flag --r
		if cmd.Flags().Lookup(name) == nil {
			near = config.Nearest(cmd.Flags(), name)
		}
		if near != "" {
			return usagef("%s; did you mean --%s? See %q", flagSentence(err), near, cmd.CommandPath()+" --help")
		}
	}
	return usagef("%s; see %q", flagSentence(err), cmd.CommandPath()+" --help")
}

// flagSentence says what is wrong with a flag in the words of the command line, not in those of Go's parsers.
func flagSentence(err error) string {
	invalid, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err.Error()
	}
	flag, value := invalid.GetFlag(), invalid.GetValue()
	wanted := map[string]string{
		"duration": "a duration such as 500ms, 5s or 2m", "bool": "true or false",
		"int": "a whole number", "int64": "a whole number", "uint64": "a whole number of 0 or more", "float64": "a number",
		"intSlice": "a comma-separated list of whole numbers", "stringToString": "a comma-separated list of NAME=VALUE pairs",
	}[flag.Value.Type()]
	if wanted == "" {
		return fmt.Sprintf("--%s %q: %v", flag.Name, value, errors.Unwrap(invalid))
	}
	return fmt.Sprintf("--%s %q is not %s", flag.Name, value, wanted)
}

// arguments checks the number of arguments, as a usage error that shows the right form.
func arguments(low, high int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < low:
			return usagef("missing arguments; usage: %s", cmd.UseLine())
		case len(args) > high:
			return usagef("unexpected argument %q; usage: %s", args[high], cmd.UseLine())
		}
		return nil
	}
}

// isTerminal reports whether w is a terminal.
func isTerminal(w any) bool {
	if e, ok := w.(*escapingWriter); ok {
		w = e.raw
	}
	f, ok := w.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// warn writes a line to the command's error output, with control characters escaped. A failure to write is ignored.
func warn(w io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintln(w, escapeControls(fmt.Sprintf(format, args...)))
}
