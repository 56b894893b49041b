// Package datacmd has the commands that read and write single keys, list keys and buckets, and manage buckets and
// bucket types.
package datacmd

import (
	"github.com/spf13/cobra"

	"cartwheel/internal/cli/cmdutil"
)

// Commands returns the top-level commands of this group.
func Commands(env cmdutil.Env) []*cobra.Command {
	return []*cobra.Command{
		newGetCmd(env.Remote),
		newPutCmd(env.Remote),
		newIncrCmd(env.Remote),
		newUpdateCmd(env.Remote),
		newDeleteCmd(env.Remote),
		newKeysCmd(env.Remote),
		newBucketsCmd(env.Remote),
		newBucketCmd(env.Remote),
		newCountCmd(env.Remote),
		newPropsCmd(env.Remote),
		newTypeCmd(env.Remote),
	}
}
