package bulkcmd

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/data/props"
)

// printTypeCommand prints the command that creates a bucket type in the cluster that cmd uses.
func printTypeCommand(cmd *cobra.Command, endpoints []string, name string, properties map[string]any) error {
	document, err := json.Marshal(map[string]any{"props": properties})
	if err != nil {
		return err
	}

	if _, err := props.ParseTypeChange(name, document); errors.Is(err, props.ErrTypeName) {
		output.Warn(cmd.ErrOrStderr(), "the bucket type %s cannot be imported, because %v", output.Printable(name), err)
		return nil
	}

	words := []string{"cartwheel", "type", "create"}
	if cmd.Flags().Changed("endpoint") {
		words = append(words, "--endpoint", strings.Join(endpoints, ","))
	}
	for _, file := range []string{"ca", "cert", "cert-key", "token-file"} {
		if flag := cmd.Flag(file); flag.Changed {
			words = append(words, "--"+file, flag.Value.String())
		}
	}
	if strings.HasPrefix(name, "-") {
		words = append(words, "--")
	}
	words = append(words, name, string(document))

	for i, word := range words {
		words[i] = output.ShellQuote(word)
	}
	output.Warn(cmd.ErrOrStderr(), "the bucket type %s does not exist in Cartwheel; before you set any properties, "+
		"create the type with this command:\n  %s", output.Printable(name), strings.Join(words, " "))
	return nil
}
