package gossip

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

var (
	// DocumentEndpoint fetches a whole document by name. A node fetches the ring this way, so the
	// endpoint cannot require the sender to be a member of a particular ring.
	DocumentEndpoint = rpc.Endpoint[string, []byte]{
		Kind: cluster.KindDocument, Access: rpc.SameCluster, Data: rpc.NoObjects,
		Request: rpc.String(), Response: rpc.Bytes(),
	}
	pushEndpoint = rpc.Raw(cluster.KindDocumentPush, rpc.NoObjects)
)

// Register registers the endpoints that spread documents. A node starts gossip only when it has a
// ring, and current returns nil until then. In the meantime beforeStart serves requests for a
// document, because members that start at the same time fetch the documents from each other first.
func Register(s *rpc.Server, current func() *Gossip, beforeStart func(name string) ([]byte, error)) {
	DocumentEndpoint.Handle(s, func(_ context.Context, _, name string) ([]byte, error) {
		if g := current(); g != nil {
			return g.Serve(cluster.KindDocument, []byte(name))
		}
		return beforeStart(name)
	})
	pushEndpoint.Handle(s, func(_ context.Context, _ string, payload []byte) ([]byte, error) {
		if g := current(); g != nil {
			return g.Serve(cluster.KindDocumentPush, payload)
		}
		return nil, rpc.ErrNoRing
	})
}
