package cas

import (
	"cmp"
	"errors"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// maxSmallResponse is the size up to which the response to a peek is always sent. See transport.Response.Optional.
const maxSmallResponse = 8 << 10

// Register registers the handlers for the requests of other nodes. The store refuses to vote in a partition that is stale
// or has lost data.
func (s *Service) Register(server *rpc.Server) {
	rpc.Raw(cluster.KindPeek, rpc.ServesPartitions).HandleAsync(server, s.serveVote)
	rpc.Raw(cluster.KindPrepare, rpc.ServesPartitions).HandleAsync(server, s.serveVote)
	accept := rpc.Raw(cluster.KindAccept, rpc.SendsObjects)
	accept.Partition = func(req transport.Request) (uint16, error) {
		r, err := decodeVoteRequest(req.Payload)
		return r.key.Partition, err
	}
	accept.HandleAsync(server, s.serveVote)
	rpc.Raw(cluster.KindSubmit, rpc.ServesPartitions).HandleAsync(server, s.serveSubmit)
	floorEndpoint.Handle(server, s.serveFloor)
}

// serveVote serves a peek, a prepare or an accept without blocking.
func (s *Service) serveVote(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	r, err := decodeVoteRequest(req.Payload)
	if err == nil {
		err = checkOwner(s.cfg.View(), req.Ring, r.key)
	}
	kind, known := cluster.Kind(req.Kind), r.known
	mayWithhold := kind == cluster.KindPeek && r.round == withholdLargeState
	done := func(result storage.VoteResult, err error) {
		isWithheld := mayWithhold && result.Object.ValueBytes() > valuesize.MaxOrdinary
		if isWithheld || kind == cluster.KindAccept || result.Ballot <= known || kind == cluster.KindPrepare && !result.Granted {
			result.Object = vclock.Object{}
		}
		payload := encodeVoteReply(result, err)
		reply(transport.Response{Payload: payload, Optional: kind == cluster.KindPeek && len(payload) > maxSmallResponse})
	}
	switch {
	case err != nil:
		done(storage.VoteResult{}, err)
	case kind == cluster.KindPeek:
		s.peekLocal(r.key, done)
	case kind == cluster.KindPrepare:
		s.voteLocally(storage.Vote{Key: r.key, Kind: storage.Prepare, Round: r.round, Done: done})
	default:
		s.voteLocally(storage.Vote{Key: r.key, Kind: storage.Accept, Object: r.object, Done: done})
	}
}

// checkOwner returns an error unless the key is linearizable and this node owns it, in the ring with the given version.
func checkOwner(v *quorum.View, version uint64, k storage.Key) error {
	if v == nil {
		return quorum.ErrNotReady
	}
	key, err := ring.ParseName(k.Name)
	if err != nil {
		return err
	}
	r := v.At(version)
	if r == nil {
		return errWrongRing
	}
	t, listed := r.ConsistentType(key.Type)
	switch {
	case !listed || !t.Open:
		return ErrNotConsistent
	case !v.Holds(r, k.Partition, k.Name, t.N):
		return errWrongRing
	}
	return nil
}

// serveSubmit adds a request that another node has received to the queue of its key.
func (s *Service) serveSubmit(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	lease, leaseErr := s.cfg.Leases.Open(&req)
	key, request, timeout, err := decodeSubmit(req.Payload)
	if err = cmp.Or(leaseErr, err); err != nil {
		reply(transport.Response{Payload: encodeSubmitReply(Response{}, &UnavailableError{Causes: []error{err}})})
		return
	}

	s.enqueueLeased(&submitted{key: key, request: request, deadline: time.Now().Add(timeout), from: from.Node, reply: reply}, lease)
}

// submitted is a request that another node has received.
type submitted struct {
	key      ring.Key
	request  register.Request
	deadline time.Time
	from     string
	reply    func(transport.Response)
}

// enqueueLeased queues a request, and does so again with a new lease if the lease expires before anything is proposed.
func (s *Service) enqueueLeased(r *submitted, lease *replica.Lease) {
	onRenewal := func(next *replica.Lease) {
		if next == nil {
			r.reply(lease.Refusal())
			return
		}
		s.enqueueLeased(r, next)
	}

	done := func(response Response, err *UnavailableError) {
		if err != nil && !err.MayBeApplied && errors.Is(err, sender.ErrLeft) {
			lease.Renew(s.cfg.View(), r.from, onRenewal)
			return
		}
		r.reply(transport.Response{Payload: encodeSubmitReply(response, err)})
	}

	s.enqueue(r.key, &pending{Request: r.request, deadline: r.deadline, sender: lease, done: done})
}
