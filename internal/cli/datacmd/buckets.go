package datacmd

import (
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
cannot be listed, the command fails and the list is incomplete.`,
		Example: `  cartwheel buckets
  cartwheel buckets --type baskets --sort`,
		Args: cmdutil.RangeArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printList(cmd, remote, opts, asJSON, "buckets", func(c *client.Client) iter.Seq2[string, error] {
				return c.Buckets(cmd.Context(), typ, opts)
			})
		},
	}
	cmdutil.AddJSONFlag(cmd, &asJSON)
	addListFlags(cmd.Flags(), &typ, &opts)
	return cmd
}
