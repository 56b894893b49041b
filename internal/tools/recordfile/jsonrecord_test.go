package recordfile_test

import (
	"reflect"
	"strings"
	"testing"

	"cartwheel/internal/tools/recordfile"
)

func TestJSONObjects(t *testing.T) {
	const text, json, bytes = recordfile.TextType, recordfile.JSONType, recordfile.BinaryType
	for _, tc := range []struct {
		line, key, body, contentType string
		flaw                         string // substring of the expected error
	}{
		{`{"key":"k","value":"text"}`, "k", "text", text, ""},
		{`{"key":"k","value":""}`, "k", "", text, ""},
		{`{"key":"k","value":"a\n\u0000é\ufffd😀\ud83d\ude00"}`, "k", "a\n\x00é\uFFFD😀😀", text, ""},
		{`{"key":"k\\","value":"\\\""}`, `k\`, `\"`, text, ""},
		{`{"key":"k","value":"x","content_type":"a/b"}`, "k", "x", "a/b", ""},
		{`{"key":"k","value":{"b": 1.50,"a":"< >"}}`, "k", `{"b":1.50,"a":"< >"}`, json, ""},
		{`{"key":"k","value":12345678901234567890}`, "k", "12345678901234567890", json, ""},
		{`{"key":"k","value":null}`, "k", "null", json, ""},
		{`{"key":"k","value":[1, 2],"content_type":"x/y"}`, "k", "[1,2]", "x/y", ""},
		{`{"key":"k","value_base64":"AP8="}`, "k", "\x00\xff", bytes, ""},
		{`{"key":"k","value_base64":""}`, "k", "", bytes, ""},
		{`{"key":"k","value_base64":null,"value":"v","meta":null}`, "k", "v", text, ""},
		{`{"key_base64":"/w==","value":"v"}`, "\xff", "v", text, ""},
		{` {"Key":"k","VALUE":"v"} `, "k", "v", text, ""},
		{`{"key":7,"value":"v"}`, "7", "v", text, ""},
		{`{"key":7.0,"value":"v"}`, "", "", "", `"key" cannot be a JSON number; write it as a string`},
		{`{"key":true,"value":"v"}`, "", "", "", `"key" cannot be a JSON bool`},
		{`{"key":"k","value":"a","value_base64":"AP8="}`, "k", "", "", "both"},
		{`{"key":"k","value":"a","value":"b"}`, "k", "", "", `"value" occurs twice; remove one of them`},
		{`{"key":"k"}`, "k", "", "", `neither "value" nor`},
		{`{"value":"v"}`, "", "", "", `"key" is missing`},
		{`{"key":"","value":"v"}`, "", "", "", `"key" is missing`},
		{`{"key":"k","value":"v","meta":{"a":1}}`, "", "", "", "cannot be a JSON number"},
		{`{"key":"k","value_base64":"?"}`, "", "", "", `"value_base64" is not valid base64`},
		{`{"key":"k","value":"v","extra":1}`, "", "", "", `unknown field "extra"; use --columns to store all fields`},
		{`{"key":"k","siblings":[]}`, "", "", "", `"siblings" is empty`},
		{`{"key":"k","siblings":[{"value":1},{}]}`, "", "", "", `sibling 2: the record has neither "value"`},
		{`{"key":"k","siblings":[{"value":1}],"value":2}`, "", "", "", `both a value and "siblings"`},
		{`{"key":"k","value":"v"} {}`, "", "", "", "unexpected data after"},
		{`{"key":"k","value":"v"`, "", "", "", "is incomplete"},
		{`["k","v"]`, "", "", "", "each line must be one JSON object"},
		{`{"key":"k","value":"v"},`, "", "", "", "each line must be one JSON object"},
		{`{`, "", "", "", "each line must be one JSON object"},
		{`}`, "", "", "", "each line must be one JSON object"},
		{`nonsense`, "", "", "", "each line must be one JSON object"},
		{`{"key":"k","value":NaN}`, "", "", "", "invalid JSON: expected a value, found 'N'; JSON has no NaN"},
		{`{"key":"k","value":True}`, "", "", "", "JSON has no NaN, Infinity, None, True or False"},
		{`{'key':'k','value':1}`, "", "", "", "invalid JSON: expected a name in double quotes"},
		{"{\"key\":\"k\",\"value\":\"a\tb\"}", "", "", "", `expected an escape sequence instead of a control character, found '\t'`},
		{`{"key":"k","value":1,}`, "", "", "", "invalid JSON: expected a name in double quotes, found '}'"},
		{`{"key":"k","value":"\ud800"}`, "k", "", "", "surrogate"},
		{`{"key":"\udc00","value":"v"}`, "", "", "", "surrogate"},
	} {
		// The valid first line makes the reader detect JSON lines.
		found, recordErrs, _, err := readAll(strings.NewReader("{\"key\":\"first\",\"value\":1}\n"+tc.line+"\n"), recordfile.Options{})
		switch {
		case err != nil:
			t.Errorf("%s: %v", tc.line, err)
		case tc.flaw != "":
			if len(recordErrs) != 1 || !strings.HasPrefix(recordErrs[0], "line 2: ") || !strings.Contains(recordErrs[0], tc.flaw) {
				t.Errorf("%s: %q, want %q", tc.line, recordErrs, tc.flaw)
			}
		case len(found) != 2 || found[1].Key != tc.key || string(found[1].Values[0].Body) != tc.body || found[1].Values[0].ContentType != tc.contentType:
			t.Errorf("%s: %+v, %q", tc.line, found, recordErrs)
		}
	}
	found, _, _, err := readAll(strings.NewReader(`{"key":"k","value":"v","meta":{"a":"b"}}`), recordfile.Options{})
	if err != nil || !reflect.DeepEqual(found[0].Values[0].Meta, map[string]string{"a": "b"}) {
		t.Errorf("metadata: %+v, %v", found, err)
	}
}

// A value of the maximum size fits into a record, however it is escaped.
func TestEscapedValueOfTheLargestSize(t *testing.T) {
	const size = 1 << 20
	for _, escaped := range []string{`\u0001`, `\u044f`, `\\`} {
		n := size
		if escaped == `\u044f` {
			n /= 2 // two bytes per character
		}
		found, recordErrs, _, err := readAll(strings.NewReader(`{"key":"k","value":"`+strings.Repeat(escaped, n)+`"}`), recordfile.Options{})
		if err != nil || recordErrs != nil || len(found) != 1 || len(found[0].Values[0].Body) != size {
			t.Errorf("%s: %d records, %q, %v", escaped, len(found), recordErrs, err)
		}
	}
}
