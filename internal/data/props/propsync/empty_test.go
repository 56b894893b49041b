package propsync

import (
	"context"
	"testing"

	"cartwheel/internal/cluster"
)

func TestOnlyBucketAndTypePrefixesAreAccepted(t *testing.T) {
	for _, c := range []struct {
		prefix string
		ok     bool
	}{
		{namePrefix("t", ""), true},
		{namePrefix("t", "b"), true},
		{namePrefix("default", "\x00"), true},
		{"", false},
		{"\x00", false},
		{"\x02t", false},
		{"\x01t\x00", false}, // an empty bucket
		{"\x01t\x80", false},
		{"\x01t\x01", false}, // a truncated bucket name
		{"\x01t\x00k", false},
		{"\x01t\x01bk", false},
	} {
		if got := isNamePrefix(c.prefix); got != c.ok {
			t.Errorf("%q: %v", c.prefix, got)
		}
	}
	if got := namePrefix("t", ""); got != "\x01t" {
		t.Errorf("of a type: %q", got)
	}
}

func TestMalformedEmptyResponseIsAnError(t *testing.T) {
	for _, payload := range []string{"", "\x02", "\x01\x01"} {
		call := func(context.Context, string, cluster.Kind, []byte) ([]byte, error) { return []byte(payload), nil }
		if empty, err := emptyEndpoint.Call(t.Context(), call, "peer", namePrefix("", "b")); err == nil {
			t.Errorf("the response %q was decoded as empty=%v", payload, empty)
		}
	}
}
