package admin

import (
	"slices"
	"testing"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// The dry run may use a newer ring than the handler, with members that the handler does not know.
func TestDryRunViewOmitsMembersOfANewerRing(t *testing.T) {
	members := []ring.Member{{Name: "n1"}, {Name: "n2"}}
	v := newDryRunView(quorum.DryRun{Asked: []int{1, 2}, StandIns: []int{3}}, members)
	if !slices.Equal(v.Asked, []string{"n2"}) || v.Fallbacks == nil || len(v.Fallbacks) != 0 {
		t.Errorf("asked %q and fallbacks %#v, want n2 and an empty list", v.Asked, v.Fallbacks)
	}
}

func TestDigestShowsDifferentValuesWithOneDot(t *testing.T) {
	digest := func(value string) string {
		dot := vclock.Dot{Actor: vclock.Actor{Run: 1, Epoch: 1}, Counter: 1}
		o := vclock.Object{Clock: vclock.Clock{dot}, Siblings: []vclock.Sibling{{Dot: dot, Value: []byte(value)}}}
		return newOwnerView(ring.Member{}, true, quorum.OwnerReplica{Object: o}, time.Now()).Digest
	}
	if anna, again, bert := digest("anna"), digest("anna"), digest("bert"); len(anna) != 16 || anna != again || anna == bert {
		t.Errorf("the digests of anna, anna and bert are %s, %s and %s", anna, again, bert)
	}
}
