package ring

import (
	"fmt"
	"testing"
)

// The members 0 and 1 are in the zone a, and 2 and 3 in the zone b.
func TestAwaitsHintsFor(t *testing.T) {
	leave := func(members ...int) func(*Document) {
		return func(d *Document) {
			for _, m := range members {
				d.Members[m].Status = StatusLeaving
			}
		}
	}

	for name, test := range map[string]struct {
		change func(*Document)
		want   string // the members whose hints are awaited
	}{
		"join":           {func(d *Document) { d.Members[3].Status = StatusJoining }, "3"},
		"leave":          {leave(3), ""},
		"lower N":        {func(d *Document) { d.NextReplication = Replication{N: 1} }, ""},
		"higher N":       {func(d *Document) { d.NextReplication = Replication{N: 3} }, "0123"},
		"N per zone":     {func(d *Document) { d.NextReplication = Replication{N: 2, PerZone: true} }, "0123"},
		"another weight": {func(d *Document) { d.Members[3].Next = Place{Zone: "b", Weight: 2} }, ""},
		"another zone":   {func(d *Document) { d.Members[3].Next = Place{Zone: "a", Weight: 1} }, "0123"},
		"retiring zone":  {leave(2, 3), ""},
		"lost joiner":    {func(d *Document) { d.Members[3].Status, d.Members[3].Dead = StatusJoining, true }, ""},
	} {
		d := Document{Cluster: "c", Version: 1, Partitions: 1, N: 2, Tokens: 1, Stage: StageSwitching}
		for m, zone := range "aabb" {
			d.Members = append(d.Members, Member{UUID: fmt.Sprint(m), Name: fmt.Sprint("n", m), Zone: string(zone), Weight: 1, Status: StatusMember})
		}
		test.change(&d)

		r, err := New(d)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		got := ""
		for m := range d.Members {
			if r.AwaitsHintsFor(m) {
				got += fmt.Sprint(m)
			}
		}
		if got != test.want {
			t.Errorf("%s: the change awaits the hints for %q, want %q", name, got, test.want)
		}
	}
}
