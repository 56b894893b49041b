package cmdutil

import (
	"fmt"

	"github.com/spf13/pflag"
)

// AddPrefixFlag adds --prefix to a command that changes data. It refuses two different prefixes,
// of which an ordinary flag would silently keep the last.
func AddPrefixFlag(f *pflag.FlagSet, prefix *string, usage string) {
	f.Var(&prefixValue{prefix: prefix}, "prefix", usage)
}

// prefixValue implements pflag.Value.
type prefixValue struct {
	prefix *string
	isSet  bool
}

func (v *prefixValue) Type() string { return "string" }

func (v *prefixValue) String() string { return *v.prefix }

func (v *prefixValue) Set(text string) error {
	if v.isSet && text != *v.prefix {
		return fmt.Errorf("the prefix %q is already given; run the command once for each prefix", *v.prefix)
	}

	*v.prefix = text
	v.isSet = true
	return nil
}
