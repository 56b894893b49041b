package props

import (
	"slices"
	"testing"

	"cartwheel/internal/base/throwaway"
)

func TestOnlyTheBucketsOfBenchmarksAreNotInUse(t *testing.T) {
	hasOneReplica := func(p Properties) bool { return p.NVal == 1 }
	for bucket, want := range map[string]bool{
		throwaway.Prefix("bench", [4]byte{1, 2, 3, 255}) + "-n1": false,
		"shard-0a1b2c3d-n1":   true,
		"my-throwaway-bucket": true,
	} {
		oneReplica := state{props: map[string]register{nValName: {stamp{1, "n"}, []byte("1")}}}
		s, _ := newSet(Defaults{N: 3}).merge(map[bucketKey]state{newKey("", bucket): oneReplica})
		if slices.ContainsFunc(s.InUse(), hasOneReplica) != want || slices.ContainsFunc(s.InType(""), hasOneReplica) != want {
			t.Errorf("%s must be in use: %v", bucket, want)
		}
	}
}
