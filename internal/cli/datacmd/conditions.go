package datacmd

import (
	"errors"
	"strconv"

	"github.com/spf13/pflag"
)

// addIfVersionFlag adds --if-version. It rejects 0, which is no version of a value.
func addIfVersionFlag(f *pflag.FlagSet, version **uint64) {
	f.Func("if-version", "write only if the key has this `version`, or else exit with code 7; needs a consistent type",
		func(text string) error {
			number, err := strconv.ParseUint(text, 10, 63)
			if err != nil || number == 0 {
				return errors.New(`use the version that "cartwheel get --json" shows, which is a number above 0`)
			}

			*version = &number
			return nil
		})
}
