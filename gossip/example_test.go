package gossip_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"net"
	"time"

	"cartwheel/gossip"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/ring"
)

// Two members find each other. Then n2 stops without notice, and n1 detects the failure.
// n2 stays a member, because only the ring defines membership.
func Example() {
	network := memnet.New(memnet.Config{})
	roster := []ring.Member{{UUID: "1", Name: "n1", Peer: "10.0.0.1:8099"}, {UUID: "2", Name: "n2", Peer: "10.0.0.2:8099"}}
	n1, stop1 := start(network, roster[0], roster)
	defer stop1()
	_, stop2 := start(network, roster[1], roster)

	awaitN2 := func(alive bool) {
		for n1.Peers()[1].Alive != alive {
			time.Sleep(time.Millisecond) // An example has no virtual time. A real node uses Config.Changed.
		}
		fmt.Printf("%d members, n2 is up: %t\n", len(n1.Peers()), alive)
	}
	awaitN2(true)
	stop2()
	awaitN2(false)
	// Output:
	// 2 members, n2 is up: true
	// 2 members, n2 is up: false
}

// start runs gossip for one member on an in-memory network.
func start(network *memnet.Net, self ring.Member, roster []ring.Member) (g *gossip.Gossip, stop func()) {
	host, _, err := net.SplitHostPort(self.Peer)
	must(err)
	port, err := transport.New(transport.Config{Network: network.Host(host), Listen: self.Peer, Node: self.UUID, Cluster: "example"})
	must(err)
	g, err = gossip.New(gossip.Config{
		Self: cluster.Node{UUID: self.UUID, Name: self.Name, Peer: self.Peer}, Cluster: "example", Roster: roster,
		Wire: port.Gossip(), Store: noDisk{}, ProbeInterval: 20 * time.Millisecond,
		RingVersion: func() uint64 { return 1 },
		StorageDown: func() bool { return false },
		Call: func(context.Context, string, cluster.Kind, []byte) ([]byte, error) {
			return nil, errors.ErrUnsupported // This example spreads no documents.
		},
	})
	must(err)
	port.Start()
	must(g.Start())
	return g, func() { must(errors.Join(g.Close(), port.Close())) }
}

// noDisk is a store that keeps nothing.
type noDisk struct{}

func (noDisk) Save(string, []byte) error   { return nil }
func (noDisk) Load(string) ([]byte, error) { return nil, fs.ErrNotExist }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
