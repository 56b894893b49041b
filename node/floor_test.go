//go:build unix

package node

import (
	"bufio"
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/transport"
	"cartwheel/storage/storagetest"
)

// floorNode is the least that a node can be. It reads a request with one call of the kernel and answers with one. A PUT goes
// to the two other nodes and into three bare Badgers, and is answered after two syncs. A GET answers a value from memory, and
// with R=2 it first asks one other node for eight bytes. There are no objects, clocks, checksums, deadlines or limits.
type floorNode struct {
	b         *testing.B
	store     *storagetest.Bare
	transport *transport.Transport
	peers     []string
}

const (
	floorWrite transport.Kind = 1 // the payload is a key and a value
	floorRead  transport.Kind = 2

	floorKeyBytes = 2 + len("/buckets/bench/keys/key-000000000")
)

var (
	floorStored = []byte("HTTP/1.1 204 No Content\r\n\r\n")
	floorValue  = fmt.Appendf(nil, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", benchBytes, benchBody)
	floorDigest = make([]byte, 8)
)

func startFloor(b *testing.B) contender {
	var nodes [3]*floorNode
	for i := range nodes {
		n := &floorNode{b: b}
		var err error
		if n.store, err = storagetest.OpenBare(b.TempDir()); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() {
			if err := n.store.Close(); err != nil {
				b.Error(err)
			}
		})
		nodes[i] = n
	}
	for i, n := range nodes {
		var err error
		n.transport, err = transport.New(transport.Config{Listen: "127.0.0.1:0", Node: fmt.Sprint("n", i), Cluster: "floor", Handler: n.servePeer})
		if err != nil {
			b.Fatal(err)
		}
		n.transport.Start()
		b.Cleanup(func() { n.transport.Close() })
	}
	floor := contender{batches: func() (batches, writes int64) {
		for _, n := range nodes {
			b, w := n.store.Batches()
			batches, writes = batches+b, writes+w
		}
		return batches, writes
	}}
	for i, n := range nodes {
		n.peers = []string{nodes[(i+1)%3].transport.Addr().String(), nodes[(i+2)%3].transport.Addr().String()}
		floor.addrs = append(floor.addrs, n.listen())
	}
	return floor
}

func (n *floorNode) servePeer(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	if req.Kind == floorRead {
		reply(transport.Response{Payload: floorDigest})
		return
	}
	n.store.Put(req.Payload[:floorKeyBytes], req.Payload[floorKeyBytes:], func(err error) {
		if err != nil {
			reply(transport.Response{Status: transport.StatusError, Payload: []byte(err.Error())})
			return
		}
		reply(transport.Response{})
	})
}

// listen serves clients until the benchmark ends, and returns the address.
func (n *floorNode) listen() string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.b.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			defer c.Close()
			serving.Go(func() {
				defer c.Close()
				for r := bufio.NewReader(c); n.serve(r, c) == nil; {
				}
			})
		}
	})
	n.b.Cleanup(func() { ln.Close(); serving.Wait() })
	return ln.Addr().String()
}

// serve answers one request of the generator. An error ends the connection, which the generator reports.
func (n *floorNode) serve(r *bufio.Reader, w io.Writer) error {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return err
	}
	var record []byte
	alone := bytes.Contains(line, []byte("?r=1"))
	if path, ok := bytes.CutPrefix(line, []byte("PUT ")); ok {
		// A store's keys begin with their partition, so new keys are spread over all tables.
		record = make([]byte, floorKeyBytes+benchBytes)
		copy(record[2:floorKeyBytes], path)
		record[1] = byte(crc32.ChecksumIEEE(record[2:floorKeyBytes]))
	}
	for len(line) > 2 {
		if line, err = r.ReadSlice('\n'); err != nil {
			return err
		}
	}
	answer := floorValue
	if record != nil {
		answer, err = floorStored, n.put(r, record)
	} else if !alone {
		done := make(chan error, 1)
		n.call(n.peers[0], floorRead, floorDigest, done)
		err = <-done
	}
	if err != nil {
		return err
	}
	_, err = w.Write(answer)
	return err
}

// put reads the value into the record, behind its key, and stores it.
func (n *floorNode) put(body io.Reader, record []byte) error {
	key, value := record[:floorKeyBytes], record[floorKeyBytes:]
	if _, err := io.ReadFull(body, value); err != nil {
		return err
	}
	done := make(chan error, 3)
	n.store.Put(key, value, func(err error) { done <- err })
	for _, peer := range n.peers {
		n.call(peer, floorWrite, record, done)
	}
	if err := <-done; err != nil {
		return err
	}
	return <-done
}

func (n *floorNode) call(peer string, kind transport.Kind, payload []byte, done chan<- error) {
	n.transport.Call(peer, transport.Request{Kind: kind, Budget: time.Minute, Payload: payload}, func(res transport.Response, err error) {
		if err == nil && res.Status != transport.StatusOK {
			err = fmt.Errorf("%s: status %d: %s", peer, res.Status, res.Payload)
		}
		done <- err
	})
}
