package replica

import (
	"encoding/binary"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
)

// A probe has no payload. Its response is the duration of the receiver's latest local write, as a varint of microseconds.
// A node that only forwards requests to the receiver would otherwise never learn of a slow disk.

// probe is the lag.Probe of a peer. It bypasses the circuit breaker.
func (p *Remote) probe(done func(storeLag time.Duration, err error)) {
	req := transport.Request{Kind: transport.Kind(cluster.KindStoreLag), Timeout: p.breaker.cfg.Patience, Node: p.node}
	p.caller.Call(p.addr, req, func(resp transport.Response, err error) {
		if err != nil || resp.Status != transport.StatusOK { // A refusal still measures the round trip.
			done(0, err)
			return
		}
		r := newDecoder(resp.Payload)
		storeLag := time.Duration(r.Uint(maxInt)) * time.Microsecond
		done(storeLag, r.End())
	})
}

// Ping implements [quorum.Pinger] with a probe, which touches no disk. Any response counts, including a
// refusal. Ping fails at once if the breaker would reject the write that follows.
func (p *Remote) Ping(budget time.Duration, done func(error)) {
	if !p.breaker.allowsWrites() {
		done(p.openBreakerError())
		return
	}

	req := transport.Request{Kind: transport.Kind(cluster.KindStoreLag), Timeout: budget, Node: p.node}
	p.caller.Call(p.addr, req, func(resp transport.Response, err error) {
		if err != nil {
			err = p.responseError(resp, err)
		}
		done(err)
	})
}

func (s *Server) serveProbe(_ transport.Peer, _ transport.Request, reply func(transport.Response)) {
	reply(transport.Response{Payload: binary.AppendUvarint(nil, uint64(min(s.local.meter.LatestWrite().Microseconds(), maxInt)))})
}
