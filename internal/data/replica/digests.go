package replica

import (
	"cmp"
	"encoding/binary"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
)

// ReadDigests implements [quorum.DigestReader]. The request is a list of targets, and the response has 8 bytes for each.
func (p *Remote) ReadDigests(targets []quorum.Target, budget time.Duration, done func([]uint64)) {
	f, err := p.registerCall(readLane, callSize{}, false)
	if err != nil {
		done(nil)
		return
	}
	req := transport.Request{Kind: transport.Kind(cluster.KindDigests), Ring: targets[0].Ring, Timeout: budget, Node: p.node}
	req.Payload = make([]byte, 0, 48*len(targets))
	for _, t := range targets {
		req.Payload = appendTarget(req.Payload, t)
	}
	p.caller.Call(p.addr, req, func(resp transport.Response, err error) {
		f.finish(err)
		var digests []uint64
		if p.responseError(resp, err) == nil && len(resp.Payload) == 8*len(targets) {
			for i := range targets {
				digests = append(digests, binary.BigEndian.Uint64(resp.Payload[8*i:]))
			}
		}
		done(digests)
	})
}

// serveDigests responds with the digests that are in memory. If it returns an error, it does not call reply.
func (s *Server) serveDigests(view *quorum.View, req transport.Request, reply func(transport.Response)) error {
	if len(req.Payload) == 0 { // Only the check of a target verifies the ring version.
		return errMalformed
	}

	var payload []byte
	for r := newDecoder(req.Payload); r.Len() > 0; {
		t := r.readTarget(req.Ring)
		if err := cmp.Or(r.Err(), checkTarget(view, t)); err != nil {
			return err
		}
		cached, _ := s.local.ReadCached(quorum.Read{Target: t, Digest: true}) // A miss has the digest 0.
		payload = binary.BigEndian.AppendUint64(payload, cached.Digest)
	}
	reply(transport.Response{Ring: req.Ring, Payload: payload, Optional: len(payload) > maxSmallResponse})
	return nil
}
