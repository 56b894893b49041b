package recordfile

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"
)

// Released versions have stored values as encoding/json formats them, and the same file must still result in the same values.
func FuzzValuesMatchEncodingJSON(f *testing.F) {
	for _, seed := range []string{
		`{"a": 1.50, "a": [-0, 1E+400]}`, `["\ud800", "\u0041\/"]`, "[\"<\u2028&\u2029\ufffd\"]", "\x01\b\f\x7f\\", `[1,]`, `1 2`, `null`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if !utf8.Valid(text) { // checkText rejects such input.
			return
		}
		var quoted, compact bytes.Buffer
		enc := json.NewEncoder(&quoted)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(string(text)); err != nil {
			t.Fatal(err)
		}
		if got := appendJSONString(nil, text); string(got)+"\n" != quoted.String() {
			t.Errorf("%q is quoted as %s, want %s", text, got, &quoted)
		}
		line := []byte(`{"key":"k","value":[` + string(text) + `]}`)
		record, err := new(Options).parseObject(line)
		if !json.Valid(line) {
			if err == nil {
				t.Errorf("the invalid line %s was accepted", line)
			}
			return
		}
		if json.Compact(&compact, text) == nil && (err != nil || string(record.Values[0].Body) != "["+compact.String()+"]") {
			t.Errorf("%s results in %+v, %v", line, record, err)
		}
	})
}
