package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

const (
	kindWrite transport.Kind = 1 // the payload is the length of the path (1 byte), the path, and an encoded object
	kindRead  transport.Kind = 2 // the payload is the path, and the response is the object's digest
)

// node is one baseline server. It keeps all records decoded in an unbounded map, so it never reads from the disk. A read fetches
// a digest from one peer, but neither compares it nor repairs anything.
type node struct {
	store     *storagetest.Bare
	transport *transport.Transport
	peers     []string

	mu      sync.Mutex // guards actors and records
	actors  *vclock.Actors
	records map[string]cachedRecord // by URL path
}

type cachedRecord struct {
	vclock.Record
	digest uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// These header values are the same in every response.
var (
	octets   = []string{"application/octet-stream"}
	vary     = []string{"Accept-Encoding"}
	nosniff  = []string{"nosniff"}
	receipt  = []string{"replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=1"}
	link     = []string{`</buckets/peers>; rel="up"`}
	modified = []string{"Thu, 01 Jan 2026 00:00:00 GMT"}
	policy   = []string{"default-src 'none'; style-src 'unsafe-inline'; sandbox"}
)

// ServeHTTP handles a PUT as a write and any other request as a read. It responds with 503 if the
// request fails.
func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h["Content-Type"], h["Vary"], h["X-Content-Type-Options"], h["X-Cartwheel-Receipt"] = octets, vary, nosniff, receipt
	serve := n.serveGet
	if r.Method == http.MethodPut {
		serve = n.servePut
	}
	if err := serve(w, r); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

// serveGet responds with the local value, or with 404. To cost as much as a quorum read, it first
// waits for a read from one peer, whose result it ignores.
func (n *node) serveGet(w http.ResponseWriter, r *http.Request) error {
	done := make(chan error, 1)
	n.callPeer(n.peers[0], kindRead, []byte(r.URL.Path), done)
	object := n.lookupRecord(r.URL.Path).Object
	if err := <-done; err != nil {
		return err
	}
	s, found := object.Winner()
	if !found {
		w.WriteHeader(http.StatusNotFound)
		return nil
	}
	texts := []string{vclock.EncodeContext(object.Context(), 0), `"` + s.Dot.Tag() + `"`}
	h := w.Header()
	h["X-Riak-Vclock"], h["ETag"], h["Last-Modified"], h["Link"] = texts[:1], texts[1:], modified, link
	_, err := w.Write(s.Value)
	return err
}

// servePut stores the request body locally, sends the object to both peers, and responds with 204
// once two replicas have synced it.
func (n *node) servePut(w http.ResponseWriter, r *http.Request) error {
	value := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, value); err != nil {
		return err
	}
	write := vclock.Write{TakeLocal: true, Time: vclock.TimeOf(time.Now()), ContentType: r.Header.Get("Content-Type"), Value: value}
	done := make(chan error, 3)
	object := n.updateRecord(r.URL.Path, func(old vclock.Record) vclock.Record { return old.Put(write, n.actors) }, func(err error) { done <- err })
	payload := append(make([]byte, 0, 1+len(r.URL.Path)+object.Size()), byte(len(r.URL.Path)))
	payload = object.Append(append(payload, r.URL.Path...))
	if err := n.replicate(payload, done); err != nil {
		return err
	}
	w.Header()["Content-Security-Policy"] = policy
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// servePeer responds to a peer's read with the object's digest. For a write, it merges the object
// into the local record and responds once that is synced.
func (n *node) servePeer(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	if req.Kind == kindRead {
		reply(transport.Response{Payload: binary.BigEndian.AppendUint64(nil, n.lookupRecord(string(req.Payload)).digest)})
		return
	}
	pathEnd := 1 + int(req.Payload[0])
	path, encoded := req.Payload[1:pathEnd], req.Payload[pathEnd:]
	object, err := vclock.DecodeObject(encoded)
	if err != nil {
		reply(writeResponse(err))
		return
	}
	n.updateRecord(string(path), func(old vclock.Record) vclock.Record {
		merged, _ := old.Merge(object)
		return merged
	}, func(err error) { reply(writeResponse(err)) })
}

// lookupRecord returns the in-memory record for a URL path, or the zero record if there is none.
func (n *node) lookupRecord(path string) cachedRecord {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.records[path]
}

// updateRecord replaces the record at path with next(record), and returns the new object. It calls done once the write is synced.
func (n *node) updateRecord(path string, next func(vclock.Record) vclock.Record, done func(error)) vclock.Object {
	n.mu.Lock()
	defer n.mu.Unlock()
	record := next(n.records[path].Record)
	n.records[path] = cachedRecord{record, record.Object.Digest()}
	b := appendStorageKey(make([]byte, 0, len(path)+record.Object.Size()+32), path)
	keyLen := len(b)
	b = record.Append(b)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	n.store.Put(b[:keyLen], b[keyLen:], done)
	return record.Object
}

// appendStorageKey appends the path with a two-byte partition prefix. Like the prefix in the real store, it spreads new keys over
// all of Badger's tables.
func appendStorageKey(b []byte, path string) []byte {
	start := len(b)
	b = append(append(b, 0, 0), path...)
	binary.BigEndian.PutUint16(b[start:], uint16(crc32.ChecksumIEEE(b[start+2:])%256))
	return b
}

// replicate sends a write to both peers, and waits until two of the three replicas have synced it or two have failed. The result
// of the local write must also arrive on done.
func (n *node) replicate(payload []byte, done chan error) error {
	for _, peer := range n.peers {
		n.callPeer(peer, kindWrite, payload, done)
	}
	first, second := <-done, <-done
	if (first == nil) != (second == nil) {
		return <-done
	}
	return first
}

// callPeer sends a request without blocking, and delivers its outcome on done.
func (n *node) callPeer(peer string, kind transport.Kind, payload []byte, done chan<- error) {
	n.transport.Call(peer, transport.Request{Kind: kind, Timeout: time.Minute, Payload: payload}, func(res transport.Response, err error) {
		if err == nil && res.Status != transport.StatusOK {
			err = fmt.Errorf("%s: status %d: %s", peer, res.Status, res.Payload)
		}
		done <- err
	})
}

// writeResponse converts the result of a write into the response for the peer that sent it.
func writeResponse(err error) transport.Response {
	if err != nil {
		return transport.Response{Status: transport.StatusError, Payload: []byte(err.Error())}
	}
	return transport.Response{}
}
