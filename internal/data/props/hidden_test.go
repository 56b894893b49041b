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
