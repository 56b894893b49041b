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
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/cli/output"
)

// dropTestBuckets drops the temporary buckets of a run and resets their properties. It stops at the
// first failure, names the remaining buckets, and returns the exit code Partial.
func dropTestBuckets(cmd *cobra.Command, remote *connect.Remote, buckets []client.Bucket) error {
	err := remote.WithClient(func(c *client.Client) error {
		for ; len(buckets) > 0; buckets = buckets[1:] {
			bucket := buckets[0]
			// Use a cutoff in the future, so that all keys are dropped even if the nodes' clocks
			// are ahead.
			if _, err := datacmd.DropWithProgress(cmd, c, bucket, "", client.DropOptions{Before: time.Now().AddDate(1, 0, 0)}); err != nil {
				return err
			}
			if err := resetProperties(cmd.Context(), c, bucket); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		output.Warn(cmd.ErrOrStderr(), `could not drop the test buckets (%s); use "cartwheel bucket drop" to remove %s`,
			errmsg.Brief(err), listBuckets(buckets))
		return exit.Code(exit.Partial)
	}
	return nil
}

// listBuckets lists the buckets as "cartwheel bucket drop" accepts them.
func listBuckets(buckets []client.Bucket) string {
	var names []string
	for _, b := range buckets {
		b.Name = output.ShellQuote(b.Name)
		if b.Type != "" {
			b.Name += " --type " + output.ShellQuote(b.Type)
		}
		names = append(names, b.Name)
	}
	return strings.Join(names, ", ")
}

// resetProperties resets a bucket's properties. It ignores a conflict, which means that the bucket
// has its own n_val: n_val cannot change while the bucket has tombstones. See package throwaway.
func resetProperties(ctx context.Context, c *client.Client, bucket client.Bucket) error {
	err := c.ResetProperties(ctx, bucket)
	if e, ok := errors.AsType[*client.StatusError](err); ok && e.Status == http.StatusConflict {
		return nil
	}
	return err
}
