// Package devcmd has the commands that run a local cluster for development and inject faults into it: dev and chaos.
package devcmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newDevCmd(env.Remote),
		newChaosCmd(),
	}
}
