// Command baseline is a minimal replicated server that shows how cheap a Cartwheel node could be at best. "make bench-peers" runs
// three of these servers under the name `floor-versions`. It is not a usable store, and it handles only the load generator's requests.
//
// The server does only the work that no store with Cartwheel's API can avoid: HTTP with deadlines, the response headers, version
// vectors, digests, checksums, and synced writes to three Badger databases. It has no ring, routing, quorum rules, timeouts, hints,
// Merkle trees, limits or metrics.
//
//	baseline DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER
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
	fmt.Fprintln(os.Stderr, "baseline:", run(os.Args[1:]))
	os.Exit(1)
}

// run starts a baseline server with the data directory and the addresses in args, and serves until
// a signal kills the process. It closes nothing, because the data directory is never read again.
func run(args []string) (err error) {
	if len(args) != 5 {
		return errors.New("usage: baseline DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER")
	}
	dir, httpAddr, peerAddr := args[0], args[1], args[2]
	n := &node{peers: args[3:], actors: vclock.NewActors(rand.Uint64() | 1), records: map[string]cachedRecord{}}
	if n.store, err = storagetest.OpenBare(dir, rand.Int64N(4<<20)); err != nil {
		return err
	}
	n.transport, err = transport.New(transport.Config{Listen: peerAddr, Node: peerAddr, Cluster: "baseline", Handler: n.servePeer})
	if err != nil {
		return err
	}
	n.transport.Start()
	listener, err := transport.TCP().Listen(httpAddr) // the same sockets as a real node
	if err != nil {
		return err
	}
	return httpserver.New(n, httpserver.Config{}).Serve(httpserver.NewListener(listener, 0))
}
