package transfer

import (
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
)

// Register registers the receiver for batches of the given kind, which is [cluster.KindTransfer] or
// [cluster.KindRestoreTransfer].
func (r *Receiver) Register(s *rpc.Server, kind cluster.Kind) {
	r.RegisterWith(s, kind, r.cfg.Store.Merge)
}

// RegisterWith is like Register, but stores the items of this kind with merge instead of the receiver's Store.
func (r *Receiver) RegisterWith(s *rpc.Server, kind cluster.Kind, merge MergeFunc) {
	rpc.Raw(kind, rpc.SendsObjects).HandleAsync(s, func(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
		r.Serve(req.Payload, merge, func(payload []byte, err error) { rpc.Reply(reply, payload, err) })
	})
}
