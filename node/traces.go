package node

import (
	"context"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
)

// openTraces makes the tracer, if there is a collector.
func (n *Node) openTraces() (err error) {
	if c := n.cfg.Traces; c.URL != "" {
		c.Node, c.Version, c.Logger = n.cfg.Name, n.cfg.Version, n.log
		n.tracer, err = tracing.New(c)
	}
	return err
}

// tracedView implements quorum.Config.Trace.
func (n *Node) tracedView(ctx context.Context, v *quorum.View) *quorum.View {
	if n.tracer == nil {
		return v
	}
	return replica.TracedView(ctx, v, n.self.Name, n.transport)
}
