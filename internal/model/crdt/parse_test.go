package crdt

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

var validOperations = []struct {
	typ         Type
	body, value string // value is the result on an empty key
}{
	{Counter, `5`, `5`},
	{Counter, "\ufeff -5\n", `-5`},
	{Counter, `0`, `0`},
	{Counter, `"increment"`, `1`},
	{Counter, `"decrement"`, `-1`},
	{Counter, `{"increment":-2}`, `-2`},
	{Counter, `{"decrement":2}`, `-2`},
	{Counter, `{"decrement":-2}`, `2`},
	{Counter, `9223372036854775807`, `9223372036854775807`},
	{Counter, `-9223372036854775808`, `-9223372036854775808`},
	{Set, `{}`, `[]`},
	{Set, `{"add_all":[]}`, `[]`},
	{Set, `{"add":"b","add":"a","add_all":["é","","Z","b"]}`, `["","Z","a","b","é"]`},
	{Set, `{"add":"a","remove":"a"}`, `[]`},
	{Set, `{"add":"a","remove_all":["a"],"add":"a"}`, `["a"]`},
	{Set, `{"add":"a","context":null}`, `["a"]`},
	{Set, `{"add_all":["\u00e9","e\u0301"]}`, "[\"e\u0301\",\"\u00e9\"]"},
	{Set, `{"add":"\"\\\n\u0000\u001b\u009b\ud83d\ude00\\ud800"}`, `["\"\\\n\u0000\u001b\u009b😀\\ud800"]`},
	{GSet, `{"add":"b","add_all":["a"]}`, `["a","b"]`},
	{HLL, `{}`, `0`},
	{HLL, `{"add_all":["a","b","c","d","e"],"add":"a"}`, `5`},
	{Map, `{}`, `{}`},
	{Map, `{"remove":[],"update":{}}`, `{}`},
	{Map, `{"update":{"a_counter":0,"a_set":{},"a_flag":"disable","a_map":{},"a_register":""}}`,
		`{"a_counter":0,"a_flag":false,"a_map":{},"a_register":"","a_set":[]}`},
	{Map, `{"update":{"_flag":"enable"},"update":{"a_set_b\"_register":{"assign":"x"}}}`, `{"a_set_b\"_register":"x","_flag":true}`},
	{Map, `{"update":{"m_map":{"update":{"n_counter":"decrement","s_set":{"add":"x"}}}}}`, `{"m_map":{"n_counter":-1,"s_set":["x"]}}`},
}

func TestValidOperations(t *testing.T) {
	for _, c := range validOperations {
		r := newReplica(t, c.typ, 1)
		r.apply(c.body)
		r.wantValue(c.value)
	}
}

const invalidOn = "Invalid operation on datatype "

var invalidOperations = []struct {
	typ    Type
	prefix string
	bodies []string
}{
	{Counter, "Couldn't decode JSON: ", []string{``, ` `, `{`, `5 5`, `{"increment":1}x`, `+5`, `05`, strings.Repeat("[", 10_001)}},
	{Set, "Malformed JSON submitted, invalid UTF-8", []string{
		"{\"add\":\"\xff\"}", `{"add":"\ud800"}`, `{"add":"\udc00\ud800"}`, `{"add":"\ud800\u0041"}`, `"\ud800"`,
	}},
	{Counter, invalidOn + "'counter': ", []string{
		`1.0`, `1e2`, `"5"`, `null`, `true`, `{}`, `[1]`, `{"increment":1,"decrement":1}`, `{"increment":"5"}`, `{"add":1}`,
		`{"increment":1,"context":5}`, `9223372036854775808`, `{"decrement":-9223372036854775808}`,
	}},
	{Set, invalidOn + "'set': ", []string{
		`"a"`, `["a"]`, `null`, `{"add":1}`, `{"add":null}`, `{"add":["a"]}`, `{"add_all":"a"}`, `{"add_all":["a",1]}`, `{"add_all":null}`,
		`{"remove":["a"]}`, `{"remove_all":{}}`, `{"put":"a"}`, `{"context":5}`, `{"context":"a","context":"a"}`,
		`{"update":"a"}`, `{"update":[{"add":"a"},5]}`, `{"update":{"context":"a"}}`, `{"update":{"add":[true,null]}}`,
	}},
	{GSet, invalidOn + "'gset': ", []string{`{"remove":"a"}`, `{"update":{"remove":"a"}}`, `{"remove_all":[]}`, `{"add":5}`}},
	{HLL, invalidOn + "'hll': ", []string{`{"remove":"a"}`, `{"add":5}`, `{"merge":5}`, `{"merge":"!"}`, `{"merge":"Aw=="}`, `{"merge":"BD8="}`}},
	{Map, invalidOn + "'map': ", []string{
		`5`, `{"add":"a_set"}`, `{"update":[]}`, `{"remove":{}}`, `{"remove":[5]}`, `{"update":{"a_map":5}}`,
		`{"update":{"a_map":{"context":"x"}}}`, `{"update":{"a_counter":1,"a_counter":1}}`,
	}},
	{Map, invalidOn + "'register': ", []string{`{"update":{"a_register":5}}`, `{"update":{"m_map":{"update":{"a_register":{"assign":null}}}}}`}},
	{Map, invalidOn + "'flag': ", []string{`{"update":{"a_flag":true}}`, `{"update":{"a_flag":false}}`, `{"update":{"a_flag":"on"}}`}},
	{Map, invalidOn + "'set': ", []string{`{"update":{"a_set":"x"}}`, `{"update":{"a_set":{"add":"x","context":"x"}}}`}},
	{Map, invalidOn + "'counter': ", []string{`{"update":{"a_counter":1.5}}`}},
	{Map, "Invalid map field name ", []string{
		`{"update":{"a":1}}`, `{"update":{"counter":1}}`, `{"update":{"":1}}`, `{"update":{"a_Counter":1}}`, `{"update":{"a_gset":{}}}`,
		`{"update":{"a_hll":{}}}`, `{"update":{"a\n_counter":1}}`, `{"remove":"a_"}`, `{"remove":["\u001b[2J` + strings.Repeat("x", 5000) + `"]}`,
	}},
}

