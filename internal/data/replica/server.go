package replica

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// Coordinator runs a forwarded put and never forwards it again. With standIn it may mint in place
// of an owner: see [quorum.Coordinator].
type Coordinator interface {
	Coordinate(ctx context.Context, r quorum.PutRequest, standIn bool) (quorum.PutResult, error)
}

// Server answers the peers' requests with this node's replica. It is safe for concurrent
// use; Close waits for the forwarded puts.
type Server struct {
	local       *Local
	coordinator Coordinator
	view        func() *quorum.View
	forwards    sync.WaitGroup
}

// NewServer returns a server. view returns the present view, nil before there is a ring.
func NewServer(local *Local, coordinator Coordinator, view func() *quorum.View) *Server {
	return &Server{local: local, coordinator: coordinator, view: view}
}

// Serve answers one request of the kinds of this package. It does not block. reply is called
// exactly once. It refuses a malformed request, one for a key that this node neither owns nor may stand in for, and one of
// a ring that this node does not have. A request of the ring before the present one is judged by that.
//
// Each request takes the present view once, and is judged by it alone. A forwarded put runs in ctx.
func (s *Server) Serve(ctx context.Context, req transport.Request, reply func(transport.Response)) {
	view := s.view()
	if view == nil {
		refuse(reply, 0, &quorum.RefusedError{Reason: quorum.WrongRing, Text: "replica: this node has no ring yet"})
		return
	}
	version := view.Ring.Version()
	var err error
	switch cluster.Kind(req.Kind) {
	case cluster.KindRead:
		err = s.read(view, req, reply)
	case cluster.KindMerge:
		err = s.merge(view, req, reply)
	case cluster.KindForward:
		err = s.forward(ctx, view, req, reply)
	default:
		err = fmt.Errorf("replica: %w %d", cluster.ErrUnknownKind, req.Kind)
	}
	if err != nil {
		refuse(reply, version, err)
	}
}

// smallAnswer is up to which size a copy is sent however many others wait. The number of requests bounds those.
const smallAnswer = 8 << 10

// read, merge and forward begin a request and answer it later. If they return an error, they have
// not begun it.
func (s *Server) read(view *quorum.View, req transport.Request, reply func(transport.Response)) error {
	q, err := decodeRead(req.Payload, req.Ring)
	if err == nil {
		err = checkTarget(view, q.Target)
	}
	if err != nil {
		return err
	}
	// A stand-in answers with the hints for all owners of the key, see Local.get.
	if q.For != "" {
		q.Owners = quorum.OwnersOf(view.At(q.Ring), q.Target)
	}
	digest, did, version := q.Digest, asksDid(q), req.Ring // so that Done does not keep the request in memory
	q.Done = func(a quorum.ReadReply) {
		if a.Err != nil {
			refuse(reply, version, a.Err)
			return
		}
		payload := encodeReadReply(a, digest, did)
		reply(transport.Response{Ring: version, Payload: payload, Optional: len(payload) > smallAnswer})
	}
	s.local.Read(q)
	return nil
}

func (s *Server) merge(view *quorum.View, req transport.Request, reply func(transport.Response)) error {
	m, err := decodeMerge(req.Payload, req.Ring)
	if err == nil {
		err = checkTarget(view, m.Target)
	}
	if err != nil {
		return err
	}
	version := req.Ring
	m.Done = func(a quorum.WriteReply) {
		if a.Err != nil {
			refuse(reply, version, a.Err)
			return
		}
		reply(transport.Response{Ring: version, Payload: encodeWriteReply(a)})
	}
	s.local.Merge(m)
	return nil
}

// PartitionOf returns the partition that a request of [cluster.KindMerge] is for.
func PartitionOf(merge transport.Request) (uint16, error) {
	m, err := decodeMerge(merge.Payload, merge.Ring)
	return m.Partition, err
}

// forward runs a put that another node could not coordinate. The coordinator checks that this node
// may mint it.
func (s *Server) forward(ctx context.Context, view *quorum.View, req transport.Request, reply func(transport.Response)) error {
	p, standIn, err := decodeForward(req.Payload, req.Budget)
	if err == nil {
		_, err = ringOf(view, req.Ring)
	}
	if err != nil {
		return err
	}
	// A put waits for other nodes, and this is the goroutine that reads the connection.
	s.forwards.Go(func() {
		// The put ends with the sender's budget, which is in p.Timeout.
		res, err := s.coordinator.Coordinate(ctx, p, standIn)
		reply(transport.Response{Ring: req.Ring, Payload: encodeResult(res, err, p.ReturnBody)})
	})
	return nil
}

// Close waits for the forwarded puts under way. Each ends with its budget, or when the coordinator
// is closed. The caller makes sure that no further request comes.
func (s *Server) Close() { s.forwards.Wait() }

// checkTarget returns why this node must not serve the target, nil if it may: it owns the key, or
// it does not and stands in for an owner.
//
//	For       this node           that owner        answer
//	""        owns the key        -                 served from its own copy
//	""        does not            -                 refused
//	n2        does not            n2 owns the key   served from the hint for n2
//	n2        owns the key        -                 refused: its own copy is the place for the write
//	n2        does not            does not either   refused: nobody would collect the hint
func checkTarget(view *quorum.View, t quorum.Target) error {
	r, err := ringOf(view, t.Ring)
	if err != nil {
		return err
	}
	self := view.SelfIn(r)
	switch {
	case self < 0 || t.Partition != r.Partition(t.Name) || t.For == "" && !r.Owns(self, t.Partition, t.N):
		return wrongRing("replica: this node does not own partition %d with n=%d in ring version %d",
			t.Partition, t.N, t.Ring)
	case t.For == "":
		return nil
	}
	// A next owner that is still copying remains a fallback for the present owners.
	owns := r.Owns(self, t.Partition, t.N) && !r.Gains(self, t.Partition, t.N)
	if owner, known := r.Index(t.For); owns || owner == self || !known || !r.Owns(owner, t.Partition, t.N) {
		return wrongRing("replica: this node is not a valid fallback for %q in partition %d with n=%d in ring version %d",
			t.For, t.Partition, t.N, t.Ring)
	}
	return nil
}

// ringOf returns the ring by which a request of that version is judged.
func ringOf(view *quorum.View, version uint64) (*ring.Ring, error) {
	if r := view.At(version); r != nil {
		return r, nil
	}
	return nil, wrongRing("replica: the request uses ring version %d, but this node has version %d", version, view.Ring.Version())
}

func wrongRing(format string, args ...any) error {
	return &quorum.RefusedError{Reason: quorum.WrongRing, Text: fmt.Sprintf(format, args...)}
}

func refuse(reply func(transport.Response), version uint64, err error) {
	reply(transport.Response{
		Status: refused + transport.Status(reasonOf(err)), Ring: version, Payload: []byte(err.Error()),
	})
}

// ErrorOf returns the error in an answer that [Server.Serve] gave to a request of this kind, nil if there is none.
func ErrorOf(kind cluster.Kind, resp transport.Response) error {
	if resp.Status != transport.StatusOK {
		return &quorum.RefusedError{Reason: quorum.Reason(resp.Status - refused), Text: string(resp.Payload)}
	}
	if kind != cluster.KindForward {
		return nil
	}
	_, err, malformed := decodeResult(resp.Payload)
	return cmp.Or(malformed, err)
}
