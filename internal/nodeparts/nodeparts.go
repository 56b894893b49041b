// Package nodeparts gives tests in other packages access to the components of a node, without
// making those components part of the API of package node.
package nodeparts

import (
	"sync/atomic"

	"cartwheel/antientropy"
	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/metric"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/repair/reap"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/server/admission"
	"cartwheel/storage"
)

// Of returns the parts of a *node.Node. Package node sets Of when it is initialized.
var Of func(node any) Parts

// Parts holds the components of a node that tests inspect or disturb.
type Parts struct {
	Dir          *datadir.Dir
	Store        *storage.Store
	ReplicaStore antientropy.Store
	Props        *props.Store
	PropSync     *propsync.Service
	Monitor      *status.Monitor
	Admission    *admission.Controller // nil if it is turned off

	Transport         *transport.Transport
	Peers             *rpc.Client
	Bootstrapper      *membership.Bootstrapper
	Reconfigurer      *atomic.Pointer[membership.Reconfigurer] // holds nil until the node has joined
	RebalanceProgress *rebalance.Reporter

	AntiEntropy *antientropy.Manager
	Throttle    *throttle.Throttle
	Recovery    *recovery.Guard
	Losses      *dataloss.Tracker
	Reaper      *reap.Reaper
	ReapEpochs  *reap.Epochs
	Grace       *cluster.Grace

	Samples            func() []metric.Sample
	OnPropsChanged     func()
	CorruptionObserver func() storage.Observer

	// ReconfigureLists and ReconfigureBackups replace the coordinator of lists or backups with one
	// whose configuration has been changed. No list or backup may be running.
	ReconfigureLists   func(change func(*scan.Config))
	ReconfigureBackups func(change func(*backup.Config))
}
