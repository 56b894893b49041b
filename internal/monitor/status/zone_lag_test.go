package status

import (
	"testing"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
)

func TestZoneLag(t *testing.T) {
	members := []ring.Member{{UUID: "e", Zone: "east"}, {UUID: "w", Zone: "west"}, {UUID: "d", Zone: "lost", Dead: true}}
	local := Snapshot{UUID: "e", Members: map[string]Member{"w": {Alive: true}}}
	now, earlier := time.Unix(100, 0), time.Unix(60, 0)
	for name, test := range map[string]struct {
		repair     Repair
		east, west health.Lag
	}{
		"in sync":       {Repair{}, 0, 0},
		"new hints":     {Repair{Hints: []HintBacklog{{Owner: "w"}}}, 0, 1},
		"old hints":     {Repair{Hints: []HintBacklog{{Owner: "w", Since: earlier}}}, 0, 40},
		"removed owner": {Repair{Hints: []HintBacklog{{Owner: "d"}}}, -1, -1},
		"missed writes": {Repair{Dirty: GroupDirty([]antientropy.Pair{{Member: "w", At: now}, {Member: "w", At: earlier}})}, 0, 40},
		"unverified":    {Repair{Verified: []VerifiedReplicas{{Peer: "w", Never: 1}}}, -1, -1},
		"recovering":    {Repair{Unsure: []uint16{1}}, -1, -1},
	} {
		if got := ZoneLag(members, local, test.repair, now); len(got) != 2 || got["east"] != test.east || got["west"] != test.west {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
