package replica

import (
	"cmp"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A request of kind KindScanRead has the limit on bytes, and then a target and a digest flag for
// each key. The response has one field for each key, which is empty if the key was not read.

// maxScannedKeys limits the keys of a request. A batch has at most 1,000.
const maxScannedKeys = 4096

var (
	_ quorum.ScanReader = (*Local)(nil)
	_ quorum.ScanReader = (*Remote)(nil)
)

// ReadScanned implements [quorum.ScanReader]. It reads on a reader goroutine.
func (l *Local) ReadScanned(q quorum.ScanRead) {
	if l.admitRead() != nil {
		q.Done(make([]*quorum.ReadReply, len(q.Keys)))
		return
	}

	l.readers.Go(func() {
		q.Done(l.scanStore(q))
		l.finishRead()
	})
}

// scanStore returns the replies to q. It leaves every failure to the single reads that follow,
// which report it.
func (l *Local) scanStore(q quorum.ScanRead) []*quorum.ReadReply {
	keys := make([]storage.Key, len(q.Keys))
	wasUnavailable := make([]bool, len(q.Keys))
	for i, k := range q.Keys {
		keys[i] = storeKey(k.Target)
		wasUnavailable[i] = l.isUnavailable(k.Partition)
	}

	replies := make([]*quorum.ReadReply, len(keys))
	err := l.store.GetMany(keys, q.MaxBytes, func(i int, o vclock.Object) {
		replies[i] = new(newReadReply(quorum.Read{Digest: q.Keys[i].Digest}, o, recollection{}))
	})

	// Check the partitions again, because this very scan may have discovered corruption.
	for i, k := range keys {
		if err != nil || k.Hint != "" || wasUnavailable[i] || l.isUnavailable(k.Partition) {
			replies[i] = nil
		}
	}
	return replies
}

// ReadScanned implements [quorum.ScanReader]. The circuit breaker does not measure the call, because
// the duration of a scan says nothing about single reads.
func (p *Remote) ReadScanned(q quorum.ScanRead) {
	req := transport.Request{
		Kind: transport.Kind(cluster.KindScanRead), Ring: q.Keys[0].Ring, Timeout: q.Budget, Node: p.node, Payload: encodeScanRead(q),
	}

	p.caller.Call(p.addr, req, func(resp transport.Response, err error) {
		var replies []*quorum.ReadReply
		if err = p.responseError(resp, err); err == nil {
			replies, err = decodeScanReplies(resp.Payload, q.Keys)
		}

		if err != nil { // The single reads that follow report the failure if it lasts.
			replies = make([]*quorum.ReadReply, len(q.Keys))
		}
		q.Done(replies)
	})
}

// serveScanRead starts a scan of the local replica. If it returns an error, it does not call reply.
func (s *Server) serveScanRead(view *quorum.View, req transport.Request, reply func(transport.Response)) error {
	q, err := decodeScanRead(req.Payload, req.Ring)
	for _, k := range q.Keys {
		err = cmp.Or(err, checkTarget(view, k.Target))
	}
	if err != nil {
		return err
	}

	keys, version := q.Keys, req.Ring
	q.Done = func(replies []*quorum.ReadReply) {
		payload := encodeScanReplies(replies, keys)
		reply(transport.Response{Ring: version, Payload: payload, Optional: len(payload) > maxSmallResponse})
	}
	s.local.ReadScanned(q)
	return nil
}

func encodeScanRead(q quorum.ScanRead) []byte {
	b := make([]byte, 0, 48*len(q.Keys))
	b = wire.AppendUint(b, uint64(q.MaxBytes))
	for _, k := range q.Keys {
		b = appendTarget(b, k.Target)
		b = wire.AppendBool(b, k.Digest)
	}
	return b
}

func decodeScanRead(b []byte, version uint64) (quorum.ScanRead, error) {
	r := newDecoder(b)
	q := quorum.ScanRead{MaxBytes: int64(r.Uint(quorum.MaxScannedBytes))}
	for r.Err() == nil && r.Len() > 0 && len(q.Keys) < maxScannedKeys {
		q.Keys = append(q.Keys, quorum.ScannedKey{Target: r.readTarget(version), Digest: r.Bool()})
	}
	if len(q.Keys) == 0 { // Only the check of a key verifies the ring version.
		r.Fail("no keys")
	}

	if err := r.End(); err != nil {
		return quorum.ScanRead{}, err
	}
	return q, nil
}

func encodeScanReplies(replies []*quorum.ReadReply, keys []quorum.ScannedKey) []byte {
	var b []byte
	for i, reply := range replies {
		switch {
		case reply == nil:
			b = wire.AppendBytes(b, "")
		case keys[i].Digest:
			digest, _ := encodeReadReply(*reply, true, false)
			b = wire.AppendBytes(b, digest)
		default:
			b = wire.AppendUint(b, reply.Object.Size())
			b = reply.Object.Append(b)
		}
	}
	return b
}

// decodeScanReplies is the inverse of encodeScanReplies. The objects' values alias b.
func decodeScanReplies(b []byte, keys []quorum.ScannedKey) ([]*quorum.ReadReply, error) {
	r := newDecoder(b)
	replies := make([]*quorum.ReadReply, len(keys))

	for i, k := range keys {
		field := r.Bytes()
		if len(field) == 0 {
			continue
		}

		reply, err := decodeObjectOrDigest(field, k.Digest)
		if err != nil || reply.Object.IsStub() {
			return nil, cmp.Or(err, errMalformed)
		}
		replies[i] = &reply
	}
	return replies, r.End()
}
