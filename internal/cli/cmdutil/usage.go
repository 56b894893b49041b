package cmdutil

import (
	"strings"

	"github.com/spf13/cobra"
)

// boolValues is what pflag appends to each boolean flag in a help text. It would make a plain switch look as if it took a value.
const boolValues = "[=true|false]"

func init() {
	cobra.AddTemplateFunc("hideBoolValues", func(flags string) string {
		return strings.ReplaceAll(flags, boolValues, strings.Repeat(" ", len(boolValues)))
	})
}

// ShowSwitchesPlainly makes the help texts of cmd and its subcommands show each boolean flag with its name alone.
func ShowSwitchesPlainly(cmd *cobra.Command) {
	cmd.SetUsageTemplate(strings.ReplaceAll(cmd.UsageTemplate(), ".FlagUsages ", ".FlagUsages | hideBoolValues "))
}
