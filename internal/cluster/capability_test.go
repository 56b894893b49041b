package cluster

import (
	"testing"
	"time"
)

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

func TestScanTime(t *testing.T) {
	now := time.UnixMilli(1234)
	if got := (&View{}).ScanTime(now); got != 1234 {
		t.Errorf("got %d, want 1234", got)
	}
	if got := (&View{Unsupported: 1 << CapScanTime}).ScanTime(now); got != 0 {
		t.Errorf("got %d, but an older member would reject a request with a scan time", got)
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
