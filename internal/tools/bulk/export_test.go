package bulk

import (
	"testing"

	"cartwheel/client"
)

// With a total N and ordinary quorums, each_quorum would make an export fail while one rack is down.
func TestExportReadsEachZoneOnlyIfQuorumsAreLocal(t *testing.T) {
	for _, c := range []struct {
		scope     string
		isPerZone bool
		props     map[string]any
		want      string
	}{
		{client.ScopeCluster, false, map[string]any{"r": "quorum", "w": 1.0}, ""},
		{client.ScopeCluster, false, map[string]any{"r": client.LocalQuorum}, client.EachQuorum},
		{client.ScopeCluster, false, map[string]any{"w": client.LocalQuorum}, client.EachQuorum},
		{client.ScopeCluster, false, map[string]any{"rw": client.LocalQuorum}, client.EachQuorum},
		{client.ScopeCluster, true, nil, client.EachQuorum},
		{client.ScopeCluster, true, map[string]any{"consistent": true}, ""},
		{client.ScopeLocal, true, nil, client.LocalQuorum},
	} {
		if got := readQuorumOfScope(c.scope, c.isPerZone, c.props); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
