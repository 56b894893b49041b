package benchcmd

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/cli/datacmd"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/output"
)

// cleanUp drops the buckets that a run has made under random names. It names those that stay. The exit code remains
// that of the run.
func cleanUp(cmd *cobra.Command, remote *connect.Remote, buckets []string) {
	err := remote.WithClient(func(c *client.Client) error {
		for ; len(buckets) > 0; buckets = buckets[1:] {
			bucket := client.Bucket{Name: buckets[0]}
			// Nothing is to be spared, whatever the nodes' clocks say.
			if _, err := datacmd.DropWithProgress(cmd, c, bucket, time.Now().AddDate(1, 0, 0)); err != nil {
				return err
			}
			if err := forgetProperties(cmd.Context(), c, bucket); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		output.Warn(cmd.ErrOrStderr(), `could not drop the test buckets (%s); use "cartwheel bucket drop" to remove %s`, errmsg.Brief(err), strings.Join(buckets, ", "))
	}
}

// forgetProperties resets the properties, unless the bucket has an n_val of its own: that stays while it has tombstones.
func forgetProperties(ctx context.Context, c *client.Client, bucket client.Bucket) error {
	err := c.ResetProperties(ctx, bucket)
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status == http.StatusConflict {
		return nil
	}
	return err
}
