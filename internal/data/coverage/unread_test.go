package coverage

import (
	"fmt"
	"slices"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Members 0 to 4 are in the zone a, and 5 to 9 in the zone b. Members 10 and 11 are force-removed, and 12 is joining.
func newUnreadRing(t *testing.T) *ring.Ring {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1}
	for m, zone := range "aaaaabbbbbaaa" {
		name := fmt.Sprintf("n%02d", m)
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Zone: string(zone), Weight: 1, Status: ring.StatusMember})
	}
	d.Members[10].Dead = true
	d.Members[11].Dead = true
	d.Members[12].Status = ring.StatusJoining

	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMayMissWrites(t *testing.T) {
	type bucket = props.Properties
	r := newUnreadRing(t)
	three, six := []int{0, 1, 5}, []int{0, 1, 2, 5, 6, 7}

	for _, test := range []struct {
		name         string
		owners       []int
		zone         string
		change       func(*bucket)
		safe, unsafe [][]int // sets of unread members
	}{
		{"defaults", three, "", func(*bucket) {}, [][]int{{}, {0}, {5}, {3}, {10, 11}, {0, 12}}, [][]int{{0, 9}, {3, 4}, {0, 10}}},
		{"n=6", six, "", func(*bucket) {}, [][]int{{0, 3, 4}}, [][]int{{0, 3, 4, 9}}},
		{"w=1", three, "", func(b *bucket) { b.W = 1 }, [][]int{{}}, [][]int{{0}, {3}}},
		{"w=all leaves deletes", three, "", func(b *bucket) { b.W = props.All }, [][]int{{0}}, [][]int{{0, 3}}},
		{"w=rw=all", three, "", func(b *bucket) { b.W, b.RW = props.All, props.All }, [][]int{{0, 3}}, [][]int{{0, 3, 4}}},
		{"pw=1", three, "", func(b *bucket) { b.PW = 1 }, [][]int{{3, 4}}, [][]int{{0, 3}}},
		{"strict", three, "", func(b *bucket) { b.SloppyQuorum = false }, [][]int{{0, 3, 4}}, [][]int{{0, 1}}},
		{"consistent", three, "", func(b *bucket) { b.Consistent = true }, [][]int{{0, 3, 4}}, nil},
		{"local", six, "", func(b *bucket) { b.W = props.LocalMajority }, [][]int{{0, 5}, {3, 9}}, [][]int{{0, 3}, {8, 9}}},
		{"each", six, "", func(b *bucket) { b.W = props.EachMajority }, [][]int{{0, 3, 4, 9}}, [][]int{{0, 3, 8, 9}}},
		{"each for puts", six, "", func(b *bucket) { b.W, b.RW = props.EachMajority, 1 }, nil, [][]int{{0}}},
		{"each for deletes", six, "", func(b *bucket) { b.W, b.RW = 1, props.EachMajority }, nil, [][]int{{0}}},
		{"per zone", six, "", func(b *bucket) { b.PerZone, b.W = true, 2 }, [][]int{{0, 5}}, [][]int{{0, 3}, {8, 9}}},
		{"formerly per zone", six, "", func(b *bucket) { b.WasPerZone = true }, [][]int{{0, 5}}, [][]int{{0, 3}}},
		{"a zone without owners", six[:3], "", func(b *bucket) { b.PerZone = true }, [][]int{{0, 9}}, [][]int{{0, 3}}},
		{"local scan", six, "a", func(b *bucket) { b.PerZone = true }, [][]int{{0, 5, 6, 7, 8}}, [][]int{{0, 3}}},
	} {
		b := bucket{NVal: len(test.owners), W: props.Majority, RW: props.Majority, DW: props.Majority, DWFollowsW: true, SloppyQuorum: true}
		test.change(&b)

		for i, unread := range slices.Concat(test.safe, test.unsafe) {
			read := slices.DeleteFunc(slices.Clone(test.owners), func(m int) bool { return slices.Contains(unread, m) })
			reading := Reading{Ring: r, Zone: test.zone, Owners: test.owners, Read: read, Unreachable: unread}
			if got, want := reading.MayMissWrites(b), i >= len(test.safe); got != want {
				t.Errorf("%s without the members %v: got %v, want %v", test.name, unread, got, want)
			}
		}
	}
}

