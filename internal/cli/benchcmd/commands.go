// Package benchcmd has the commands that put a cluster under load: bench measures its performance, and check tests
// its consistency.
package benchcmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newBenchCmd(env.Remote, env.Version),
		newCheckCmd(env.Remote),
	}
}
