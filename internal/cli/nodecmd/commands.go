// Package nodecmd has the commands that run a node, probe it, validate its configuration file, and print the version of the
// binary.
package nodecmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newServeCmd(env.Version),
		newProbeCmd(),
		newConfigCmd(),
		newVersionCmd(env.Version),
	}
}
