package config

import (
	"encoding/json"
	"slices"
	"testing"
)

func TestProperties(t *testing.T) {
	one := func(arg string) (map[string]any, error) { return ParseAssignments([]string{arg}) }
	for _, tc := range []struct {
		parse       func(string) (map[string]any, error)
		given, want string // want is "" if the input is rejected
	}{
		{ParseProperties, `{"props":{}}`, `{}`},
		{ParseProperties, ` {"props": {"big": 12345678901234567890, "x": [1, null], "w": "all"}} `, `{"big":12345678901234567890,"w":"all","x":[1,null]}`},
		{ParseProperties, ``, ""},
		{ParseProperties, `{}`, ""},
		{ParseProperties, `null`, ""},
		{ParseProperties, `{"props":null}`, ""},
		{ParseProperties, `{"props":[]}`, ""},
		{ParseProperties, `{"Props":{}}`, ""},
		{ParseProperties, `{"props":{},"x":{}}`, ""},
		{ParseProperties, `{"props":{}}}`, ""},
		{ParseProperties, `{"props":{}}{}`, ""},
		{one, `w=all`, `{"w":"all"}`},
		{one, `w="all"`, `{"w":"all"}`},
		{one, `w=`, `{"w":""}`},
		{one, `x=a=b`, `{"x":"a=b"}`},
		{one, `big=12345678901234567890`, `{"big":12345678901234567890}`},
		{one, `allow_mult=false`, `{"allow_mult":false}`},
		{one, `allow_mult`, ""},
		{one, `=false`, ""},
	} {
		props, err := tc.parse(tc.given)
		got, _ := json.Marshal(props)
		if refused := err != nil; refused != (tc.want == "") || !refused && string(got) != tc.want {
			t.Errorf("%s: got %s, %v, want %q", tc.given, got, err, tc.want)
		}
	}
	if props, err := ParseAssignments([]string{"w=1", "w=2"}); err == nil {
		t.Errorf("a name given twice: %v", props)
	}
}

func TestUnknownProperties(t *testing.T) {
	known := map[string]any{"allow_mult": true, "n_val": 3, "w": "quorum", "young_vclock": nil}
	props := map[string]any{"w": 1, "young_vclock": 1, "n-vall": 1, "alow_mult": true, "colour": "red", "x": 1}
	names := UnknownProperties(props, known)
	if want := []string{"alow_mult", "colour", "n-vall", "x"}; !slices.Equal(names, want) {
		t.Fatalf("unknown are %q, want %q", names, want)
	}
	const listed = `run "cartwheel props BUCKET" to list the properties`
	for i, want := range []string{"did you mean allow_mult?", listed, "did you mean n_val?", listed} {
		if got := SuggestProperty(names[i], known); got != want {
			t.Errorf("%s: %s, want %s", names[i], got, want)
		}
	}
}

func TestSuggestPropertyKnowsSynonyms(t *testing.T) {
	known := map[string]any{"n_val": 3, "w": "quorum", "sloppy_quorum": true}
	for name, meant := range map[string]string{"n": "n_val", "N": "n_val", "W": "w", "sloppy": "sloppy_quorum"} {
		if got, want := SuggestProperty(name, known), "did you mean "+meant+"?"; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
