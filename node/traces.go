package node

import (
	"context"
	"errors"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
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

var servedNames = map[cluster.Kind]string{
	cluster.KindRead: "serve read", cluster.KindMerge: "serve merge", cluster.KindForward: "serve forward",
}

// serveReplica hands a request to this node's replica, within a span if its sender has announced one.
func (n *Node) serveReplica(from transport.Peer, req transport.Request, reply func(transport.Response)) {
	span := n.tracer.Serve(from.Node, req.Payload)
	if span == nil {
		n.server.Serve(context.Background(), req, reply)
		return
	}
	kind := cluster.Kind(req.Kind)
	n.server.Serve(span.Into(context.Background()), req, func(resp transport.Response) {
		endSpan(span, servedNames[kind], replica.ErrorOf(kind, resp))
		reply(resp)
	})
}

func endSpan(span *tracing.Span, name string, err error) {
	span.Set("cartwheel.outcome", outcomeOf(err))
	span.End(name, err != nil)
}

var refusalNames = map[quorum.Reason]string{
	quorum.Unreachable: "unreachable", quorum.Busy: "busy", quorum.StorageDown: "fenced", quorum.WrongRing: "wrong_ring",
	quorum.Corrupt: "corrupt", quorum.TooLarge: "too_large", quorum.TooManySiblings: "too_many_siblings",
	quorum.Unsure: "unsure", quorum.HintsFull: "hints_full", quorum.OtherWrite: "other_write",
}

// outcomeOf returns one word for how a call ended. The text of an error may name a key, so no span gets it.
func outcomeOf(err error) string {
	_, unsatisfied := errors.AsType[*quorum.UnsatisfiedError](err)
	refusal, refused := errors.AsType[*quorum.RefusedError](err)
	switch {
	case err == nil:
		return "ok"
	case unsatisfied: // first, as its causes are refusals
		return "unsatisfied"
	case refused && refusalNames[refusal.Reason] != "":
		return refusalNames[refusal.Reason]
	case errors.Is(err, quorum.ErrTimeout):
		return "timeout"
	case errors.Is(err, quorum.ErrOverloaded):
		return "busy"
	}
	return "failed"
}
