package nodecmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/server/auth"
)

// newConfigCmd returns "config", which groups the commands for a node's configuration file.
func newConfigCmd() *cobra.Command {
	cmd := cmdutil.NewParent("config", "Validate a node's configuration file, or print an example",
		`"cartwheel serve --config FILE" reads a YAML file with one NAME: VALUE pair per line. The names are
those of the flags of "serve".

See docs/reference/configuration.md.`)
	cmd.AddCommand(newConfigCheckCmd(), newConfigExampleCmd())
	return cmd
}

// newConfigCheckCmd returns "config check", which validates a configuration file, and exits with
// code 1 if the file has errors and with code 2 if it cannot be read.
func newConfigCheckCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration file",
		Long: `Validate a configuration file without starting a node, and report each error with its line number.
The command also loads the certificates and tokens that the file names. It ignores flags and
environment variables, and does not check whether host names resolve or ports are free.

The exit code is 0 if the file is valid, 1 if it has errors, and 2 if it cannot be read.`,
		Example: `  cartwheel config check /etc/cartwheel.yaml && systemctl restart cartwheel`,
		Args:    cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := config.ReadFile(args[0])
			if err != nil {
				return exit.UsageError(err)
			}
			missing, ignored, err := config.Check(args[0], data)
			for _, name := range ignored {
				output.Warn(cmd.ErrOrStderr(), "warning: %s has no effect", name)
			}
			if err != nil {
				output.Warn(cmd.ErrOrStderr(), "%s", auth.Redact(err.Error()))
				return exit.Code(exit.Failed)
			}
			summary := args[0] + " is valid"
			if len(missing) > 0 {
				summary += "; a node also needs these settings, which the file does not set: " + strings.Join(missing, ", ")
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), summary)
			return err
		},
	}
}

// newConfigExampleCmd returns "config example", which prints a configuration file that describes
// every setting.
func newConfigExampleCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "example",
		Short: "Print an example configuration file that describes every setting and its default",
		Example: `  cartwheel config example > cartwheel.yaml
  cartwheel serve --config cartwheel.yaml`,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), config.Example())
			return err
		},
	}
}
