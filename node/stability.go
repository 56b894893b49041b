package node

import "cartwheel/internal/monitor/stability"

// openStability creates the tracker of crashes and flaps, to which the store and the transport report.
func (n *Node) openStability() error {
	n.stability = stability.New(wire(n, stability.Config{Files: n.dir, View: n.clusterView, Logger: n.log}))
	return nil
}
