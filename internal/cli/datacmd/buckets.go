package datacmd

import (
	"context"
	"iter"

	"github.com/spf13/cobra"

	"cartwheel/client"
	"cartwheel/internal/cli/cmdutil"
	"cartwheel/internal/cli/connect"
)

// newBucketsCmd returns "buckets", which lists the buckets of one type that contain at least one
// key.
func newBucketsCmd(remote *connect.Remote) *cobra.Command {
	var (
		typ    string
		opts   client.ListOptions
		asJSON bool
	)
	cmd := &cobra.Command{
		Use:   "buckets",
		Short: "List the buckets that contain at least one key",
		Long: `Print the buckets of one bucket type that contain at least one key, one per line. If some partitions
cannot be listed, the command fails and the list is incomplete. The exit code is 7 if the list may
lack writes that only unreachable members have. A note names other types with buckets.`,
		Example: `  cartwheel buckets
  cartwheel buckets --type baskets --sort`,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := printList(cmd, remote, client.Bucket{}, opts, asJSON, "buckets", func(c *client.Client, opts client.ListOptions) iter.Seq2[string, error] {
				return c.Buckets(cmd.Context(), typ, opts)
			})
			if err == nil {
				first := client.ListOptions{Prefix: opts.Prefix, Start: opts.Start, Scope: opts.Scope, Limit: 1, Partial: true}
				remote.NoteOtherTypes(cmd.Context(), typ, "there are buckets", func(ctx context.Context, c *client.Client, other string) bool {
					if typ == "" && other == "default" { // Without --type, the note is due even if the list is not empty.
						return false
					}
					page, err := c.BucketsPage(ctx, other, first)
					return err == nil && len(page.Names) > 0
				})
			}
			return err
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	addListFlags(cmd.Flags(), &typ, &opts)
	return cmd
}