func TestInvalidOperations(t *testing.T) {
	for _, c := range invalidOperations {
		for _, body := range c.bodies {
			_, _, err := ParseOperation(c.typ, []byte(body))
			if !errors.Is(err, ErrInvalid) || !strings.HasPrefix(err.Error(), c.prefix) {
				t.Errorf("%s %.80q: got %v, want %q", c.typ, body, err, c.prefix)
			} else if text := err.Error(); len(text) > 400 || strings.ContainsAny(text, "\n\x1b") || strings.Contains(text, "%!") {
				t.Errorf("%s %.80q: the message is not one short line of plain text: %.500q", c.typ, body, text)
			}
		}
	}
}

func TestContextIsNotPartOfTheOperation(t *testing.T) {
	op, context, err := ParseOperation(Set, []byte(`{"add":"a","context":"abc=","remove":"b"}`))
	if err != nil || context != "abc=" || op.checksum != newUpdate(t, Set, `{"remove_all":["b"],"add":"a"}`).checksum {
		t.Errorf("the context is %q, and the error is %v; or the checksums differ", context, err)
	}
}

// nestedMaps wraps an operation on a map in outer maps, so that there are depth maps in total.
func nestedMaps(depth int, name, innermost string) string {
	return strings.Repeat(`{"update":{"`+name+`_map":`, depth-1) + innermost + strings.Repeat("}}", depth-1)
}

func TestDepthOfMaps(t *testing.T) {
	r := newReplica(t, Map, 1)
	r.apply(nestedMaps(maxDepth, "m", `{"update":{"s_set":{"add":"x"},"n_counter":1}}`))
	r.wantValue(strings.Repeat(`{"m_map":`, maxDepth-1) + `{"n_counter":1,"s_set":["x"]}` + strings.Repeat("}", maxDepth-1))
	_, _, err := ParseOperation(Map, []byte(nestedMaps(maxDepth+1, "m", `{}`)))
	if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "nested only 16 deep") {
		t.Errorf("one more level: %v", err)
	}
}

// addAll returns the operation that adds the elements with the numbers from up to to-1, which have 16 bytes each.
func addAll(from, to int) string {
	var b []byte
	for i := from; i < to; i++ {
		b = fmt.Appendf(b, `,"element-%08d"`, i)
	}
	return `{"add_all":[` + string(b[1:]) + `]}`
}

func TestLongFieldNamesCannotMultiplyAnOperation(t *testing.T) {
	body := `{"update":{"` + strings.Repeat("n", 10_000) + `_set":` + addAll(0, 200) + `}}`
	if _, _, err := ParseOperation(Map, []byte(body)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestTypeNames(t *testing.T) {
	for _, typ := range allTypes {
		if parsed, ok := ParseType(typ.String()); !ok || parsed != typ || !typ.IsValid() || TypeOfContent(typ.ContentType()) != typ {
			t.Errorf("%s does not survive a round trip", typ)
		}
	}
	for _, name := range []string{"", "none", "register", "flag", "Set"} {
		if _, ok := ParseType(name); ok || TypeOfContent("application/riak_"+name) != None {
			t.Errorf("%q is accepted as a data type", name)
		}
	}
}

// The source is what other nodes parse, so it must have the basic syntax that version 0.6 accepts.
func TestAlternativeSyntaxIsRewritten(t *testing.T) {
	for _, tc := range []struct {
		typ                  Type
		body, basic, context string
	}{
		{Counter, `{"increment":9007199254740993,"context":""}`, `{"increment":9007199254740993}`, ""},
		{GSet, `{"context":"abc=","add":"<é\"\n"}`, `{"add":"<é\"\n"}`, ""},
		{HLL, `{"update":{"add_all":[]},"context":null}`, `{"add_all":[]}`, ""},
		{Set, `{"update":{"add":"a"},"context":"abc="}`, `{"add":"a"}`, "abc="},
		{Set, `{"add":"a","update":[{"remove":"a"},{"update":{"add_all":["b","c"]}}]}`, `{"add":"a","remove":"a","add_all":["b","c"]}`, ""},
		{Set, `{"update":[]}`, `{}`, ""},
		{Map, `{"update":{"m_map":{"update":{"s_set":{"update":{"add":"a"}}}}}}`, `{"update":{"m_map":{"update":{"s_set":{"add":"a"}}}}}`, ""},
	} {
		op, context, err := ParseOperation(tc.typ, []byte(tc.body))
		if err != nil {
			t.Errorf("%s: %v", tc.body, err)
		} else if string(op.Source()) != tc.basic || context != tc.context || op.checksum != newUpdate(t, tc.typ, tc.basic).checksum {
			t.Errorf("%s has the source %s and the context %q, or a wrong checksum", tc.body, op.Source(), context)
		}
	}
}
