// Command floor is the least that a node can be. "make bench-peers" runs three of them beside the real stores: what Cartwheel
// costs more is the price of its own work. It is no store, and understands only the load generator.
//
// The lower floor, "bare", has only sockets and Badger. A PUT goes to the two other nodes and into three Badgers, and is answered after two
// syncs. Nobody reads the key first. Every GET is answered with the first value that was written, after one other node was asked for
// eight bytes.
//
// The upper floor, "versions", adds what no store with this API can drop: an HTTP server with deadlines, the headers of the answers,
// version vectors, digests and checksums. It still has no ring, routes, quorum rules, timeouts, hints, trees, limits or metrics.
//
//	floor bare|versions DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER
package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"

	"cartwheel/internal/base/timerslack"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/server/httpserver"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == "version" {
		fmt.Println("no store")
		return
	}
	timerslack.Relax()
	fmt.Fprintln(os.Stderr, "floor:", run(os.Args[1:]))
	os.Exit(1)
}

// run serves until the process is ended by a signal, which also ends all goroutines. Nobody reads the directory afterwards.
func run(args []string) (err error) {
	if len(args) != 6 || args[0] != "bare" && args[0] != "versions" {
		return errors.New("usage: floor bare|versions DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER")
	}
	bare, args := args[0] == "bare", args[1:]
	n := &node{peers: args[3:]}
	v := &versioned{node: n, actors: vclock.NewActors(rand.Uint64() | 1), records: map[string]kept{}}
	servePeer := v.servePeer
	if bare {
		servePeer = n.servePeer
	}
	if n.store, err = storagetest.OpenBare(args[0], rand.Int64N(4<<20)); err != nil {
		return err
	}
	n.transport, err = transport.New(transport.Config{Listen: args[2], Node: args[2], Cluster: "floor", Handler: servePeer})
	if err != nil {
		return err
	}
	n.transport.Start()
	listener, err := transport.TCP().Listen(args[1]) // as a node does
	if err != nil {
		return err
	}
	if !bare {
		return httpserver.New(v, httpserver.Config{}).Serve(httpserver.NewListener(listener, 0))
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go n.serveClient(conn)
	}
}
