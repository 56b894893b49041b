package cluster

import "testing"

func TestPeerCapabilities(t *testing.T) {
	const future = Capability(40)
	for _, c := range []struct {
		name           string
		hasIncarnation bool
		announced      Capabilities
		expiry, future bool
	}{
		{"release 0.1.0", false, 0, false, false},
		{"release 0.2.0", true, 0, true, false},
		{"a later release", true, 1 << future, true, true},
	} {
		got := PeerCapabilities(c.hasIncarnation, c.announced)
		if got.Has(CapExpiry) != c.expiry || got.Has(future) != c.future {
			t.Errorf("%s has the capabilities %b", c.name, got)
		}
	}
	if got := PeerCapabilities(true, AnnouncedCapabilities); got != AllCapabilities {
		t.Errorf("peers see the capabilities %b of this binary, want %b", got, AllCapabilities)
	}
}

func TestViewSupports(t *testing.T) {
	v := View{Unsupported: 1 << CapExpiry}
	if v.Supports(CapExpiry) || !v.Supports(CapRequestMarkers) {
		t.Error("a missing capability must disable itself and no other")
	}
	if v := (View{Unmarked: true}); v.Supports(CapRequestMarkers) {
		t.Error("Unmarked must still disable request markers")
	}
}
