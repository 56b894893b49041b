package membership

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// A node needs the hello, bootstrap and join requests to get a ring, so they are open to any node.
var (
	helloEndpoint     = rpc.Raw(cluster.KindHello, rpc.NoObjects).WithAccess(rpc.Anyone)
	bootstrapEndpoint = rpc.Raw(cluster.KindBootstrap, rpc.NoObjects).WithAccess(rpc.Anyone)
	joinEndpoint      = rpc.Raw(cluster.KindJoin, rpc.NoObjects).WithAccess(rpc.Anyone)
	replaceEndpoint   = rpc.Raw(cluster.KindReplace, rpc.NoObjects).WithAccess(rpc.MembersOnceJoined)
	ballotEndpoint    = rpc.Raw(cluster.KindBallot, rpc.NoObjects)
	progressEndpoint  = rpc.Raw(cluster.KindChangeProgress, rpc.NoObjects)
)

// Register registers the endpoints that a node serves before it has a ring.
func (f *Bootstrapper) Register(s *rpc.Server) {
	rpc.HandleAll(s, func(_ context.Context, _ string, kind cluster.Kind, payload []byte) ([]byte, error) {
		return f.Serve(kind, payload)
	}, helloEndpoint, bootstrapEndpoint, replaceEndpoint)
}

// RegisterReconfigurer registers the endpoints for membership changes. A node creates its
// Reconfigurer only when it has a ring, and current returns nil until then.
func RegisterReconfigurer(s *rpc.Server, current func() *Reconfigurer) {
	rpc.HandleAll(s, func(_ context.Context, from string, kind cluster.Kind, payload []byte) ([]byte, error) {
		if c := current(); c != nil {
			return c.Serve(from, kind, payload)
		}
		return nil, rpc.ErrNoRing
	}, joinEndpoint, ballotEndpoint, progressEndpoint)
}
