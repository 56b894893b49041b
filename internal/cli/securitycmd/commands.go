// Package securitycmd has the commands that manage TLS certificates and access tokens. They work on local files and
// never contact a node.
package securitycmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newCertsCmd(),
		newTokenCmd(),
	}
}
