package errmsg

import (
	"errors"
	"testing"
)

// Names of packages go, and the same words in a sentence or a path stay.
func TestPlain(t *testing.T) {
	for text, want := range map[string]string{
		"storage: the objects are gone":                                   "the objects are gone",
		"open the store: node: storage: it is full":                       "open the store: it is full",
		"a.example: transport: no answer\nclient: gave up (ring: old)":    "a.example: no answer; gave up (old)",
		"storage: the objects belong to another node: put back the right": "the objects belong to another node: put back the right",
		"mkdir /srv/node: permission denied":                              "mkdir /srv/node: permission denied",
	} {
		if got := Plain(errors.New(text)); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
