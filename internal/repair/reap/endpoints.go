package reap

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// endpoints are the requests for reaping and revalidation. None of them may hold the grace period,
// because the steps of a round wait for it.
var endpoints = []rpc.RawEndpoint{
	rpc.Raw(cluster.KindReapStep, rpc.NoObjects),
	rpc.Raw(cluster.KindReapBarrier, rpc.NoObjects),
	// The handler needs no check of its own. It returns no objects, and the leader drops records only
	// after all members have agreed to the later steps of the round. A member with a stale store or a
	// recovering partition objects to each of those steps.
	rpc.Raw(cluster.KindReapVerify, rpc.ServesPartitions),
	rpc.Raw(cluster.KindReapDrop, rpc.NoObjects),
	rpc.Raw(cluster.KindReapFree, rpc.NoObjects),
	// The caller only reads the keys that the response names, so a stale name does no harm.
	rpc.Raw(cluster.KindFreeExpired, rpc.NoObjects),
	rpc.Raw(cluster.KindReapEpochs, rpc.NoObjects),
	rpc.Raw(cluster.KindReapClocks, rpc.ServesPartitions),
	rpc.Raw(cluster.KindTombstones, rpc.NoObjects),
}

// Register registers [Reaper.Serve] for the requests of other members.
func (r *Reaper) Register(s *rpc.Server) {
	rpc.HandleAll(s, func(ctx context.Context, _ string, kind cluster.Kind, payload []byte) ([]byte, error) {
		return r.Serve(ctx, kind, payload)
	}, endpoints...)
}
