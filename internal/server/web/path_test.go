package web

import (
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/gorilla/mux"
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

// A template matches the same paths, and extracts the same variables, as the mux's own pattern.
func TestTemplate(t *testing.T) {
	patterns := []string{"/buckets/{bucket}/keys/{key}", "/buckets/{bucket}/keys", "/types/{type}/buckets/{bucket}/props"}
	segments := []string{"buckets", "b%2Fc", "keys", "types", "t", "props", "", "k", "%00", "."}
	rng := rand.New(rand.NewPCG(1, 2))
	matched := 0
	for _, pattern := range patterns {
		own, theirs := mux.NewRouter().UseEncodedPath().SkipClean(true), mux.NewRouter().UseEncodedPath().SkipClean(true)
		own.MatcherFunc(newTemplate(pattern).matchRequest).Handler(http.NotFoundHandler())
		theirs.Handle(pattern, http.NotFoundHandler())
		for range 5000 {
			parts := strings.Split(pattern, "/")
			for i := range parts {
				if i > 0 && (parts[i][0] == '{' || rng.IntN(10) == 0) {
					parts[i] = segments[rng.IntN(len(segments))]
				}
			}
			path := strings.Join(parts[:len(parts)-rng.IntN(7)/6], "/") + [...]string{"", "", "", "/", "/more"}[rng.IntN(5)]
			u, err := url.ParseRequestURI("http://host" + path)
			if err != nil {
				t.Fatal(err)
			}
			var a, b mux.RouteMatch
			r := &http.Request{Method: "GET", URL: u}
			if own.Match(r, &a) != theirs.Match(r, &b) || !maps.Equal(a.Vars, b.Vars) {
				t.Fatalf("%s against %q: got %v, want %v", path, pattern, a.Vars, b.Vars)
			}
			if b.Route != nil {
				matched++
			}
		}
	}
	if matched < 1000 {
		t.Fatalf("only %d paths matched: the test shows nothing", matched)
	}
}
