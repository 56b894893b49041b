package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cartwheel/internal/cli/config"
)

// checkPaths applies [config.CheckPath] to every flag and argument that the command's help calls a
// file, directory or path. Credentials and the settings of a node can also come from the
// environment, so they are checked where they are read.
func checkPaths(cmd *cobra.Command, args []string) error {
	isPath := func(name string) bool {
		return slices.Contains([]string{"file", "dir", "directory", "path"}, strings.TrimSuffix(strings.ToLower(name), "|-"))
	}
	var errs []error
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if name, _ := pflag.UnquoteUsage(flag); isPath(name) && cmd.Root().PersistentFlags().Lookup(flag.Name) == nil {
			errs = append(errs, config.CheckPath("--"+flag.Name, flag.Value.String()))
		}
	})
	for i, name := range argumentNames(cmd) {
		if i < len(args) && isPath(name) {
			errs = append(errs, config.CheckPath("argument", args[i]))
		}
	}
	return errors.Join(errs...)
}
