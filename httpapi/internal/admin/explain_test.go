package admin

import (
	"slices"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// The dry run may use a newer ring than the handler, with members that the handler does not know.
func TestDryRunViewOmitsMembersOfANewerRing(t *testing.T) {
	members := []ring.Member{{Name: "n1"}, {Name: "n2"}}
	v := newDryRunView(quorum.DryRun{Asked: []int{1, 2}, StandIns: []int{3}}, members)
	if !slices.Equal(v.Asked, []string{"n2"}) || v.Fallbacks == nil || len(v.Fallbacks) != 0 {
		t.Errorf("asked %q and fallbacks %#v, want n2 and an empty list", v.Asked, v.Fallbacks)
	}
}
