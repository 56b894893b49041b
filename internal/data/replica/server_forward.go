package replica

import (
	"context"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/ageing"
	"cartwheel/quorum"
)

// forwardedPut is a put that another node has asked this node to coordinate.
type forwardedPut struct {
	request    quorum.PutRequest // its Timeout is the sender's remaining time
	asFallback bool
	from       string
	ring       uint64
	lease      *Lease
}

// coordinate runs a forwarded put, and returns the response. It renews the lease as often as necessary. A large put keeps its
// turn meanwhile, because a new lease would otherwise expire in the queue again.
func (s *Server) coordinate(ctx context.Context, p forwardedPut) transport.Response {
	deadline := time.Now().Add(p.request.Timeout)

	size := int64(len(p.request.Value))
	if !s.LargeWrites.Enter(ctx, size, p.request.Timeout) {
		return p.response(quorum.PutResult{}, quorum.ErrOverloaded)
	}
	defer s.LargeWrites.Leave(size)

	for {
		if !p.lease.HasLeft() {
			p.request.Timeout = time.Until(deadline)
			result, err := s.coordinator.Coordinate(sender.NewContext(ctx, p.lease), p.request, p.asFallback)
			if p.lease == nil || !isAbandoned(err) {
				// The sender needs the object to warn its client. Every version accepts an object that it has not asked for.
				p.request.ReturnBody = p.request.ReturnBody || ageing.Of(result.Object, s.MaxDataTypeBytes) != ageing.None
				return p.response(result, err)
			}
		}

		next := s.awaitRenewal(p.lease, p.from, deadline)
		if next == nil {
			return p.lease.Refusal()
		}
		p.lease = next
	}
}

// isAbandoned reports whether a put got no dot, because its sender had left. The causes of a failed quorum do not count.
func isAbandoned(err error) bool {
	e, ok := err.(*quorum.RefusedError)
	return ok && e.Reason == quorum.Abandoned
}

func (p *forwardedPut) response(result quorum.PutResult, err error) transport.Response {
	payload, tail := encodeResult(result, err, p.request.ReturnBody)
	return transport.Response{Ring: p.ring, Payload: payload, Tail: tail}
}
