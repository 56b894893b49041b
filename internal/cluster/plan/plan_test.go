package plan

import (
	"math"
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
)

// The partition counts add up, few more partitions move than necessary, and the shares are fair if
// the zones are equal.
func TestSimulations(t *testing.T) {
	for name, tc := range map[string]struct {
		Simulation
		copies int     // the minimum number of transfers
		most   float64 // the maximum ratio of Transfers to MinTransfers
	}{
		"nothing":         {Simulation{Nodes: 12, Zones: 3, Partitions: 1024, N: 3}, 0, 0},
		"one more":        {Simulation{Nodes: 12, Zones: 1, Partitions: 1024, N: 3, Add: 1}, 200, 1.2},
		"one fewer":       {Simulation{Nodes: 12, Zones: 1, Partitions: 1024, N: 3, Remove: 1}, 200, 1.2},
		"replacement":     {Simulation{Nodes: 12, Zones: 3, Partitions: 1024, N: 3, Replace: true}, 200, 1},
		"weights":         {Simulation{Nodes: 6, Zones: 1, Partitions: 256, N: 3, Weights: []int{1, 2}, Add: 2}, 50, 1.2},
		"the first three": {Simulation{Nodes: 1, Zones: 1, Partitions: 64, N: 3, Add: 2}, 128, 1},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := tc.Run()
			if err != nil {
				t.Fatal(err)
			}
			in, before, after, placed := 0, 0, 0, 0
			for _, m := range f.Members {
				in, before, after = in+m.In, before+m.Before, after+m.After
				if m.Before+m.In-m.Out != m.After {
					t.Errorf("%+v does not add up", m)
				}
				if m.Weight > 0 && math.Abs(float64(m.After)-m.FairShare) > m.FairShare/8 {
					t.Errorf("%+v is not fair", m)
				}
			}
			for i, n := range f.Zones {
				placed += n
				if i < len(f.Zones)-1 && n > 0 {
					t.Errorf("%d partitions in %d zones", n, i+1)
				}
			}
			if in != f.Transfers || f.Transfers < tc.copies || float64(f.Transfers) > tc.most*float64(f.MinTransfers) || placed != tc.Partitions {
				t.Errorf("%d copies, %d at least, %d partitions with zones", f.Transfers, f.MinTransfers, placed)
			}
		})
	}
}

func TestInvalidSimulations(t *testing.T) {
	good := Simulation{Nodes: 3, Zones: 1, Partitions: 64, N: 3}
	for words, change := range map[string]func(*Simulation){
		"1 to 1000":    func(s *Simulation) { s.Add = 998 },
		"at least 1":   func(s *Simulation) { s.Zones = 0 },
		"power of two": func(s *Simulation) { s.Partitions = 63 },
		"would own":    func(s *Simulation) { s.Remove = 3 },
		"weight is 0":  func(s *Simulation) { s.Weights = []int{0} },
	} {
		s := good
		change(&s)
		if _, err := s.Run(); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("%+v: %v, want %q", s, err, words)
		}
	}
}

func TestRisks(t *testing.T) {
	member := func(name, zone string) ring.Member {
		return ring.Member{UUID: name, Name: name, Zone: zone, Weight: 1, Status: ring.StatusMember}
	}
	three := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16, Members: []ring.Member{member("a", "x"), member("b", "x"), member("c", "y")}}
	aIsDead, err := three.GiveUp("a")
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		present        ring.Document
		change         ring.Change
		disks          map[string]Disk
		refused, risks []string
	}{
		"none but the zones":    {three, ring.Change{}, nil, nil, []string{`if zone "x" fails, 16 partitions`}},
		"leave":                 {three, ring.Change{Leave: []string{"a"}}, nil, nil, []string{"2 replicas instead of 3", `zone "x"`, `zone "y"`}},
		"one is dead":           {three, ring.Change{Dead: []string{"a"}}, nil, nil, []string{"2 replicas instead of 3", `zone "x"`, `zone "y"`}},
		"two are dead":          {three, ring.Change{Dead: []string{"a", "b"}}, nil, nil, []string{"16 partitions will have only one replica", "1 replica instead of 3"}},
		"another was dead":      {aIsDead, ring.Change{Dead: []string{"b"}}, nil, nil, []string{"16 partitions will have only one replica", "1 replica instead of 3"}},
		"already force-removed": {aIsDead, ring.Change{Dead: []string{"a"}}, nil, nil, []string{"2 replicas instead of 3", `zone "x"`, `zone "y"`}},
		"no disk space": {three, ring.Change{Leave: []string{"a", "b"}, Join: []ring.Member{member("d", "x"), member("e", "z")}},
			map[string]Disk{"a": {Used: 160 << 20, Available: 0}, "d": {Available: 159 << 20}, "e": {Available: -1}}, []string{"d would receive 160 MiB but has only 159 MiB available"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			f, err := Compute(tc.present, tc.change, Measurements{Disks: tc.disks})
			if err != nil {
				t.Fatal(err)
			}
			for _, check := range []struct{ got, want []string }{{f.Blockers, tc.refused}, {f.Risks, tc.risks}} {
				if !slices.EqualFunc(check.got, check.want, strings.Contains) {
					t.Errorf("%q, want %q", check.got, check.want)
				}
			}
		})
	}
}