// The zone a is retiring. Its nodes may not know of the switch yet, and can then acknowledge a write
// among themselves, with hints for the next owners in the other zones.
func TestRetiringZoneMayHaveWrites(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1, Stage: ring.StageSwitching}
	for m, zone := range "aaabbbcccc" {
		name := fmt.Sprintf("n%02d", m)
		status := map[rune]ring.Status{'a': ring.StatusLeaving, 'b': ring.StatusMember, 'c': ring.StatusMember}[zone]
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Zone: string(zone), Weight: 1, Status: status})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}

	for _, test := range []struct {
		zone        string
		unreachable []int
		want        bool
	}{
		{"", []int{0}, true},
		{"", []int{5}, false},
		{"", []int{0, 1}, true},
		{"", []int{0, 5}, true},
		{"", []int{5, 6}, true},
		{"c", []int{6, 9}, true},
		{"c", []int{9}, false},
		{"b", []int{0, 1, 2}, false}, // A local list promises only the writes of its own zone.
	} {
		former := []int{0, 1, 2, 3, 4, 5, 6, 7, 8}
		owners := former[3:]
		read := slices.DeleteFunc(slices.Clone(owners), func(m int) bool { return slices.Contains(test.unreachable, m) })
		bucket := props.Properties{NVal: 3, PerZone: true, W: props.Majority, RW: props.Majority, DWFollowsW: true, SloppyQuorum: true}

		reading := Reading{Ring: r, Zone: test.zone, Owners: owners, FormerOwners: former, Read: read, Unreachable: test.unreachable}
		if got := reading.MayMissWrites(bucket); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

// The zone a has the members 0 to 2, the zone b has 3 to 8, and the zone c has 9 to 11.
func TestMayMissWritesDuringAChange(t *testing.T) {
	type bucket = props.Properties
	perZone := func(b *bucket) { b.PerZone, b.W = true, 2 }
	local := func(b *bucket) { b.W = props.LocalMajority }
	zonesAB := []int{0, 1, 2, 3, 4, 5}

	for _, test := range []struct {
		name           string
		statusOfC      ring.Status
		former, owners []int
		zone           string
		change         func(*bucket)
		safe, unsafe   [][]int // sets of unreachable members
	}{
		{"same quorum", ring.StatusMember, []int{0, 1, 2}, []int{1, 2, 3}, "", func(*bucket) {}, [][]int{{0}, {1}}, [][]int{{0, 1}}},
		{"raised quorum", ring.StatusMember, []int{0, 1, 2}, zonesAB, "", func(*bucket) {}, [][]int{{0}}, [][]int{{0, 1}, {0, 9}}},
		{"raised strict quorum", ring.StatusMember, []int{0}, []int{0, 1, 2}, "", func(b *bucket) { b.SloppyQuorum = false }, [][]int{{0}}, nil},
		{"total N over zones", ring.StatusMember, []int{0, 1, 3}, []int{0, 1, 4}, "", func(*bucket) {}, [][]int{{3}}, nil},
		{"local quorum of a retiring zone", ring.StatusLeaving, []int{3, 4, 5, 9, 10, 11}, []int{3, 4, 5, 6, 7, 8}, "", local, [][]int{{3}}, [][]int{{9}}},
		{"zone that stays without owners", ring.StatusMember, zonesAB, zonesAB, "", local, [][]int{{9}}, nil},
		{"zone that has not retired yet", ring.StatusLeaving, nil, zonesAB, "", local, [][]int{{9}}, nil},
		{"retired member of a zone with owners", ring.StatusLeft, nil, []int{0, 1, 2, 9, 10}, "", perZone, [][]int{{11}}, nil},
		{"retired zone without local writes", ring.StatusLeft, nil, zonesAB, "", func(*bucket) {}, [][]int{{9}}, nil},
		{"retired zone with strict writes", ring.StatusLeft, nil, zonesAB, "", func(b *bucket) { local(b); b.SloppyQuorum = false }, [][]int{{9}}, nil},
		{"joining zone", ring.StatusJoining, nil, zonesAB, "", perZone, [][]int{{0, 9, 10, 11}}, [][]int{{0, 3}}},
		{"retired zone", ring.StatusLeft, nil, zonesAB, "", perZone, [][]int{{0}}, [][]int{{0, 3}, {9}}},
		{"retired zone, local list", ring.StatusLeft, nil, zonesAB, "a", perZone, [][]int{{0, 3, 9, 10, 11}}, nil},
	} {
		d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1}
		if test.former != nil {
			d.Stage, d.NextReplication = ring.StageSwitching, ring.Replication{N: 4}
		}
		r := withZones(t, d, "aaabbbbbbccc", test.statusOfC)

		b := bucket{NVal: len(test.owners), W: props.Majority, RW: props.Majority, DW: props.Majority, DWFollowsW: true, SloppyQuorum: true}
		test.change(&b)

		for i, unread := range slices.Concat(test.safe, test.unsafe) {
			read := slices.DeleteFunc(slices.Clone(test.owners), func(m int) bool { return slices.Contains(unread, m) })
			reading := Reading{Ring: r, Zone: test.zone, Owners: test.owners, FormerOwners: test.former, Read: read, Unreachable: unread}
			if got, want := reading.MayMissWrites(b), i >= len(test.safe); got != want {
				t.Errorf("%s without the members %v: got %v, want %v", test.name, unread, got, want)
			}
		}
	}
}

