package ring

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func mustReserve(t *testing.T, d Document, name string, n int) Document {
	t.Helper()
	next, err := d.ReserveConsistentType(name, n)
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func TestValidateConsistentTypes(t *testing.T) {
	var most []ConsistentType
	for i := range maxConsistentTypes {
		most = append(most, ConsistentType{Name: fmt.Sprint("t", i), N: 3, Open: true})
	}
	for _, c := range []struct {
		types []ConsistentType
		want  string // a part of the error, or ""
	}{
		{most, ""},
		{[]ConsistentType{{Name: strings.Repeat("x", 255), N: 64}, {Name: "größe <1>", N: 1}}, ""},
		{append(slices.Clone(most), ConsistentType{Name: "more", N: 3}), "number of consistent types is 1001"},
		{[]ConsistentType{{Name: "a", N: 3, Open: true}, {Name: "a", N: 3}}, "used twice"},
		{[]ConsistentType{{Name: "a", N: 0}}, "n is 0"},
		{[]ConsistentType{{Name: "a", N: 65}}, "n is 65"},
		{[]ConsistentType{{Name: "", N: 3}}, "has 0 bytes"},
		{[]ConsistentType{{Name: strings.Repeat("x", 256), N: 3}}, "has 256 bytes"},
		{[]ConsistentType{{Name: "a\n", N: 3}}, "unprintable"},
		{[]ConsistentType{{Name: "a/b", N: 3}}, "slash"},
		{[]ConsistentType{{Name: "..", N: 3}}, "must not be"},
		{[]ConsistentType{{Name: "default", N: 3}}, "must not be"},
	} {
		d := testDocument("f", 8, 3, 3)
		d.ConsistentTypes = c.types
		encoded, err := d.Encode()
		if err == nil {
			_, err = DecodeDocument(encoded)
		}
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.80v: got %v, want %q", c.types[0], err, c.want)
		}
	}
	d := testDocument("f", 8, 3, 3)
	d.ConsistentTypes = most
	if _, err := d.ReserveConsistentType("more", 3); !errors.Is(err, ErrTooManyConsistentTypes) {
		t.Errorf("a full ring returned %v", err)
	}
}

func TestConsistentTypesAcrossVersions(t *testing.T) {
	first := testDocument("f", 8, 3, 3)
	if b := string(mustReserve(t, first, "a", 3).DropReservation().marshal()); !strings.HasPrefix(b, `{"format":1,`) || strings.Contains(b, "consistent") {
		t.Errorf("a ring without consistent types is encoded as %s", b)
	}
	open := mustReserve(t, first, "b", 2).OpenReservation()
	reserved := mustReserve(t, open, "a", 3)
	if b := string(reserved.marshal()); !strings.HasPrefix(b, `{"format":3,`) ||
		!strings.HasSuffix(b, `"consistent_types":[{"name":"a","n":3},{"name":"b","n":2,"open":true}]}`) {
		t.Errorf("the ring is encoded as %s", b)
	}

	removed, errRemove := reserved.GiveUp(first.Members[0].UUID)
	leaving, errLeave := reserved.Begin(Change{Leave: []string{first.Members[0].UUID}})
	if err := errors.Join(errRemove, errLeave); err != nil {
		t.Fatal(err)
	}
	for name, next := range map[string]Document{"drop": reserved.DropReservation(), "force-removal": removed, "leave": leaving} {
		if err := reserved.CheckConsistentTypesOf(next); err != nil || !slices.Equal(next.ConsistentTypes, open.ConsistentTypes) {
			t.Errorf("%s: got %v, %v, want only the open type", name, next.ConsistentTypes, err)
		}
	}
	for want, d := range map[string]Document{"already listed": open, "another consistent type": mustReserve(t, first, "a", 3)} {
		if _, err := d.ReserveConsistentType("b", 2); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if _, err := leaving.ReserveConsistentType("c", 3); err == nil {
		t.Error("a name was reserved during a membership change")
	}

	a, b := ConsistentType{"a", 3, true}, ConsistentType{"b", 2, true}
	for name, c := range map[string]struct {
		types   []ConsistentType
		skipped uint64
		valid   bool
	}{
		"the reservation is opened":      {[]ConsistentType{a, b}, 0, true},
		"it is opened with another n":    {[]ConsistentType{{"a", 5, true}, b}, 0, false},
		"another type is opened at once": {[]ConsistentType{b, {"c", 3, true}}, 0, false},
		"another type is opened later":   {[]ConsistentType{b, {"c", 3, true}}, 2, true},
		"an open type is removed":        {[]ConsistentType{a}, 2, false},
		"an open type gets another n":    {[]ConsistentType{{"b", 3, true}}, 2, false},
		"an open type is reserved again": {[]ConsistentType{{"b", 2, false}}, 0, false},
	} {
		later := reserved.nextVersion()
		later.ConsistentTypes, later.Version = c.types, later.Version+c.skipped
		if err := reserved.CheckConsistentTypesOf(later); (err == nil) != c.valid {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
