package node

import (
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/nodeparts"
)

func init() {
	nodeparts.Of = func(n any) nodeparts.Parts { return n.(*Node).parts() }
}

// parts returns the components that the tests of other packages use.
func (n *Node) parts() nodeparts.Parts {
	r := &n.repair
	return nodeparts.Parts{
		Dir: n.dir, Store: n.store, ReplicaStore: n.replicaStore, Props: n.props, PropSync: n.propSync, Monitor: n.monitor,
		Admission: n.admission,

		Transport: n.transport, Peers: &n.peers, Bootstrapper: n.bootstrapper,
		Reconfigurer: &n.reconfigurer, RebalanceProgress: n.rebalanceProgress,

		AntiEntropy: r.antiEntropy, Throttle: r.throttle, Recovery: r.recovery, Losses: n.losses,
		Reaper: r.reaper, ReapEpochs: r.reapEpochs, Grace: &r.grace,

		Samples: (*apiNode)(n).Samples, OnPropsChanged: n.onPropsChanged, CorruptionObserver: n.corruptionObserver,

		ReconfigureLists: func(change func(*scan.Config)) {
			cfg := n.scanConfig(n.ranges)
			change(&cfg)
			surveyor := *n.ranges.surveyor
			surveyor.Call = cfg.Call
			cfg.Survey = surveyor.Collect
			n.ranges.Coordinator.Close()
			n.ranges.Coordinator = scan.New(cfg)
		},
		ReconfigureBackups: func(change func(*backup.Config)) {
			cfg := n.backupConfig()
			change(&cfg)
			n.backups.Service = backup.New(cfg)
		},
	}
}
