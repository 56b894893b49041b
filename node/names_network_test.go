package node

import (
	"context"
	"net/netip"
	"testing"

	"cartwheel/internal/cluster/transport"
)

func TestCustomNetworkResolvesItsOwnNames(t *testing.T) {
	custom := struct {
		transport.Network
		routes map[string]string // A network need not be comparable.
	}{routes: map[string]string{}}
	lookup := func(context.Context, string) ([]netip.Addr, error) { return nil, nil }

	for name, test := range map[string]struct {
		cfg       Config
		usesCache bool
	}{
		"real sockets":                 {Config{}, true},
		"custom network":               {Config{Network: custom}, false},
		"custom network with a lookup": {Config{Network: custom, Lookup: lookup}, true},
	} {
		n := &Node{cfg: test.cfg.WithDefaults()}
		if _, usesCache := n.peerNetwork().(resolvingNetwork); usesCache != test.usesCache {
			t.Errorf("%s: the use of the name cache is %t", name, usesCache)
		}
	}
}
