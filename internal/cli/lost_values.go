package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// selectingFlags choose the data that a command works on. Given two values, an ordinary flag would silently keep the last.
var selectingFlags = []string{"bucket", "prefix", "key", "value"}

// refuseLostValues makes the flags of cmd and its subcommands refuse the values that they would silently drop.
func refuseLostValues(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		kind := flag.Value.Type()
		if kind == "string" && slices.Contains(selectingFlags, flag.Name) {
			flag.Value = &singleValue{Value: flag.Value}
		}
		if list, isList := flag.Value.(pflag.SliceValue); isList && kind == "stringSlice" {
			flag.Value = singleLine{Value: flag.Value, SliceValue: list}
		}
	})

	for _, sub := range cmd.Commands() {
		refuseLostValues(sub)
	}
}

// singleLine is the value of a flag that takes a list. Package pflag reads only the first line of such a list.
type singleLine struct {
	pflag.Value
	pflag.SliceValue
}

func (v singleLine) Set(text string) error {
	hasSeveralLines := strings.Contains(strings.TrimSpace(text), "\n")
	if hasSeveralLines && !strings.Contains(text, `"`) {
		return errors.New("separate the elements with commas instead of line breaks")
	}
	return v.Value.Set(text)
}

// singleValue is a flag's value that cannot be changed once it is set.
type singleValue struct {
	pflag.Value
	isSet bool
}

func (v *singleValue) Set(text string) error {
	if v.isSet && text != v.String() {
		return fmt.Errorf("%q is already given, and this flag takes only one value", v.String())
	}

	v.isSet = true
	return v.Value.Set(text)
}
