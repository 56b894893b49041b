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

// tracedView returns a view whose replicas record spans for the request in ctx, or v itself if
// tracing is off. It implements quorum.Config.Trace.
func (n *Node) tracedView(ctx context.Context, v *quorum.View) *quorum.View {
	if n.tracer == nil {
		return v
	}
	return replica.TracedView(ctx, v, n.self.Name, n.transport)
}
