package main

import (
	"iter"

	"cartwheel/client"

	"github.com/spf13/cobra"
)

func newBucketsCmd(remote *remote) *cobra.Command {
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
		Args: arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return remote.list(cmd, opts, asJSON, "buckets", func(c *client.Client) iter.Seq2[string, error] {
				return c.Buckets(cmd.Context(), typ, opts)
			})
		},
	}
	addJSONFlag(cmd, &asJSON)
	addListFlags(cmd.Flags(), &typ, &opts)
	return cmd
}
