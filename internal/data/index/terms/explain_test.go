package terms

import (
	"strings"
	"testing"
)

func TestExplain(t *testing.T) {
	for _, c := range []struct{ field, pointers, value, want string }{
		{"f_bin", "/a", `text`, "not JSON"},
		{"f_bin", "/a", `{"A":"x"}`, `"/a" finds nothing`},
		{"f_bin", "/a", `{"a":[]}`, "finds nothing"},
		{"f_num", "/a", `{"a":""}`, "finds nothing"},
		{"f_bin", "/a", `{"a":[1]}`, "finds a number"},
		{"f_int", "/a", `{"a":1.5}`, "finds a fraction"},
		{"f_num", "/a", `{"a":"1"}`, "finds a string"},
		{"f_num", "/a", `{"a":{"N":"1"}}`, "finds an object"},
		{"f_bin", "/a", `{"a":true}`, "finds a boolean"},
		{"f_bin", "/a /b", `{"a":"x","b":7}`, `"/b" finds no string`},
		{"f_bin", "/a /b", `{"a":"x","b":null}`, `"/b" finds nothing`},
	} {
		d := Declaration{c.field, strings.Fields(c.pointers)}
		if got := NewExtractor([]Declaration{d}).Explain([]byte(c.value)).Advice(d); !strings.Contains(got, c.want) {
			t.Errorf("%v in %s: got %q, want %q", d, c.value, got, c.want)
		}
	}
}
