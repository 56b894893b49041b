package cmdutil

import "github.com/spf13/pflag"

// AddScopeFlag adds --scope to a command that lists, queries or watches.
func AddScopeFlag(f *pflag.FlagSet, scope *string) {
	f.StringVar(scope, "scope", "", "local to read only the node's zone, or cluster to read all zones (default: local if N counts per zone)")
}
