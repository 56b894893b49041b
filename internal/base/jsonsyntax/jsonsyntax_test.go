package jsonsyntax

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// sample uses every rule of the grammar.
const sample = ` {"a" : [0, -12.50e+3, 1E9, true, false, null, [ ], {}], "é\"\\\/\b\f\n\r\t\uD8aF":{"":[[""]]}} `

func TestFindMistake(t *testing.T) {
	tooDeep := strings.Repeat("[", MaxDepth+1)
	for text, want := range map[string]Mistake{
		``:         {0, "unexpected end of the JSON"},
		`[tru`:     {4, "unexpected end of the JSON"},
		`"\u1`:     {4, "unexpected end of the JSON"},
		`01`:       {1, "expected the end of the body, found '1'"},
		`[1,]`:     {3, "expected a value, found ']'"},
		`[é]`:      {1, "expected a value, found 'é'"},
		`[[]}`:     {3, "expected a comma or ], found '}'"},
		`{"a":1]`:  {6, "expected a comma or }, found ']'"},
		`{"a":1,}`: {7, "expected a name in double quotes, found '}'"},
		`{"a"}`:    {4, "expected a colon, found '}'"},
		`nil`:      {1, "expected true, false or null, found 'i'"},
		`1.e1`:     {2, "expected a digit, found 'e'"},
		`"\x"`:     {2, `expected one of "\/bfnrtu after a backslash, found 'x'`},
		`"\u12"`:   {5, `expected four hexadecimal digits after \u, found '"'`},
		"\"\x00\"": {1, `expected an escape sequence instead of a control character, found '\x00'`},
		tooDeep:    {MaxDepth, "the JSON is nested too deeply"},
	} {
		if got := FindMistake([]byte(text)); got == nil || *got != want {
			t.Errorf("%.20q: got %+v, want %+v", text, got, want)
		}
	}
}

// checkAgreement compares the results for a text with that of encoding/json.
func checkAgreement(t *testing.T, text []byte) {
	t.Helper()
	want := json.Valid(text)
	isValid := IsValid(text)
	mistake := FindMistake(text)
	if isValid != want || (mistake == nil) != want {
		t.Fatalf("%.200q: got %v and the mistake %+v, but json.Valid returns %v", text, isValid, mistake, want)
	}

	wantAtAnyDepth := FindMistakeAtAnyDepth(text) == nil
	if wantAtAnyDepth != want && !IsDeeperThan(text, MaxDepth) || ForEachChild(text, func(_, _ []byte) {}) != wantAtAnyDepth {
		t.Fatalf("%.200q: the functions without a limit of the depth disagree with json.Valid, which returns %v", text, want)
	}
}

func TestAgreesWithEncodingJSONAfterEveryEdit(t *testing.T) {
	text := []byte(sample)
	for i := range text {
		checkAgreement(t, text[:i])
		checkAgreement(t, slices.Concat(text[:i], text[i+1:]))
		for c := range 256 {
			checkAgreement(t, slices.Concat(text[:i], []byte{byte(c)}, text[i:]))
			checkAgreement(t, slices.Concat(text[:i], []byte{byte(c)}, text[i+1:]))
		}
	}
}

func TestAgreesWithEncodingJSONAboutDepth(t *testing.T) {
	for _, depth := range []int{MaxDepth, MaxDepth + 1} {
		checkAgreement(t, []byte(strings.Repeat("[", depth)+strings.Repeat("]", depth)))
	}
}

func TestForEachChild(t *testing.T) {
	deep := strings.Repeat("[", 2*MaxDepth) + strings.Repeat("]", 2*MaxDepth)
	for text, want := range map[string]string{
		` { "a\"" : [ 1 ] , "b":"x" } `: `"a\""=[ 1 ];"b"="x";`,
		`[ 1 , { } ]`:                   `=1;={ };`,
		`[ ]`:                           ``,
		`"text"`:                        ``,
		`[` + deep + `,2]`:              `=` + deep + `;=2;`,
	} {
		got := ""
		isValid := ForEachChild([]byte(text), func(name, child []byte) { got += string(name) + "=" + string(child) + ";" })
		if !isValid || got != want {
			t.Errorf("%.40s: got %.40s, valid: %v", text, got, isValid)
		}
	}
}

func TestIsDeeperThan(t *testing.T) {
	for text, want := range map[string]bool{`[[1]]`: false, `[{"a":[]}]`: true, `[[],[],[]]`: false, `["[[["]`: false, `[[[`: true, `[x[[[`: false} {
		if got := IsDeeperThan([]byte(text), 2); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

func FuzzAgreesWithEncodingJSON(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(checkAgreement)
}
