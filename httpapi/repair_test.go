package httpapi

import (
	"reflect"
	"testing"
	"time"
)

// /cluster shows a node's pending repairs with the names of the members.
func TestClusterShowsRepair(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	get := func() (v struct {
		Members []struct{ Name, Calls string }
		Repair  Repair
	}) {
		t.Helper()
		getJSON(t, a, "/cluster", &v)
		return v
	}
	empty := get().Repair
	want := Repair{Hints: []Hints{}, Dirty: []Dirty{}, Unsure: []uint16{}, Verified: []Verified{}}
	if !reflect.DeepEqual(empty, want) {
		t.Errorf("nothing to repair: %+v", empty)
	}

	m := c.ring.Members()[0]
	c.status.Members[m.UUID] = Member{Alive: true, Silent: true}
	c.repair = Repair{
		Hints:  []Hints{{Owner: m.UUID, Count: 3, Bytes: 99, Error: "no answer"}, {Owner: "gone", Count: 2, Bytes: 8}},
		Dirty:  []Dirty{{Owner: m.UUID, Partitions: []uint16{1, 9}}},
		Unsure: []uint16{4}, Rebuilding: 2, Exchanges: 1, Rate: 1500.2, Yielding: true,
		Verified: []Verified{{Peer: m.UUID, Partitions: 16, Never: 1, Oldest: 1234 * time.Millisecond}},
	}
	got := get()
	want = Repair{
		HintsPending: 5,
		Hints: []Hints{
			{OwnerName: m.Name, Owner: m.UUID, Count: 3, Bytes: 99, Error: "no answer"}, {OwnerName: "gone", Owner: "gone", Count: 2, Bytes: 8},
		},
		Dirty:  []Dirty{{OwnerName: m.Name, Owner: m.UUID, Partitions: []uint16{1, 9}}},
		Unsure: []uint16{4}, Rebuilding: 2, Exchanges: 1, Rate: 1500, Yielding: true,
		Verified: []Verified{{PeerName: m.Name, Peer: m.UUID, Partitions: 16, Never: 1, OldestSeconds: 1.2}},
	}
	if !reflect.DeepEqual(got.Repair, want) {
		t.Errorf("got  %+v\nwant %+v", got.Repair, want)
	}
	if got.Members[0].Calls != "open" {
		t.Errorf("an unresponsive member: %+v", got.Members[0])
	}
}
