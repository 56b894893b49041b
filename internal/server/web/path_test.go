package web

import (
	"strings"
	"testing"
)

// FuzzSegment checks that EncodeSegment yields one segment, which DecodeSegment restores.
func FuzzSegment(f *testing.F) {
	f.Add("a/b+c %")
	f.Add("\x00\xffü")
	f.Fuzz(func(t *testing.T, s string) {
		e := EncodeSegment(s)
		if strings.ContainsAny(e, "/+ ?#") {
			t.Fatalf("%q became %q", s, e)
		}
		if d, err := DecodeSegment(e); err != nil || d != s {
			t.Fatalf("%q became %q, and that %q, %v", s, e, d, err)
		}
	})
}
