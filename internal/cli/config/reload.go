package config

import (
	"io"

	"github.com/spf13/pflag"

	"cartwheel/node"
)

// NewReloader returns a function that reads the node's configuration again, with the current
// content of the configuration file. Call NewReloader before [Read], because Read stores the file's
// values in f, where they would look like command-line flags.
func NewReloader(f *pflag.FlagSet, environment []string) func() (node.Config, error) {
	var given []*pflag.Flag
	f.Visit(func(flag *pflag.Flag) { given = append(given, flag) })
	return func() (node.Config, error) {
		fresh := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		for _, flag := range given {
			fresh.AddFlag(flag) // Read does not modify a flag from the command line
		}
		fresh.AddFlagSet(newFlags())
		return Read(fresh, environment, io.Discard)
	}
}
