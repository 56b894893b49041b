package web

import (
	"strings"
	"testing"
)

func TestContentType(t *testing.T) {
	for given, want := range map[string]string{
		"text/plain":                               "text/plain",
		" text/plain ":                             "text/plain",
		"text/plain; charset=utf-8":                "text/plain; charset=utf-8",
		"text/plain;CHARSET=\"utf-8\";format=x":    "text/plain; charset=utf-8",
		"text/html; format=flowed; charset=latin1": "text/html; charset=latin1",
		"text/html; format=flowed":                 "text/html",
		"text/html; charset=\"a b\"":               "text/html",
		"text/html;":                               "text/html",
		"application/vnd.api+json":                 "application/vnd.api+json",
		"foo":                                      "", "": "", "/": "", "a/": "", "/b": "", "a/b/c": "", "a b/c": "", "a/b c": "", "é/b": "",
	} {
		got, ok := ParseContentType(given)
		if got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", given, got, ok, want)
		}
	}
}

// FuzzContentType checks that normalizing a content type is idempotent.
func FuzzContentType(f *testing.F) {
	f.Add("text/plain; format=flowed; charset=\"utf-8\"")
	f.Add("a/b;;charset=;x")
	f.Fuzz(func(t *testing.T, given string) {
		stored, ok := ParseContentType(given)
		if !ok {
			return
		}
		if again, ok := ParseContentType(stored); !ok || again != stored || strings.ContainsAny(stored, "\r\n") {
			t.Fatalf("%q is stored as %q, that as %q", given, stored, again)
		}
	})
}
