// Package clustercmd has the commands that change the members of a cluster, control rebalancing, and simulate a ring.
package clustercmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newClusterCmd(env.Remote),
		newRingCmd(),
	}
}
