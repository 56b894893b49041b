package gossip

import (
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// Each document takes space in the metadata. A node must still start after an upgrade that adds a
// document.
func TestLongNamesStillFitWithAnotherDocument(t *testing.T) {
	self := cluster.Node{UUID: "u", Name: strings.Repeat("n", 63), Zone: strings.Repeat("z", 63)}
	for length := 100; ; length++ {
		host := strings.Repeat("h", length)
		self.HTTP, self.Peer = host+":8098", host+":7946"
		// This is the longest metadata of release e5a7d18, without the fields that it could leave out.
		const digest = "ffffffffffffffff"
		released := metadata{
			Name: self.Name, Zone: self.Zone, HTTP: self.HTTP, Peer: self.Peer, RingVersion: 1<<64 - 1, StorageDown: true,
			Digests: map[string]string{"ring": digest, "props": digest, "keys": digest},
		}
		if len(released.encode()) > memberlist.MetaMaxSize {
			return
		}
		g, err := New(Config{
			Self: self, Settings: "ab", Capabilities: 1 << 63, Store: newStore(),
			RingVersion: func() uint64 { return 1<<64 - 1 }, StorageDown: func() bool { return true },
			Documents: map[string]Document{"ring": fullDigest{}, "props": fullDigest{}, "keys": fullDigest{}, "loss": fullDigest{}},
		})
		if err != nil {
			t.Fatalf("a host name of %d bytes: %v", length, err)
		}
		m, err := decodeMetadata((*delegate)(g).NodeMeta(memberlist.MetaMaxSize))
		if err != nil || m.HTTP != self.HTTP || m.Peer != self.Peer || m.Incarnation == 0 || m.Settings == "" || len(m.Digests) != 4 {
			t.Fatalf("a host name of %d bytes gives the metadata %+v: %v", length, m, err)
		}
	}
}

func TestCapabilitiesReachOtherMembers(t *testing.T) {
	const announced = cluster.Capabilities(1 << 40)
	roster := []ring.Member{{UUID: "a"}, {UUID: "b"}}
	newMember := func(uuid string, capabilities cluster.Capabilities) *Gossip {
		g, err := New(Config{
			Self: cluster.Node{UUID: uuid}, Roster: roster, Capabilities: capabilities, Store: newStore(),
			RingVersion: func() uint64 { return 1 }, StorageDown: func() bool { return false },
		})
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	a, b := newMember("a", 0), newMember("b", announced)
	if meta := string(a.localMetadata().encode()); strings.Contains(meta, `"c"`) {
		t.Errorf("a node with nothing to announce has the metadata %s", meta)
	}
	(*delegate)(a).NotifyJoin(&memberlist.Node{Name: "b", Meta: b.localMetadata().encode()})
	a.rebuildPeers()
	if got := a.Peers()[1].Announced; got != announced {
		t.Errorf("got the capabilities %b, want %b", got, announced)
	}
}
