package node

import (
	"cartwheel/internal/data/claims"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
)

// rangeService reads ranges from the cluster for this node's features, and serves pages of the
// local records to all coordinators.
type rangeService struct {
	*scan.Coordinator
	surveyor *scan.Surveyor
	pages    *scan.Server
}

// newRangeService precedes the service for indexes, which it needs only when it serves requests.
func (n *Node) newRangeService() *rangeService {
	s := &rangeService{}
	s.surveyor = wire(n, &scan.Surveyor{
		View: n.clusterView, Call: n.peers.Call, HintedReplicas: n.store.HintedReplicas, RootHash: n.repair.antiEntropy.Sum,
		IsUnavailable: n.repair.recovery.IsUnavailable, DataLoss: n.describeOldestLoss,
		IndexState: func(target scan.IndexTarget) scan.IndexState { return n.indexes.LocalState(target) },
		NValsHash:  n.nValsHash, FetchProps: n.propSync.FetchFrom, Logger: n.log,
	})

	s.pages = scan.NewServer(wire(n, scan.ServerConfig{
		View: n.clusterView, IsUnavailable: n.repair.recovery.IsUnavailable, IsInternal: claims.IsClaim,
		Store:    wire(n, &scan.LocalStore{Store: n.store, Props: n.props.Set, IfCurrent: n.repair.recovery.IfCurrent}),
		FindHits: func(page *scan.HitPage) error { return n.indexes.FindHits(page) },
	}))

	s.Coordinator = scan.New(wire(n, n.scanConfig(s)))
	return s
}

func (n *Node) scanConfig(s *rangeService) scan.Config {
	return scan.Config{
		View: n.clusterView, Call: n.peers.Call, Survey: s.surveyor.Collect, Buckets: scan.BucketsIn(n.props.Set),
		ReapEpoch: n.repair.reapEpochs.ForPartition, HasWaitingPages: s.pages.HasWaitingPages, BufferBytes: n.cfg.memoryBudgets().List,
	}
}

// scanZone implements httpapi.Config.ScanZone.
func (n *Node) scanZone(scope coverage.Scope, typ, bucket string) (string, error) {
	v := n.clusterView()
	if v == nil {
		return "", scan.ErrNoRing
	}
	return scope.Zone(v, typ, bucket)
}

// nValsHash returns a hash of the current n_vals of all buckets.
func (n *Node) nValsHash() uint64 { return n.props.Set().Placement() }