// While N starts to count per zone, the owner 3 in the zone b can store a hint for an owner in the zone a.
func TestOwnerInAnotherZoneMayStoreAHint(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 6, Tokens: 1, Stage: ring.StageSwitching}
	d.NextReplication = ring.Replication{N: 3, PerZone: true}
	owners := []int{0, 1, 2, 3, 4, 5}

	reading := Reading{Ring: withZones(t, d, "aaabbb", ""), Zone: "a", Owners: owners, FormerOwners: owners, Read: []int{1, 2}, Unreachable: []int{0, 3}}
	if !reading.MayMissWrites(props.Properties{NVal: 6, PerZone: true, W: props.Majority, RW: props.Majority, DWFollowsW: true, SloppyQuorum: true}) {
		t.Error("the list ignores the owner in the other zone")
	}
}

// The bucket's writes no longer count zones, but did so before the switch.
func TestFormerQuorumsCountZones(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1, Stage: ring.StageSwitching}
	d.Replication, d.NextReplication = ring.Replication{N: 3, PerZone: true}, ring.Replication{N: 6}
	owners := []int{0, 1, 2, 3, 4, 5}

	reading := Reading{Ring: withZones(t, d, "aaabbb", ""), Owners: owners, FormerOwners: owners, Read: []int{1, 2, 4, 5}, Unreachable: []int{0, 3}}
	if !reading.MayMissWrites(props.Properties{NVal: 6, W: props.Majority, RW: props.Majority, DWFollowsW: true, SloppyQuorum: true}) {
		t.Error("the list assumes a majority of all six owners")
	}
}

// The hints of a force-removed member are gone, so waiting for it would fail lists for nothing.
func TestListNeedsNoLostZone(t *testing.T) {
	d := withZones(t, ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 1}, "aaac", ring.StatusLeft).Document()
	d.Members[3].Dead = true
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}

	reading := Reading{Ring: r, Owners: []int{0, 1, 2}, Read: []int{0, 1, 2}, Unreachable: []int{3}}
	if reading.MayMissWrites(props.Properties{NVal: 3, PerZone: true, W: props.Majority, RW: props.Majority, DWFollowsW: true, SloppyQuorum: true}) {
		t.Error("the list needs a force-removed member")
	}
}

// withZones returns the ring that has a member for each letter of zones.
func withZones(t *testing.T, d ring.Document, zones string, statusOfC ring.Status) *ring.Ring {
	for m, zone := range zones {
		name := fmt.Sprintf("n%02d", m)
		status := ring.StatusMember
		if zone == 'c' {
			status = statusOfC
		}
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Zone: string(zone), Weight: 1, Status: status})
	}

	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
