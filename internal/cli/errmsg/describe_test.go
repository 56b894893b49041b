package errmsg

import (
	"errors"
	"testing"

	"cartwheel/client"
)

// The same words must be kept if they are part of a sentence or a path.
func TestPlainRemovesPackagePrefixes(t *testing.T) {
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

func TestMissingDataTypeIsNotADenialOfAccess(t *testing.T) {
	err := &client.StatusError{Status: 403, Code: "wrong_data_type", Message: "Bucket datatype 'undefined' is not a supported type.\nThe type holds plain values."}
	if got, want := Full(err), "the node rejected the request: The type holds plain values."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
