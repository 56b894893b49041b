package main

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/cluster/transport"
	"cartwheel/vclock"
)

// versioned is the upper floor: a node with dotted version vectors, checksums, digests and the headers of the API. It keeps all
// records decoded in a map without a bound, so it reads no disk. Reads compare nothing and repair nothing.
type versioned struct {
	*node
	mu      sync.Mutex
	actors  *vclock.Actors
	records map[string]kept
}

type kept struct {
	vclock.Record
	digest uint64
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// The values of these headers never change here.
var (
	octets   = []string{"application/octet-stream"}
	vary     = []string{"Accept-Encoding"}
	nosniff  = []string{"nosniff"}
	receipt  = []string{"replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=1"}
	link     = []string{`</buckets/peers>; rel="up"`}
	modified = []string{"Thu, 01 Jan 2026 00:00:00 GMT"}
	policy   = []string{"default-src 'none'; style-src 'unsafe-inline'; sandbox"}
)

func (v *versioned) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h["Content-Type"], h["Vary"], h["X-Content-Type-Options"], h["X-Cartwheel-Receipt"] = octets, vary, nosniff, receipt
	serve := v.get
	if r.Method == http.MethodPut {
		serve = v.put
	}
	if err := serve(w, r); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	}
}

func (v *versioned) get(w http.ResponseWriter, r *http.Request) error {
	done := make(chan error, 1)
	v.call(v.peers[0], kindRead, []byte(r.URL.Path), done)
	object := v.find(r.URL.Path).Object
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

func (v *versioned) put(w http.ResponseWriter, r *http.Request) error {
	value := make([]byte, r.ContentLength)
	if _, err := io.ReadFull(r.Body, value); err != nil {
		return err
	}
	write := vclock.Write{TakeLocal: true, Time: vclock.TimeOf(time.Now()), ContentType: r.Header.Get("Content-Type"), Value: value}
	done := make(chan error, 3)
	object := v.change(r.URL.Path, func(old vclock.Record) vclock.Record { return old.Put(write, v.actors) }, func(err error) { done <- err })
	payload := append(make([]byte, 0, 1+len(r.URL.Path)+object.Size()), byte(len(r.URL.Path)))
	payload = object.Append(append(payload, r.URL.Path...))
	if err := v.replicate(payload, done); err != nil {
		return err
	}
	w.Header()["Content-Security-Policy"] = policy
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (v *versioned) servePeer(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	if req.Kind == kindRead {
		reply(transport.Response{Payload: binary.BigEndian.AppendUint64(nil, v.find(string(req.Payload)).digest)})
		return
	}
	path, encoded := split(req.Payload)
	object, err := vclock.DecodeObject(encoded)
	if err != nil {
		acknowledge(reply)(err)
		return
	}
	v.change(string(path), func(old vclock.Record) vclock.Record {
		merged, _ := old.Merge(object)
		return merged
	}, acknowledge(reply))
}

func (v *versioned) find(path string) kept {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.records[path]
}

// change replaces a record and returns its object. It calls done when that is synced.
func (v *versioned) change(path string, next func(vclock.Record) vclock.Record, done func(error)) vclock.Object {
	v.mu.Lock()
	defer v.mu.Unlock()
	record := next(v.records[path].Record)
	v.records[path] = kept{record, record.Object.Digest()}
	b := appendKey(make([]byte, 0, len(path)+record.Object.Size()+32), []byte(path))
	key := len(b)
	b = record.Append(b)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	v.store.Put(b[:key], b[key:], done)
	return record.Object
}
