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
		env.Remote.WithSessionFlag(newGetCmd(env.Remote)),
		env.Remote.WithSessionFlag(newPutCmd(env.Remote)),
		env.Remote.WithSessionFlag(newIncrCmd(env.Remote)),
		env.Remote.WithSessionFlag(newUpdateCmd(env.Remote)),
		env.Remote.WithSessionFlag(newDeleteCmd(env.Remote)),
		newLockCmd(env.Remote),
		newKeysCmd(env.Remote),
		newQueryCmd(env.Remote),
		newIndexCmd(env.Remote),
		newWatchCmd(env.Remote),
		newBucketsCmd(env.Remote),
		newBucketCmd(env.Remote),
		newCountCmd(env.Remote),
		newPropsCmd(env.Remote),
		newTypeCmd(env.Remote),
	}
}
