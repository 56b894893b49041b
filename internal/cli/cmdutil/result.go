package cmdutil

import (
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/output"
)

// PrintResult prints what was done.
func PrintResult(cmd *cobra.Command, asJSON bool, raw json.RawMessage, text string) error {
	if asJSON {
		return output.PrintRawJSON(cmd.OutOrStdout(), raw)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}
