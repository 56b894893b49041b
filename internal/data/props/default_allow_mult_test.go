package props

import (
	"strings"
	"testing"
)

func TestNextChoiceOfAllowMult(t *testing.T) {
	type choice = allowMultChoice
	keeps, discards, mixed := []bool{true, true}, []bool{false, false}, []bool{false, true}

	for name, c := range map[string]struct {
		before     choice
		settings   []bool
		isComplete bool
		want       choice
	}{
		"nobody":                        {choice{true, 0}, nil, true, choice{true, 0}},
		"some keep":                     {choice{true, 0}, keeps, false, choice{true, 1}},
		"some discard":                  {choice{true, 0}, discards, false, choice{false, 1}},
		"all discard":                   {choice{true, 0}, discards, true, choice{false, 2}},
		"founders differ":               {choice{false, 1}, mixed, true, choice{true, 1}},
		"all confirm":                   {choice{false, 1}, discards, true, choice{false, 2}},
		"some start to discard":         {choice{true, 1}, discards, false, choice{true, 1}},
		"all start to discard":          {choice{true, 1}, discards, true, choice{false, 2}},
		"one starts to keep":            {choice{false, 2}, mixed, true, choice{false, 2}},
		"the members that are up keep":  {choice{false, 2}, keeps, false, choice{false, 2}},
		"all start to keep":             {choice{false, 2}, keeps, true, choice{true, 3}},
		"all still discard":             {choice{false, 2}, discards, true, choice{false, 2}},
		"all return to discarding":      {choice{true, 3}, discards, true, choice{false, 4}},
		"one member returns to discard": {choice{true, 3}, mixed, true, choice{true, 3}},
	} {
		if got := c.before.next(c.settings, c.isComplete); got != c.want {
			t.Errorf("%s: the choice is %+v, want %+v", name, got, c.want)
		}
	}
}

// withChoice returns s after it has seen members with the given settings.
func withChoice(t *testing.T, s *Set, isComplete bool, settings ...bool) *Set {
	t.Helper()
	return withDocument(t, s, s.ChooseDefaultAllowMult(settings, isComplete))
}

func withDocument(t *testing.T, s *Set, document []byte) *Set {
	t.Helper()
	states, err := decodeDocument(document)
	if err != nil {
		t.Fatal(err)
	}
	merged, _ := s.merge(states)
	return merged
}

func withBucket(t *testing.T, s *Set, bucket, props string) *Set {
	t.Helper()
	c, err := ParseChange("", bucket, []byte(`{"props":`+props+`}`))
	if err != nil {
		t.Fatal(err)
	}
	return s.Preview(c)
}

func TestRecordedDefaultReplacesTheSetting(t *testing.T) {
	before := newSet(Defaults{AllowMult: true, N: 3})
	before = withBucket(t, before, "inherits", `{"r":1}`)
	before = withBucket(t, before, "own", `{"allow_mult":true}`)
	after := withChoice(t, before, true, false)
	reloaded := withDocument(t, newSet(Defaults{AllowMult: true, N: 3}), after.Encode())

	for _, s := range []*Set{after, reloaded} {
		for bucket, want := range map[string]string{"inherits": "false", "other": "false", "own": "true"} {
			shown := string(s.JSON("", bucket)[allowMultName])
			if s.Bucket("", bucket).AllowMult != (want == "true") || shown != want {
				t.Errorf("the bucket %s shows allow_mult=%s, and has %+v", bucket, shown, s.Bucket("", bucket))
			}
		}
		if !s.Bucket("named", "b").AllowMult || s.ChooseDefaultAllowMult([]bool{false}, true) != nil {
			t.Error("the default has changed another type, or is recorded again")
		}
	}
	if !before.DefaultAllowMult() || string(before.JSON("", "other")[allowMultName]) != "true" {
		t.Error("the earlier snapshot has changed")
	}
}

func TestSiblingsWinBetweenConcurrentFirstChoices(t *testing.T) {
	keeps := withChoice(t, newSet(Defaults{AllowMult: true, N: 3}), false, true)
	discards := withChoice(t, newSet(Defaults{N: 3}), false, false)
	if !withDocument(t, keeps, discards.Encode()).DefaultAllowMult() || !withDocument(t, discards, keeps.Encode()).DefaultAllowMult() {
		t.Error("a member discards siblings")
	}
}

func TestRestoreRefusesAnotherDefaultAllowMult(t *testing.T) {
	for _, saved := range []bool{true, false} {
		unrecorded := withBucket(t, newSet(Defaults{AllowMult: saved, N: 3}), "saved", `{"allow_mult":true}`)
		source := withChoice(t, unrecorded, true, saved)
		target := withBucket(t, newSet(Defaults{AllowMult: !saved, N: 3}), "prepared", `{"allow_mult":true}`)

		for _, c := range []struct {
			from, to    *Set
			typ, bucket string
			isRefused   bool
		}{
			{source, target, "", "", true},
			{source, target, "default", "b", true},
			{source, target, "default", "saved", false},
			{source, target, "default", "prepared", false},
			{source, target, "named", "b", false},
			{source, source, "", "", false},
			{unrecorded, target, "", "", false},
		} {
			_, _, err := c.to.Lacking(c.from.EncodeForBackup(), c.typ, c.bucket, false)
			if (err != nil) != c.isRefused || err != nil && !strings.Contains(err.Error(), "--default-allow-mult") {
				t.Errorf("saved with %t, restoring %q of %q: the error is %v", saved, c.bucket, c.typ, err)
			}
		}
	}
}
