package httpapi_test

import (
	"reflect"
	"testing"
	"time"

	"cartwheel/httpapi"
	. "cartwheel/internal/testkit/apitest"
)

// /cluster shows a node's pending repairs with the names of the members.
func TestClusterShowsRepair(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	get := func() (v struct {
		Members []struct{ Name, Calls string }
		Repair  httpapi.Repair
	}) {
		t.Helper()
		GetJSON(t, a, "/cluster", &v)
		return v
	}
	empty := get().Repair
	want := httpapi.Repair{Hints: []httpapi.Hints{}, Dirty: []httpapi.Dirty{}, Unsure: []uint16{}, Verified: []httpapi.Verified{}}
	if !reflect.DeepEqual(empty, want) {
		t.Errorf("nothing to repair: %+v", empty)
	}

	m := c.CurrentRing.Members()[0]
	c.Snapshot.Members[m.UUID] = httpapi.Member{Alive: true, Silent: true}
	c.RepairStatus = httpapi.Repair{
		Hints:  []httpapi.Hints{{Owner: m.UUID, Count: 3, Bytes: 99, Error: "no answer"}, {Owner: "gone", Count: 2, Bytes: 8}},
		Dirty:  []httpapi.Dirty{{Owner: m.UUID, Partitions: []uint16{1, 9}}},
		Unsure: []uint16{4}, Rebuilding: 2, Exchanges: 1, Rate: 1500.2, Yielding: true,
		Verified: []httpapi.Verified{{Peer: m.UUID, Partitions: 16, Never: 1, Oldest: 1234 * time.Millisecond}},
	}
	got := get()
	want = httpapi.Repair{
		HintsPending: 5,
		Hints: []httpapi.Hints{
			{OwnerName: m.Name, Owner: m.UUID, Count: 3, Bytes: 99, Error: "no answer"}, {OwnerName: "gone", Owner: "gone", Count: 2, Bytes: 8},
		},
		Dirty:  []httpapi.Dirty{{OwnerName: m.Name, Owner: m.UUID, Partitions: []uint16{1, 9}}},
		Unsure: []uint16{4}, Rebuilding: 2, Exchanges: 1, Rate: 1500, Yielding: true,
		Verified: []httpapi.Verified{{PeerName: m.Name, Peer: m.UUID, Partitions: 16, Never: 1, OldestSeconds: 1.2}},
	}
	if !reflect.DeepEqual(got.Repair, want) {
		t.Errorf("got  %+v\nwant %+v", got.Repair, want)
	}
	if got.Members[0].Calls != "open" {
		t.Errorf("an unresponsive member: %+v", got.Members[0])
	}
}
