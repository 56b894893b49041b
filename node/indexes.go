package node

import "cartwheel/internal/data/index"

// newIndexService creates the service for secondary indexes. It must run before the store's first write.
func (n *Node) newIndexService() *index.Service {
	return index.New(wire(n, index.Config{
		View: n.clusterView, Call: n.peers.Call, Store: n.store, Props: n.props.Set,
		Ranges: n.ranges, Survey: n.ranges.surveyor.Collect, ReadPartitions: n.ranges.pages.ReadPartitions,
		Throttle: n.repair.throttle.Wait, CacheBytes: 4 * n.cfg.memoryBudgets().List, Logger: n.log,
	}))
}

// Indexes returns the service that queries the secondary indexes of the whole cluster.
func (n *Node) Indexes() *index.Service { return n.indexes }
