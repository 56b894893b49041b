// Package statuscmd has the commands that show the health and the state of a cluster, such as status, doctor, top and
// explain.
package statuscmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newStatusCmd(env.Remote),
		newDoctorCmd(env.Remote),
		newTopCmd(env.Remote),
		newExplainCmd(env.Remote),
		newTombstonesCmd(env.Remote),
		newScrubCmd(env.Remote),
		newDataLossCmd(env.Remote),
	}
}
