package props

import (
	"encoding/json"
	"testing"
)

func TestLegacyIndexesAndChangesStayWithoutEffect(t *testing.T) {
	k := newKey("", "b")
	isActive := func(s *Set) bool {
		p := s.Bucket("", "b")
		return Indexes.Get(p) != "" || Changes.Get(p) != 0 || p.MaxValueBytes != 0
	}
	for _, c := range []struct{ name, legacy, valid string }{
		{indexesName, `{"a_bin":"/a"}`, `{"b_bin":"/b"}`}, {indexesName, `["a"]`, `{"b_bin":"/b"}`},
		{changesName, `60`, `"1h"`}, {changesName, `"many"`, `"1h"`},
		{maxValueName, `8000000`, `4000000`}, {maxValueName, `10`, `8000000`}, {maxValueName, `"8MB"`, `8000000`},
	} {
		legacy := Change{key: k, values: map[string]json.RawMessage{c.name: []byte(c.legacy)}}
		old, _ := newSet(Defaults{N: 3}).merge(map[bucketKey]state{k: legacy.toState(stamp{1, "old"})})
		set := func(value string) *Set {
			change, err := ParseChange("", "b", []byte(`{"props":{"r":1,"`+c.name+`":`+value+`}}`))
			if err == nil {
				err = change.Check(old)
			}
			if err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
			s, _ := old.merge(map[bucketKey]state{k: change.withoutRepeatedTwins(old).toState(stamp{2, "new"})})
			return s
		}
		if isActive(old) || isActive(set(c.legacy)) {
			t.Errorf("%+v: the legacy value has taken effect", c)
		}
		restored := newSet(Defaults{N: 3})
		changes, _, err := restored.Lacking(old.EncodeForBackup(), "", "", false)
		for _, change := range changes {
			restored, _ = restored.merge(map[bucketKey]state{change.key: change.toState(stamp{2, "new"})})
		}
		if err != nil || isActive(restored) {
			t.Errorf("%+v: a restore has failed or has activated the legacy value: %v", c, err)
		}
		if c.name == indexesName { // A declaration adds to the stored value, so that value must be removed first.
			old = newSet(Defaults{N: 3})
		}
		s := set(c.valid)
		if !isActive(s) || s.JSON("", "b")[hiddenTwins[c.name]] != nil {
			t.Errorf("%+v: a new value has no effect, or clients see its twin", c)
		}
		if s, _ = s.merge(map[bucketKey]state{k: legacy.toState(stamp{3, "old"})}); isActive(s) {
			t.Errorf("%+v: the twin has outlived a change by an older node", c)
		}
	}
}

func TestRepeatOfAValueWithoutEffectIsRefused(t *testing.T) {
	for name, value := range map[string]string{ttlName: `60`, changesName: `"1h"`, indexesName: `{"a_bin":"/a"}`, maxValueName: `2000000`} {
		for _, holder := range []bucketKey{typeKey("t"), newKey("t", "b")} {
			table, _ := newTable(t, "n1")
			applyType(t, table, "t", `{"props":{}}`)
			legacy := state{props: map[string]register{name: {stamp{1, "old"}, json.RawMessage(value)}}}
			merge(t, table, encodeDocument([][]byte{encodeBucket(holder, legacy)}))

			check := func(properties string, isRefused bool) {
				t.Helper()
				c, err := ParseChange("t", "b", []byte(`{"props":`+properties+`}`))
				if err != nil {
					t.Fatal(err)
				}
				if err := c.CheckIgnoredValues(table.Set()); (err != nil) != isRefused {
					t.Errorf("%v has %s, and setting %s returns %v", holder, name, properties, err)
				}
			}
			setting := `"` + name + `":` + value
			check(`{`+setting+`}`, true)
			check(`{`+setting+`,"n_val":3,"w":"quorum"}`, true)
			check(string(mustMarshal(table.Set().JSON("t", "b"))), false)
			check(`{"w":1}`, false)

			applyType(t, table, "t", `{"props":{"`+name+`":"default"}}`)
			applyIn(t, table, "t", "b", `{"props":{"`+name+`":"default"}}`)
			check(`{`+setting+`}`, false)
			applyIn(t, table, "t", "b", `{"props":{`+setting+`}}`)
			check(`{`+setting+`}`, false)
		}
	}
}
