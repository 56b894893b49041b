package bulkcmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/job"
)

// givenFlags returns the flags that the user has set, as words of a shell, except for those named.
func givenFlags(cmd *cobra.Command, except ...string) (words []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if slices.Contains(except, f.Name) {
			return
		}

		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
			for i, v := range values {
				if strings.ContainsAny(v, `,"`) { // The flag's value is a line of CSV.
					values = slices.Clone(values)
					values[i] = `"` + strings.ReplaceAll(v, `"`, `""`) + `"`
				}
			}
		}
		words = append(words, "--"+f.Name+"="+output.ShellQuote(strings.Join(values, ",")))
	})
	return words
}

// formatResumeCommand returns the end of a message, which gives the command that continues the
// user's load from a position. It names the endpoints, because another shell may have another default.
func formatResumeCommand(cmd *cobra.Command, endpoints []string, from job.Position) string {
	bucket, file := cmd.Flags().Arg(0), cmd.Flags().Arg(1)
	arguments := []string{output.ShellQuote(bucket), output.ShellQuote(file)}
	endpoint := "--endpoint=" + output.ShellQuote(strings.Join(endpoints, ","))
	flags := append(givenFlags(cmd, "resume", "endpoint"), endpoint, "--resume", from.String())

	words := slices.Concat([]string{cmd.CommandPath()}, arguments, flags)
	if cmd.ArgsLenAtDash() >= 0 { // An argument may look like a flag.
		words = slices.Concat([]string{cmd.CommandPath()}, flags, []string{"--"}, arguments)
	}

	if file == "-" {
		return "send the same input, from its start, to: " + strings.Join(words, " ")
	}
	return "run: " + strings.Join(words, " ")
}
