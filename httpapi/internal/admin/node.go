package admin

import (
	"context"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
	"cartwheel/ring"
)

// Node is the node that serves the API, as far as requests and the pages about the cluster
// need to know it. Its methods may be called by any number of goroutines.
type Node interface {
	// Ring returns the present ring, nil before there is one. It never blocks.
	Ring() *ring.Ring
	// Status returns a snapshot for the pages about the node. It never blocks.
	Status() status.Snapshot
	// Samples returns what else the node counts, for /metrics; the same names at every call.
	// It may ask the disk for its free space.
	Samples() []Sample
	// Repair returns what the node knows of copies that are not where they belong. It asks
	// no other node and no disk.
	Repair() status.Repair
	// Verdict judges the whole cluster. It asks the other members how they are, and waits about a second for
	// one that hangs.
	Verdict(context.Context) health.Verdict
	// Ask sends status requests to members, keyed by UUID, and returns the responses that arrive before
	// ctx is done. A member of an older version has a nil response.
	//
	// Deprecated: Set httpapi.Config.Collector. Ask is called only if that field is nil.
	Ask(ctx context.Context, questions map[string][]byte) map[string][]byte
}

// Sample is one value of /metrics.
type Sample = metric.Sample
