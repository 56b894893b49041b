package cluster

import (
	"errors"
	"testing"
)

// Released nodes send and match this text, so a rolling upgrade depends on it.
func TestUnknownKindText(t *testing.T) {
	if got := ErrUnknownKind.Error(); got != "unknown request kind" {
		t.Errorf("the text that release 0.2.0 matches has changed to %q", got)
	}
	for text, want := range map[string]bool{
		`node at n2:7000: status 21, "replica: unknown request kind 57"`:                 true, // release 0.1.0
		"node at n2:7000: gossip: unknown request kind 5":                                true, // release 0.1.0
		"node at n2:7000: unknown request kind 81: this node may be of an older version": true, // release 0.2.0
		"node at n2:7000: this node has no ring yet":                                     false,
	} {
		if got := IsUnknownKind(errors.New(text)); got != want {
			t.Errorf("IsUnknownKind(%q) = %v, want %v", text, got, want)
		}
	}
	if IsUnknownKind(nil) {
		t.Error("IsUnknownKind(nil) is true")
	}
}
