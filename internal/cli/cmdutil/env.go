// Package cmdutil has the building blocks that several groups of commands use: common flags, argument checks, prompts
// and the reading of standard input.
package cmdutil

import (
	"cartwheel/internal/cli/connect"
)

// Env holds what the root command provides to its subcommands.
type Env struct {
	// Remote is the cluster that the global flags select. The flags are parsed after the commands have been built, so
	// use Remote only while a command runs.
	Remote *connect.Remote
	// Version is the version of the binary.
	Version string
}
