package node

import (
	"time"

	"cartwheel/internal/cluster/clocks"
)

// openClocks creates the component that compares this node's clock with those of other members.
func (n *Node) openClocks() error {
	n.clocks = clocks.New(wire(n, clocks.Config{
		View: n.clusterView, Call: n.peers.Call, Now: n.wallTime, ReapEpoch: n.repair.reapEpochs.Latest, Logger: n.log,
	}))
	return nil
}

// wallTime reads the node's wall clock, which a test may have replaced.
func (n *Node) wallTime() time.Time {
	if n.cfg.Storage.Now == nil {
		return time.Now()
	}
	return n.cfg.Storage.Now()
}

// mayStepBack is [clocks.Watch.MayStepBack] for a component that opens before the watch.
func (n *Node) mayStepBack(now, last time.Time) bool { return n.clocks.MayStepBack(now, last) }
