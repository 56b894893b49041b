package bulkcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/bulk"
	"cartwheel/internal/tools/recordfile"
)

// checkFormat returns a usage error if the flags that describe the input are invalid or contradict each other.
func checkFormat(cmd *cobra.Command, o recordfile.Options) error {
	hasNumbers := len(o.Numbers) > 0
	selectsValue := o.Columns || o.Value != "" || hasNumbers
	switch {
	case o.From != "" && o.From.Describe() == "":
		return exit.Usagef("--from %q is not mongodb, dynamodb or couchdb, nor consul or etcd; other JSON and CSV files need no --from", o.From)
	case o.From.IsKeyValueStore() && (selectsValue || o.Key != ""):
		return exit.Usagef("--from %s keeps each key and value, and cannot be combined with --key, --columns, --value or --numbers; %s",
			o.From, recommendCommand(cmd, o.From, ""))
	case o.From != "" && selectsValue:
		return exit.Usagef("--from stores whole documents, and cannot be combined with --columns, --value or --numbers; %s",
			recommendCommand(cmd, o.From, o.Key))
	case o.From == recordfile.DynamoDB && o.Key == "":
		return exit.Usagef("a DynamoDB export does not say which attributes form the key; %s", recommendCommand(cmd, o.From, ""))
	case o.Columns && o.Value != "":
		return exit.Usagef("--columns cannot be combined with --value; use --columns to store all columns, or --value to store one")
	case hasNumbers && o.Value != "":
		return exit.Usagef("--numbers stores all columns as one JSON object, and cannot be combined with --value")
	case o.Decimal != "" && o.Decimal != recordfile.DecimalPoint && o.Decimal != recordfile.DecimalComma:
		return exit.Usagef("--decimal %q is not point or comma", o.Decimal)
	case o.Decimal != "" && !hasNumbers:
		return exit.Usagef("--decimal applies only to numeric columns; name those columns with --numbers")
	}
	return nil
}

// formatSuggestion returns the message for an input that looks like the export of another database.
func formatSuggestion(cmd *cobra.Command, name string, s *recordfile.Suggestion) string {
	if s.From.IsKeyValueStore() {
		return fmt.Sprintf("%s looks like %s, whose data is in base64; to store the decoded data in an empty bucket, %s",
			name, s.From.Describe(), recommendCommand(cmd, s.From, ""))
	}
	return fmt.Sprintf("%s looks like %s; to store its documents as plain JSON in an empty bucket, %s",
		name, s.From.Describe(), recommendCommand(cmd, s.From, s.Key))
}

// recommendCommand returns the end of a message, which gives the user's command line with the right flags for an export of the
// database. key may be empty.
func recommendCommand(cmd *cobra.Command, from recordfile.Database, key string) string {
	flags := cmd.Flags()
	words := []string{cmd.CommandPath(), output.ShellQuote(flags.Arg(0)), output.ShellQuote(flags.Arg(1)), "--from", string(from)}
	// With a key that is not unique, --replace would discard records.
	words = append(words, givenFlags(cmd, "from", "key", "value", "columns", "numbers", "decimal", "literal-quotes", "replace", "resume")...)
	switch {
	case key != "":
		words = append(words, "--key", output.ShellQuote(key))
	case from == recordfile.DynamoDB:
		words = append(words, "--key PARTITION_KEY")
	}
	if from == recordfile.DynamoDB && !strings.Contains(key, ",") {
		return "run (with --key PARTITION_KEY,SORT_KEY if the table has a sort key): " + strings.Join(words, " ")
	}
	return "run: " + strings.Join(words, " ")
}

// formatRepeats returns the warning about records that have the same key as an earlier record.
func formatRepeats(r bulk.Repeats, replace bool) string {
	count := output.Plural(r.Count, "repetition")
	if r.Partial {
		count = "at least " + count
	}
	outcome := ""
	if replace {
		outcome = ", and only the last record of each key was kept"
	}
	return fmt.Sprintf("%s: an earlier record has the same key (%s in the input)%s; to keep such records apart, "+
		"load the file into an empty bucket with a unique key, which can have several fields, as in --key FIELD,FIELD", r.First, count, outcome)
}
