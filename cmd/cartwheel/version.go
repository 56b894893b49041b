package main

import (
	"fmt"
	"runtime"

	"cartwheel/internal/verdict"
	"cartwheel/node"

	"github.com/spf13/cobra"
)

func newVersionCmd() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this program and of its formats",
		Args:  arguments(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, formats := cmd.OutOrStdout(), node.Formats()
			if asJSON {
				return printJSON(out, map[string]any{
					"version": version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
					"protocol": formats.Protocol, "disk_format": formats.Disk, "ring_format": formats.Ring, "downgrade_to": verdict.FirstVersion,
				})
			}
			_, err := fmt.Fprintf(out, "cartwheel %s\ngo: %s %s/%s\nprotocol between nodes: %d\ndisk format: %d\nring format: up to %d\n"+
				"downgrade: as far as %s while the ring has format 1; \"cartwheel status\" says what holds for a cluster\n",
				version, runtime.Version(), runtime.GOOS, runtime.GOARCH, formats.Protocol, formats.Disk, formats.Ring, verdict.FirstVersion)
			return err
		},
	}
	addJSONFlag(cmd, &asJSON)
	return cmd
}
