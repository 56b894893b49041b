package cmdutil

import (
	"github.com/spf13/pflag"

	"cartwheel/client"
)

// AddScopeFlag adds --scope to a command that lists or queries. The default covers all zones, because one zone may
// lack the recent writes of the others.
func AddScopeFlag(f *pflag.FlagSet, scope *string) {
	f.StringVar(scope, "scope", client.ScopeCluster, "cluster to read all zones, or local to read only the node's zone")
}
