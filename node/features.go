package node

import (
	"cartwheel/httpapi"
	"cartwheel/internal/base/worker"
)

// installFeatures lists the background jobs. They start in this order once the node has joined the
// ring.
func (n *Node) installFeatures() error {
	n.workers.Add(n.repair.keeper.Worker())
	n.workers.Add(n.repair.handoff.Worker())
	n.workers.Add(n.repair.strays.Worker())
	n.workers.Add(n.repair.reaper.Worker())
	n.workers.Add(worker.Worker{Name: "disk-space", Run: worker.NoError(n.measure)})
	n.workers.Add(worker.Worker{Name: "peer-keys", Run: worker.NoError(n.keepKeys)})
	n.workers.Add(n.losses.Worker())
	n.workers.Add(n.catchUpGate.Worker(n.fetchMetadata))
	n.workers.Add(worker.Worker{Name: "self-check", Run: worker.NoError(n.checkUp)})
	n.workers.Add(n.repair.scrubber.Worker())
	n.workers.Add(worker.Worker{Name: "membership", Run: n.runMembershipChanges})
	n.workers.Add(worker.Worker{Name: "member-watch", Run: worker.NoError(n.watch)})
	return nil
}

// workerSamples returns the metrics of all background jobs.
func (n *Node) workerSamples() (samples []httpapi.Sample) {
	for _, s := range n.workers.Metrics() {
		samples = append(samples, httpapi.Sample(s))
	}
	return samples
}
