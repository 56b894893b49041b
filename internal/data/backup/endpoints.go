package backup

import (
	"context"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

var (
	stateEndpoint = readEndpoint(cluster.KindBackupState)
	scanEndpoint  = readEndpoint(cluster.KindBackupScan)
	fetchEndpoint = readEndpoint(cluster.KindBackupFetch)
)

// readEndpoint declares an RPC endpoint that reads one partition. Its handler counts as work in
// flight for [cluster.Grace.Wait]. Otherwise the partition's recovery could finish after the
// handler has read a stale record, and the handler's final check would find the partition healthy.
func readEndpoint(kind cluster.Kind) rpc.RawEndpoint {
	e := rpc.Raw(kind, rpc.ServesPartitions)
	e.HoldGrace = true
	return e
}

// Register registers [Service.Serve] for the requests of backups and restores.
func (s *Service) Register(server *rpc.Server) {
	rpc.HandleAll(server, func(_ context.Context, _ string, kind cluster.Kind, payload []byte) ([]byte, error) {
		return s.Serve(kind, payload)
	}, stateEndpoint, scanEndpoint, fetchEndpoint)
}
