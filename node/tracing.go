package node

import (
	"context"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
)

// openTracer creates the tracer if a collector is configured.
func (n *Node) openTracer() (err error) {
	if c := n.cfg.Traces; c.URL != "" {
		c.Node, c.Version, c.Logger = n.cfg.Name, n.cfg.Version, n.log
		n.tracer, err = tracing.New(c)
	}
	return err
}

// tracedView returns a view whose replicas record spans for the request in ctx. If tracing is off,
// it applies Config.Quorum.Trace, if any. It implements quorum.Config.Trace.
func (n *Node) tracedView(ctx context.Context, v *quorum.View) *quorum.View {
	switch {
	case n.tracer != nil:
		return replica.TracedView(ctx, v, n.self.Name, n.transport)
	case n.cfg.Quorum.Trace != nil: // The simulation records the replica calls.
		return n.cfg.Quorum.Trace(ctx, v)
	}
	return v
}
