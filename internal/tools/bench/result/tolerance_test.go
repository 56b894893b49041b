package result

import "testing"

func TestToleratedFailures(t *testing.T) {
	cluster := Cluster{Members: 6, Zones: map[string]int{"a": 3, "b": 3}}
	for _, tc := range []struct {
		levels      Levels
		consistency string
		r, w, want  int
	}{
		{Levels{N: 5}, "", 3, 3, 2},
		{Levels{N: 5}, "", 2, 4, 1},
		{Levels{N: 6, R: LocalQuorum, W: LocalQuorum}, "", 2, 2, 1},
		{Levels{N: 6, R: "1", W: EachQuorum}, "", 1, 4, 1},
		{Levels{N: 3, PerZone: true}, "", 1, 1, 2},
		{Levels{N: 3, PerZone: true, W: EachQuorum}, "", 2, 4, 1},
		{Levels{N: 3, PerZone: true, W: AllReplicas}, "", 1, 6, 0},
		{Levels{N: 3, PerZone: true}, "linearizable", 4, 4, 2},
	} {
		c := Cell{Levels: tc.levels, Consistency: tc.consistency, EffectiveR: tc.r, EffectiveW: tc.w}
		if got := c.ToleratedFailures(cluster); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}
