package objects

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/vclock"
)

// A boundary that occurs in a value is not used.
func TestBoundary(t *testing.T) {
	next := 'a'
	letters := func() string { next++; return string(next - 1) }
	if got := newBoundary([]vclock.Sibling{{Value: []byte("xa")}, {Value: []byte("b-c")}, {}}, letters); got != "d" {
		t.Errorf("got %q, want d", got)
	}
}

// Each value of the property resolve maps to its own rule, and an unknown value merges nothing.
func TestEveryResolveModeHasItsOwnRule(t *testing.T) {
	v := view{object: vclock.Object{}, visible: []vclock.Sibling{
		{ContentType: "application/json", Value: []byte("1")}, {ContentType: "application/json", Value: []byte("2")}}}
	seen := map[any]string{}
	for how := range props.ResolveJSONMerge + 1 {
		if other, ok := seen[resolveRule(how)]; ok {
			t.Errorf("%s does what %s does", how, other)
		}
		seen[resolveRule(how)] = how.String()
	}
	if note := v.mergeSiblings(props.ResolveJSONMerge + 1); note != "" || len(v.visible) != 2 {
		t.Errorf("an unknown word: %q, %v", note, v.visible)
	}
}

func TestHTTPDate(t *testing.T) {
	for at := time.Unix(0, 0).UTC(); at.Year() < 11000; at = at.Add(9001*time.Hour + 67*time.Second) {
		if got, want := httpDate(at), at.Format(http.TimeFormat); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}
