package transfer

import (
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
)

// Register registers the receiver for batches of the given kind, which is [cluster.KindTransfer] or
// [cluster.KindRestoreTransfer].
func (r *Receiver) Register(s *rpc.Server, kind cluster.Kind) {
	rpc.Raw(kind, rpc.SendsObjects).HandleAsync(s, func(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
		r.Serve(req.Payload, func(payload []byte, err error) { rpc.Reply(reply, payload, err) })
	})
}
