// Command floor is the least that a node can be on sockets and Badger. "make bench-peers" runs three of them beside the real
// stores: what Cartwheel costs more is the price of its own work.
//
// A PUT goes to the two other nodes and into three bare Badgers, and is answered after two syncs. Nobody reads the key first. Every
// GET is answered with the first value that was written, after one other node was asked for eight bytes. There are
// no versions, checksums, deadlines or limits. It is no store, and understands only the load generator.
//
//	floor DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER
package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"

	"cartwheel/internal/timerslack"
	"cartwheel/internal/transport"
	"cartwheel/storage/storagetest"
)

func main() {
	if len(os.Args) == 2 && os.Args[1] == "version" {
		fmt.Println("sockets and Badger")
		return
	}
	timerslack.Relax()
	fmt.Fprintln(os.Stderr, "floor:", run(os.Args[1:]))
	os.Exit(1)
}

// run serves until the process is ended by a signal, which also ends all goroutines. Nobody reads the directory afterwards.
func run(args []string) (err error) {
	if len(args) != 5 {
		return errors.New("usage: floor DIR HTTP-ADDRESS PEER-ADDRESS OTHER-PEER OTHER-PEER")
	}
	n := &node{peers: args[3:]}
	if n.store, err = storagetest.OpenBare(args[0], rand.Int64N(4<<20)); err != nil {
		return err
	}
	n.transport, err = transport.New(transport.Config{Listen: args[2], Node: args[2], Cluster: "floor", Handler: n.servePeer})
	if err != nil {
		return err
	}
	n.transport.Start()
	listener, err := net.Listen("tcp", args[1])
	if err != nil {
		return err
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go n.serveClient(conn)
	}
}