func TestBytesAndTime(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 1, Tokens: 16, Members: []ring.Member{{UUID: "a", Name: "a", Weight: 1, Status: ring.StatusMember}}}
	f, err := Compute(d, ring.Change{Join: []ring.Member{{UUID: "b", Name: "b", Weight: 1}}}, Measurements{Disks: map[string]Disk{"a": {Used: 1600, Available: 1}}, Rate: 100})
	if err != nil {
		t.Fatal(err)
	}
	a, b := f.Members[0], f.Members[1]
	if f.Bytes != 800 || f.Seconds != 8 || a.Peak != 1600 || a.BytesOut != 800 || b.Peak != 800 || len(f.Risks) != 0 {
		t.Errorf("%+v", f)
	}
}

// A dead member can be force-removed in any stage of a change, and the plan reports the risk.
func TestForceRemovalDuringChange(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 2, Tokens: 16}
	for _, name := range []string{"a", "b", "c"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	next, err := d.Begin(ring.Change{Leave: []string{"c"}})
	for open := true; open && err == nil; next, open = next.Advance() {
		var f Plan
		if f, err = ComputeForceRemoval(next, []string{"a"}, nil); len(f.Risks) != 1 || !strings.Contains(f.Risks[0], "only one replica") {
			t.Errorf("stage %q: %+v", next.Stage, f)
		}
	}
	if err != nil {
		t.Error(err)
	}
	if _, err := ComputeForceRemoval(d, []string{"x"}, nil); err == nil {
		t.Error("an unknown member can be force-removed")
	}
}

// A disk with space for only the new partitions would become read-only before all of them have
// arrived.
func TestDiskNeedsSpaceForCompaction(t *testing.T) {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 2, Tokens: 16, Members: []ring.Member{{UUID: "a", Name: "a", Weight: 1, Status: ring.StatusMember}}}
	join := ring.Change{Join: []ring.Member{{UUID: "b", Name: "b", Weight: 1}}}
	for _, tc := range []struct {
		gets, room int64
		refused    int
	}{{100 << 20, 150 << 20, 1}, {100 << 20, 200 << 20, 0}, {100 << 30, 101 << 30, 1}, {100 << 30, 110 << 30, 0}} {
		full, err := CheckDiskSpace(d, join, Measurements{Disks: map[string]Disk{"a": {Used: tc.gets}, "b": {Available: tc.room}}})
		if err != nil || len(full) != tc.refused {
			t.Errorf("%+v: %q, %v", tc, full, err)
		}
	}
}

// Nodes can join a cluster of full members, if those members receive nothing or no more than their
// reserve can hold.
func TestFullMembersMayShrink(t *testing.T) {
	s := Simulation{Zones: 1}
	for _, tc := range []struct {
		members int
		reserve int64
		refused bool
	}{{3, 0, false}, {6, 0, true}, {6, 100 << 20, false}} {
		d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: ring.DefaultTokens}
		// The tables lack the latest objects, so the partitions are larger than Used says.
		measured := Measurements{Disks: map[string]Disk{}, PartitionBytes: map[int]float64{3: 11 << 20}}
		var join ring.Change
		for i := range tc.members {
			d.Members, join.Join = append(d.Members, s.newMember(i)), append(join.Join, s.newMember(tc.members+i))
			measured.Disks[s.newMember(i).UUID] = Disk{Used: 480 << 20 / int64(tc.members), Reserve: tc.reserve}
		}
		if full, err := CheckDiskSpace(d, join, measured); err != nil || len(full) > 0 != tc.refused {
			t.Errorf("%+v: %q, %v", tc, full, err)
		}
	}
}

