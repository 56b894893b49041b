package props

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/ring"
)

var openLocks = ring.ConsistentType{Name: "locks", N: 5, Open: true}

func TestChangesOfConsistentTypes(t *testing.T) {
	table, _ := newTable(t, "a")
	applyType(t, table, "plain", `{"props":{}}`)
	applyType(t, table, "taken", `{"props":{}}`)
	table.SetConsistentTypes([]ring.ConsistentType{openLocks, {Name: "reserved", N: 3}, {Name: "taken", N: 3}})
	for _, c := range []struct{ typ, bucket, properties, want string }{
		{"default", "b", `"consistent":true`, notAvailable},
		{"plain", "", `"consistent":true`, notAvailable},
		{"plain", "b", `"consistent":true`, notAvailable},
		{"plain", "", `"consistent":false`, ""},
		{"plain", "b", `"consistent":false`, ""},
		{"new", "", `"consistent":true,"datatype":"set"`, notWithDataType},
		{"reserved", "", `"r":1`, ErrCannotCreate.Error()},
		{"reserved", "", `"datatype":"set"`, ErrCannotCreate.Error()},
		{"taken", "", `"r":1`, ""},
		{"locks", "", `"consistent":false`, notChangeable},
		{"locks", "b", `"consistent":false`, notChangeable},
		{"locks", "", `"datatype":"set"`, notSettable},
		{"locks", "", `"n_val":3`, ErrFixedNVal.Error()},
		{"locks", "b", `"n_val":3`, ErrFixedNVal.Error()},
		{"locks", "", `"consistent":true,"n_val":5,"allow_mult":false`, ""},
		{"locks", "b", `"consistent":true,"n_val":5,"w":1`, ""},
	} {
		body := []byte(`{"props":{` + c.properties + `}}`)
		change, err := ParseTypeChange(c.typ, body)
		if c.bucket != "" {
			change, err = ParseChange(c.typ, c.bucket, body)
		}
		if err == nil {
			_, err = table.Apply(change)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
	s := table.Set()
	if !s.ReservedNameInUse() || s.Bucket("taken", "b").Consistent || s.IsBeingCreated("taken") {
		t.Error("the reservation has changed an ordinary type, or does not notice that type")
	}
	if !s.IsBeingCreated("reserved") || s.HasType("reserved") || !s.Bucket("reserved", "b").Consistent {
		t.Error("the reserved type exists, or could be served as an ordinary type")
	}
	table.SetConsistentTypes([]ring.ConsistentType{openLocks})
	if applyType(t, table, "reserved", `{"props":{}}`); table.Set().Bucket("reserved", "b").Consistent {
		t.Error("the dropped reservation still has an effect")
	}
}

func TestRingOverridesStoredProperties(t *testing.T) {
	const contrary = `{"consistent":false,"n_val":2,"allow_mult":false,"last_write_wins":true,"w":1,"rw":1,"dw":0,"pw":0,"resolve":"lww"}`
	other, _ := newTable(t, "other")
	applyType(t, other, "locks", `{"props":`+contrary+`}`)
	applyIn(t, other, "locks", "b", `{"props":`+strings.Replace(contrary, `"n_val":2`, `"n_val":1,"ttl":60`, 1)+`}`)
	change, err := ParseChange("locks", "b", []byte(`{"props":{"ttl":60}}`))
	if err != nil {
		t.Fatal(err)
	}
	if merge(t, other, change.TTLEver(other.Set())); !other.Set().Bucket("locks", "b").TTLEver {
		t.Fatal("the ordinary bucket lacks the mark that all its values expire")
	}
	typed, _ := newTable(t, "typed")
	applyType(t, typed, "locks", `{"props":{"datatype":"set"}}`)

	placements := map[uint64]bool{}
	for _, steps := range []string{"R", "RO", "OR", "TOR", "RT"} { // the ring, or the properties of the ordinary or the typed table
		table, _ := newTable(t, "a")
		empty := table.Set()
		for _, step := range steps {
			if step == 'R' {
				table.SetConsistentTypes([]ring.ConsistentType{openLocks})
			} else {
				merge(t, table, map[rune]*Table{'O': other, 'T': typed}[step].Set().Encode())
			}
		}
		s := table.Set()
		for _, bucket := range []string{"", "b", "c"} {
			p := s.Bucket("locks", bucket)
			fixed := p
			for name, value := range fixedByConsistency {
				fixed.setValue(name, value)
			}
			if p != fixed || !p.Consistent || p.NVal != 5 || p.Lossy() || p.TTLEver || p.DataType != crdt.None || !slices.Contains(s.InUse(), p) {
				t.Errorf("%s: bucket %q has %+v", steps, bucket, p)
			}
			if shown := s.JSON("locks", bucket); string(shown["consistent"])+string(shown["n_val"])+string(shown["datatype"]) != "true5" {
				t.Errorf("%s: bucket %q shows %s", steps, bucket, shown)
			}
		}
		if !slices.Equal(s.Types(), []string{"default", "locks"}) || !slices.Equal(s.Levels(), []int{3, 5}) || len(maps.Collect(s.Moved(empty))) != 1 {
			t.Errorf("%s: types %v, levels %v, moved %v", steps, s.Types(), s.Levels(), maps.Collect(s.Moved(empty)))
		}
		placements[s.Placement()] = true

		// A backup describes the type as the ring does.
		target, _ := newTable(t, "target")
		changes, _, err := target.Set().Lacking(s.EncodeForBackup(), "", "", false)
		for _, c := range changes {
			_, applyErr := target.Apply(c)
			err = errors.Join(err, applyErr)
		}
		if p := target.Set().Bucket("locks", "b"); err != nil || !p.Consistent || p.NVal != 5 {
			t.Errorf("%s: restored %+v, %v", steps, p, err)
		}
		if _, _, err := other.Set().Lacking(s.EncodeForBackup(), "", "", false); err == nil || !strings.Contains(err.Error(), "is not consistent in this cluster") {
			t.Errorf("%s: a restore into an ordinary type returned %v", steps, err)
		}
		if _, _, err := s.Lacking(other.Set().EncodeForBackup(), "", "", false); err == nil || !strings.Contains(err.Error(), "not consistent in the backup") {
			t.Errorf("%s: a restore of an ordinary type returned %v", steps, err)
		}
	}
	if len(placements) != 1 || placements[0] {
		t.Errorf("nodes with the same ring have the placement hashes %v", placements)
	}
}

func TestChangeOfConsistentTypeArrivesBeforeRing(t *testing.T) {
	table, _ := newTable(t, "a")
	table.SetConsistentTypes([]ring.ConsistentType{openLocks})
	behind, _ := newTable(t, "b")
	merge(t, behind, applyType(t, table, "locks", `{"props":{"ttl":60}}`))
	if p := behind.Set().Bucket("locks", "b"); !p.Consistent || p.NVal != 5 || behind.Set().Placement() != table.Set().Placement() {
		t.Errorf("a node without the ring has %+v", p)
	}
	if n := testing.AllocsPerRun(10, func() { table.Set().Bucket("locks", "b"); table.Set().Bucket("unknown", "b") }); n > 0 {
		t.Errorf("Bucket allocates %v times", n)
	}
}
