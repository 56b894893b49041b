package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An empty flag or argument usually comes from an unset variable or a failed command. A command would take it for a
// missing one, and act on another bucket type, or on other values, than the user means.

// checkNotEmpty returns an error for each flag and argument that is empty, unless an empty text has a meaning there.
func checkNotEmpty(cmd *cobra.Command, args []string) error {
	if cmd.Name() == cobra.ShellCompRequestCmd {
		return nil // The last argument is the word that the shell completes.
	}

	var errs []error
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if isEmpty(flag) && !mayBeEmpty(cmd, flag) {
			errs = append(errs, fmt.Errorf("--%s is empty; give it a value, or omit it", flag.Name))
		}
	})

	for i, arg := range args {
		if arg == "" && !isContent(cmd, i) {
			errs = append(errs, fmt.Errorf("argument %d is empty; usage: %s", i+1, cmd.UseLine()))
		}
	}
	return errors.Join(errs...)
}

// isEmpty reports whether a flag of text is empty, or has an empty element. Flags of other kinds refuse that when they are parsed.
func isEmpty(flag *pflag.Flag) bool {
	if list, isList := flag.Value.(pflag.SliceValue); isList {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}

	text := flag.Value.String()
	if flag.Name == "context" { // The commands ignore the white space around a context.
		text = strings.TrimSpace(text)
	}
	return flag.Value.Type() == "string" && text == ""
}

// mayBeEmpty reports whether an empty value of the flag has a meaning.
func mayBeEmpty(cmd *cobra.Command, flag *pflag.Flag) bool {
	// An empty setting of a node overrides the configuration file, and the node validates the result.
	isNodeSetting := cmd.Flags().Lookup("peer") != nil

	// Every key has the empty prefix, and follows the empty text. The commands that change data refuse an empty prefix themselves.
	isBound := slices.Contains([]string{"prefix", "start", "after"}, flag.Name)

	return isNodeSetting || isBound
}

// isContent reports whether argument i is a value to store, or an argument of the program that "lock" runs.
func isContent(cmd *cobra.Command, i int) bool {
	switch cmd.CommandPath() {
	case "cartwheel put":
		return i == 2
	case "cartwheel lock":
		return i > 2
	}
	return false
}
