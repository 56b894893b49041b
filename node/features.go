package node

import (
	"context"
	"time"

	"slices"

	"cartwheel/httpapi"
	"cartwheel/internal/base/worker"
	"cartwheel/internal/cluster/membership"
)

// installFeatures lists the background jobs. They start in this order once the node has joined the
// ring.
func (n *Node) installFeatures() error {
	n.workers.Add(n.repair.keeper.Worker())
	n.workers.Add(n.repair.handoff.Worker())
	n.workers.Add(n.repair.strays.Worker())
	n.workers.Add(n.repair.reaper.Worker())
	if n.keys != nil {
		n.workers.Add(n.keys.Worker(func() { n.gossip.Load().Publish() }, n.log))
	}
	n.workers.Add(n.losses.Worker())
	n.workers.Add(n.catchUpGate.Worker(n.fetchMetadata))
	n.workers.Add(n.repair.scrubber.Worker())
	n.workers.Add(worker.Worker{Name: "membership", Run: n.runMembershipChanges})
	for _, w := range n.monitor.Workers() {
		n.workers.Add(w)
	}
	n.workers.Add(worker.Worker{Name: "housekeeping", Run: worker.Every(time.Second, func(context.Context) {
		n.logDedup.FlushExpired(time.Now())
		n.gossip.Load().PublishStorage()
	})})
	return nil
}

// componentSamples returns the metrics that the background jobs and other components define.
func (n *Node) componentSamples() (samples []httpapi.Sample) {
	for _, s := range slices.Concat(n.tls.Metrics(), membership.RefusalMetrics(n.transport), n.workers.Metrics()) {
		samples = append(samples, httpapi.Sample(s))
	}
	return samples
}
