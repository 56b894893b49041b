package sim

import (
	"fmt"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// ringsOf returns the rings of two zones with three members each, which start with N=3 and make the changes.
func ringsOf(t *testing.T, changes ...ring.Replication) *ringLog {
	const uuid = "00000000-0000-4000-8000-%012d"
	doc := ring.Document{Cluster: fmt.Sprintf(uuid, 9), Version: 1, Partitions: 4, N: 3, Tokens: 4}
	for i := range 6 {
		doc.Members = append(doc.Members, ring.Member{
			UUID: fmt.Sprintf(uuid, i), Name: fmt.Sprint("n", i), Zone: fmt.Sprint("z", i%2), Weight: 1, Status: ring.StatusMember,
		})
	}
	docs := []ring.Document{doc}
	for _, to := range changes {
		next, err := docs[len(docs)-1].Begin(ring.Change{Replication: to})
		if err != nil {
			t.Fatal(err)
		}
		for isOpen := true; isOpen; next, isOpen = next.Advance() {
			docs = append(docs, next)
		}
	}
	rings := new(ringLog)
	for _, d := range docs {
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		rings.record(r)
	}
	return rings
}

func TestReplicationCheck(t *testing.T) {
	// The versions 2 and 5 are copying, and 3 and 6 are switching.
	rings := ringsOf(t, ring.Replication{N: 5}, ring.Replication{N: 3, PerZone: true})
	type request struct {
		version uint64
		level   quorum.Level
		zone    string
	}
	const majority, each, all = quorum.LevelQuorum, quorum.LevelEachQuorum, quorum.LevelAll
	for name, c := range map[string]struct {
		nVal        int
		write, read request
		mustSee     bool
	}{
		"two of three":                {3, request{2, 2, "z0"}, request{2, 2, "z1"}, true},
		"two of five":                 {3, request{2, 2, "z0"}, request{3, 2, "z1"}, false},
		"both placements":             {3, request{2, majority, "z0"}, request{3, majority, "z1"}, true},
		"a copied write":              {3, request{1, 1, "z0"}, request{3, 1, "z1"}, true},
		"a bucket that has not moved": {6, request{1, 1, "z0"}, request{4, 1, "z1"}, false},
		"only the scope changes":      {6, request{4, 1, "z0"}, request{6, 1, "z1"}, true},
		"the next scope":              {6, request{5, 2, "z0"}, request{6, 2, "z0"}, true},
		"the previous scope":          {6, request{6, majority, "z0"}, request{5, majority, "z1"}, true},
		"another zone":                {3, request{7, majority, "z0"}, request{7, majority, "z1"}, false},
		"each zone":                   {3, request{7, each, "z0"}, request{7, 2, "z1"}, true},
		"all zones":                   {3, request{7, all, "z0"}, request{7, 1, "z1"}, true},
	} {
		asked := func(r request) *zoneQuorum {
			return &zoneQuorum{level: r.level, zone: r.zone, isStrict: true, rings: rings, nVal: c.nVal}
		}
		s := newScript().write('a', 1, 3, quorum.Receipt{Ring: c.write.version}).read(5, 6, quorum.Receipt{Ring: c.read.version}, false)
		w, r := s.h.writes[testID('a')], &s.h.reads[0]
		if w.asked, r.asked = asked(c.write), asked(c.read); w.mustBeVisibleTo(r) != c.mustSee {
			t.Errorf("%s: the read must see the write: %v, want %v", name, !c.mustSee, c.mustSee)
		}
	}
}

func TestLocalQueryNeedsOnlyTheStrictWritesOfARetiringZone(t *testing.T) {
	rings := ringsOf(t, ring.Replication{N: 3, PerZone: true})
	doc, change := rings.latest().Document(), ring.Change{}
	for _, m := range doc.Members {
		if m.Zone == "z0" {
			change.Leave = append(change.Leave, m.UUID)
		}
	}
	copying, err := doc.Begin(change)
	if err != nil {
		t.Fatal(err)
	}
	switching, _ := copying.Advance()
	for _, d := range []ring.Document{copying, switching} {
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		rings.record(r)
	}
	for _, isStrict := range []bool{true, false} {
		w := newScript().write('a', 1, 3, quorum.Receipt{Ring: copying.Version}).h.writes[testID('a')]
		w.asked = &zoneQuorum{level: quorum.LevelQuorum, zone: "z0", isStrict: isStrict, rings: rings, nVal: 3}
		if got := rings.isInScopeOf(&rangeRead{zone: "z1", firstRing: switching.Version, lastRing: switching.Version}, w); got != isStrict {
			t.Errorf("strict=%v: the query must find the write: %v", isStrict, got)
		}
	}
}
