package cmdutil

import (
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/output"
)

// PrintResult prints raw as indented JSON if asJSON is set, and otherwise prints text.
func PrintResult(cmd *cobra.Command, asJSON bool, raw json.RawMessage, text string) error {
	if asJSON {
		return output.PrintRawJSON(cmd.OutOrStdout(), raw)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}
