// Package bulkcmd has the commands that move many objects into or out of a cluster: load, export, import, backup and
// restore.
package bulkcmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newLoadCmd(env.Remote),
		newExportCmd(env.Remote),
		newImportCmd(env.Remote),
		newBackupCmd(env.Remote),
		newRestoreCmd(env.Remote),
	}
}
