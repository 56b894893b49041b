package cmdutil

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const negativeNumbersAnnotation = "negative-numbers"

// AllowNegativeNumbers makes an argument such as -5 an argument of cmd instead of an unknown flag. The command must not
// have short flags that take a value.
func AllowNegativeNumbers(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[negativeNumbersAnnotation] = "true"
}

// ProtectNegativeNumbers returns the command line that root should parse in place of args. If the command allows negative
// numbers, its flags come first, followed by "--" and its arguments. Other command lines stay as they are.
func ProtectNegativeNumbers(root *cobra.Command, args []string) []string {
	cmd, rest, err := root.Find(args)
	if err != nil || cmd.Annotations[negativeNumbersAnnotation] == "" {
		return args // the parser reports the error
	}
	var flags, positional []string
	for i := 0; i < len(rest); i++ {
		switch arg := rest[i]; {
		case arg == "--":
			positional, i = append(positional, rest[i+1:]...), len(rest)
		case len(arg) < 2 || arg[0] != '-' || arg[1] >= '0' && arg[1] <= '9':
			positional = append(positional, arg)
		case !takesNextArgument(cmd, arg):
			flags = append(flags, arg)
		case i+1 == len(rest):
			return slices.Concat(commandWords(cmd), flags, []string{arg}) // the parser reports the missing value
		default:
			flags = append(flags, arg, rest[i+1])
			i++
		}
	}
	return slices.Concat(commandWords(cmd), flags, []string{"--"}, positional)
}

// takesNextArgument reports whether arg is a long flag of cmd whose value is the next argument.
func takesNextArgument(cmd *cobra.Command, arg string) bool {
	name, isLong := strings.CutPrefix(arg, "--")
	flag := cmd.Flag(name)
	return isLong && flag != nil && flag.NoOptDefVal == ""
}

// commandWords returns the arguments that select cmd.
func commandWords(cmd *cobra.Command) []string { return strings.Fields(cmd.CommandPath())[1:] }
