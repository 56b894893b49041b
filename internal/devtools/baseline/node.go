package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/storage/storagetest"
)

// node is the lower floor.
type node struct {
	store     *storagetest.Bare
	transport *transport.Transport
	peers     []string
	found     atomic.Pointer[[]byte] // the answer to every GET; nil before the first write
}

const (
	kindWrite transport.Kind = 1 // the payload is the length of a key (1 byte), the key and a value
	kindRead  transport.Kind = 2
)

// receiptLine is the header by which the load generator recognises the response of a node.
const receiptLine = "X-Cartwheel-Receipt: n=3\r\n"

var (
	stored  = []byte("HTTP/1.1 204 No Content\r\n" + receiptLine + "\r\n")
	missing = []byte("HTTP/1.1 404 Not Found\r\n" + receiptLine + "Content-Length: 0\r\n\r\n")
	digest  = make([]byte, 8)
)

// serveClient answers requests until the first error. The generator reports a connection that ends.
func (n *node) serveClient(conn net.Conn) {
	defer conn.Close()
	for r := bufio.NewReader(conn); ; {
		answer, err := n.serve(r)
		if err == nil {
			_, err = conn.Write(answer)
		}
		if err != nil {
			return
		}
	}
}

// serve reads one request and returns its answer.
func (n *node) serve(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	var room [64]byte
	path, _, _ := bytes.Cut(line, []byte("?"))
	path, isPut := bytes.CutPrefix(append(room[:0], path...), []byte("PUT "))
	length := 0
	for len(line) > len("\r\n") && err == nil {
		line, err = r.ReadSlice('\n')
		if number, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok && err == nil {
			length, err = strconv.Atoi(string(bytes.TrimSpace(number)))
		}
	}
	switch {
	case err != nil:
		return nil, err
	case isPut:
		return stored, n.put(path, r, length)
	}
	done := make(chan error, 1)
	n.call(n.peers[0], kindRead, digest, done)
	err = <-done
	if found := n.found.Load(); found != nil {
		return *found, err
	}
	return missing, err
}

// put returns when two nodes have synced the value.
func (n *node) put(path []byte, body io.Reader, length int) error {
	record := appendKey(append(make([]byte, 0, 3+len(path)+length), byte(2+len(path))), path)
	if _, err := io.ReadFull(body, record[len(record):cap(record)]); err != nil {
		return err
	}
	record = record[:cap(record)]
	done := make(chan error, 3)
	n.write(record, func(err error) { done <- err })
	return n.replicate(record, done)
}

// appendKey begins a key with its partition, as a store does. So new keys are spread over all tables.
func appendKey(b, path []byte) []byte {
	at := len(b)
	b = append(append(b, 0, 0), path...)
	binary.BigEndian.PutUint16(b[at:], uint16(crc32.ChecksumIEEE(b[at+2:])%256))
	return b
}

// split returns the parts of the payload of a write.
func split(payload []byte) (key, value []byte) {
	return payload[1 : 1+payload[0]], payload[1+payload[0]:]
}

// replicate sends a write to both peers, and waits for two of three syncs. The own one comes on done.
func (n *node) replicate(payload []byte, done chan error) error {
	for _, peer := range n.peers {
		n.call(peer, kindWrite, payload, done)
	}
	first, second := <-done, <-done
	if (first == nil) != (second == nil) {
		return <-done
	}
	return first
}

func (n *node) write(record []byte, done func(error)) {
	key, value := split(record)
	if n.found.Load() == nil {
		n.found.Store(new(fmt.Appendf(nil, "HTTP/1.1 200 OK\r\n"+receiptLine+"Content-Length: %d\r\n\r\n%s", len(value), value)))
	}
	n.store.Put(key, value, done)
}

func (n *node) servePeer(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	if req.Kind == kindRead {
		reply(transport.Response{Payload: digest})
		return
	}
	n.write(req.Payload, acknowledge(reply))
}

// acknowledge returns what answers a peer's write.
func acknowledge(reply func(transport.Response)) func(error) {
	return func(err error) {
		if err != nil {
			reply(transport.Response{Status: transport.StatusError, Payload: []byte(err.Error())})
			return
		}
		reply(transport.Response{})
	}
}

func (n *node) call(peer string, kind transport.Kind, payload []byte, done chan<- error) {
	n.transport.Call(peer, transport.Request{Kind: kind, Budget: time.Minute, Payload: payload}, func(res transport.Response, err error) {
		if err == nil && res.Status != transport.StatusOK {
			err = fmt.Errorf("%s: status %d: %s", peer, res.Status, res.Payload)
		}
		done <- err
	})
}
