package antientropy

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// endpoints are the requests of an anti-entropy session. Hashes cannot resurrect a deleted value,
// so a node with a stale store still compares its Merkle trees.
var endpoints = []rpc.RawEndpoint{
	rpc.Raw(cluster.KindRoots, rpc.NoObjects),
	rpc.Raw(cluster.KindBranches, rpc.NoObjects),
	rpc.Raw(cluster.KindLeaves, rpc.NoObjects),
	rpc.Raw(cluster.KindKeys, rpc.ServesObjects),
	rpc.Raw(cluster.KindFetch, rpc.ServesObjects),
	rpc.Raw(cluster.KindRescan, rpc.NoObjects),
	rpc.Raw(cluster.KindDirty, rpc.NoObjects),
	rpc.Raw(cluster.KindEndSession, rpc.NoObjects),
}

// Register registers [Manager.Serve] for the requests of anti-entropy sessions.
func (m *Manager) Register(s *rpc.Server) {
	rpc.HandleAll(s, func(_ context.Context, from string, kind cluster.Kind, payload []byte) ([]byte, error) {
		return m.Serve(from, kind, payload)
	}, endpoints...)
}
