package datacmd

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
	"cartwheel/internal/tools/job"
)

// countJSON is the output of "count --json".
type countJSON struct {
	Type   string `json:"type"`
	Bucket string `json:"bucket"`
	Count  int64  `json:"count"`
}

// newCountCmd returns "count", which prints the number of keys in a bucket.
func newCountCmd(remote *connect.Remote) *cobra.Command {
	var (
		bucket client.Bucket
		opts   client.ListOptions
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "count BUCKET",
		Short: "Count the keys in a bucket",
		Long: `Print the number of keys in a bucket. The nodes scan the bucket but do not transfer the keys. If
some partitions cannot be counted, the command fails without printing a number. The exit code is 7 if
the number may lack writes that only unreachable members have.`,
		Example: `  cartwheel count fruit
  cartwheel count fruit --prefix a --json`,
		Args: cmdutil.RangeArgs(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			bucket.Name = args[0]
			return remote.WithClient(func(c *client.Client) error {
				n, err := countKeys(cmd.Context(), c, bucket, opts)
				if err != nil && !isPartialResult(err) {
					return err
				}
				if n == 0 {
					defer remote.NoteIfBucketIsElsewhere(cmd.Context(), bucket)
				}
				result := countJSON{cmp.Or(bucket.Type, "default"), bucket.Name, n}
				return cmp.Or(cmdutil.PrintResult(cmd, asJSON, result, fmt.Sprintln(n)), err)
			})
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	addCountFlags(cmd.Flags(), &bucket.Type, &opts)
	return cmd
}

// countKeys is like Client.Count, and returns a partial count if the full one could miss writes.
func countKeys(ctx context.Context, c *client.Client, bucket client.Bucket, opts client.ListOptions) (n int64, err error) {
	err = job.StrictFirst(func(isPartial bool) (err error) {
		opts.Partial = isPartial
		n, err = c.Count(ctx, bucket, opts)
		return err
	})
	return n, err
}