func TestTooFewPartitions(t *testing.T) {
	f, err := Simulation{Nodes: 60, Zones: 1, Partitions: 16, N: 3}.Run()
	if err != nil || len(f.Risks) != 1 || !strings.Contains(f.Risks[0], "will own no partitions") {
		t.Errorf("%q, %v", f.Risks, err)
	}
}

// The fourth member receives three quarters of the buckets with n_val 3, and all of those with n_val 6.
func TestDiskSpaceCoversEveryNVal(t *testing.T) {
	s := Simulation{Zones: 1}
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16, Members: []ring.Member{s.newMember(0), s.newMember(1), s.newMember(2)}}
	f, err := Compute(d, ring.Change{Join: []ring.Member{s.newMember(3)}}, Measurements{
		Disks: map[string]Disk{s.newMember(3).UUID: {Available: 115 << 20}}, PartitionBytes: map[int]float64{3: 1 << 20, 6: 3 << 20},
	})
	if err != nil || f.Bytes != int64(f.Transfers+16*3)<<20 || len(f.Blockers) != 1 {
		t.Errorf("%+v, %v", f, err)
	}
	f, err = Compute(d, ring.Change{Join: []ring.Member{s.newMember(3)}}, Measurements{
		Disks: map[string]Disk{s.newMember(0).UUID: {Used: 16 << 20}}, PartitionKeys: map[int]float64{6: 1},
	})
	if err != nil || f.Bytes != 16<<20 {
		t.Errorf("with numbers of keys instead of sizes: %+v, %v", f, err)
	}
}

func TestShrinkingZones(t *testing.T) {
	s := Simulation{Zones: 2}
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i := range 6 {
		d.Members = append(d.Members, s.newMember(i))
	}
	z1 := []string{d.Members[0].UUID, d.Members[2].UUID, d.Members[4].UUID}
	for name, tc := range map[string]struct {
		change ring.Change
		want   []string
	}{
		"a member joins":  {ring.Change{Join: []ring.Member{s.newMember(6)}}, nil},
		"a zone leaves":   {ring.Change{Leave: z1}, nil},
		"a member leaves": {ring.Change{Leave: z1[:1]}, []string{"16 partitions (as few as 2), because the zone will have only 2 members"}},
		"a zone joins":    {ring.Change{Join: []ring.Member{{UUID: "x", Name: "x", Zone: "z3", Weight: 1}}}, []string{"among 3 zones", "among 3 zones"}},
	} {
		f, err := Compute(d, tc.change, Measurements{LocalNVals: []int{6}})
		got := f.Blockers
		if err != nil || !slices.EqualFunc(got, tc.want, strings.Contains) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, tc.want)
		}
	}
}

func TestZonesKeepTheirN(t *testing.T) {
	s := Simulation{Zones: 2}
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16, Replication: ring.Replication{N: 3, PerZone: true}}
	for i := range 6 {
		d.Members = append(d.Members, s.newMember(i))
	}
	z1 := []string{d.Members[0].UUID, d.Members[2].UUID, d.Members[4].UUID}
	for name, tc := range map[string]struct {
		change ring.Change
		want   []string
	}{
		"a member joins":           {ring.Change{Join: []ring.Member{s.newMember(6)}}, nil},
		"a zone leaves":            {ring.Change{Leave: z1}, nil},
		"a dead member is removed": {ring.Change{Dead: z1[:1]}, nil},
		"a member leaves":          {ring.Change{Leave: z1[:1]}, []string{"only 2 members for N=3 per zone"}},
		"a small zone joins":       {ring.Change{Join: []ring.Member{{UUID: "x", Name: "x", Zone: "z3", Weight: 1}}}, []string{`"z3" would have only 1 member`}},
		"N exceeds the zones":      {ring.Change{Replication: ring.Replication{N: 4, PerZone: true}}, []string{"only 3 members", "only 3 members"}},
		"N becomes a total":        {ring.Change{Replication: ring.Replication{N: 3}}, []string{"a total for all zones"}},
	} {
		if f, err := Compute(d, tc.change, Measurements{}); err != nil || !slices.EqualFunc(f.Blockers, tc.want, strings.Contains) {
			t.Errorf("%s: %q, %v; want %q", name, f.Blockers, err, tc.want)
		}
	}
}
