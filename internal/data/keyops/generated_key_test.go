package keyops

import (
	"testing"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// The attempts of one POST may reach nodes of different releases.
func TestDerivedKeyNeverChanges(t *testing.T) {
	op := Op{
		Key:         ring.Key{Bucket: "b"},
		RequestID:   vclock.RequestID{1},
		ContentType: "text/plain",
		Meta:        []vclock.Pair{{Name: "a", Value: "b"}},
	}
	if got := op.DeriveKey([]byte("v")); got != "J7LNWNNVEOAADMG2BGESGHBQBC" {
		t.Errorf("the key has changed to %s", got)
	}
}
