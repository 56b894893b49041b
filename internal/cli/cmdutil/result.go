package cmdutil

import (
	"io"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/output"
)

// PrintResult prints value as indented JSON if asJSON is set, and otherwise prints text.
func PrintResult(cmd *cobra.Command, asJSON bool, value any, text string) error {
	if asJSON {
		return output.PrintJSON(cmd.OutOrStdout(), value)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}
