package config

import (
	"io"

	"github.com/spf13/pflag"

	"cartwheel/node"
)

// Again returns a function that reads the settings anew, with the file as it is then. Call Again before [Read]: that
// fills f, and the file's old values would count as flags.
func Again(f *pflag.FlagSet, environment []string) func() (node.Config, error) {
	var given []*pflag.Flag
	f.Visit(func(flag *pflag.Flag) { given = append(given, flag) })
	return func() (node.Config, error) {
		fresh := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		for _, flag := range given {
			fresh.AddFlag(flag) // Read leaves a flag alone that the command line gave
		}
		fresh.AddFlagSet(newFlags())
		return Read(fresh, environment, io.Discard)
	}
}
