package replica

import (
	"context"
	"errors"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// TracedView returns a copy of v whose replicas record a span for each call, if ctx belongs to a
// traced request. Otherwise, or if the trace has reached its limit of spans, it returns v. selfName
// is this node's name, and caller sends the requests to peers.
func TracedView(ctx context.Context, v *quorum.View, selfName string, caller Caller) *quorum.View {
	request := tracing.From(ctx)
	if request == nil || request.Full() {
		return v
	}
	traced := &quorum.View{View: v.View, Lag: v.Lag, Local: tracedReplica{view: v, request: request, name: selfName}}
	for i, m := range v.Ring.Members() {
		replica := quorum.Replica(traced.Local)
		if remote, ok := v.Replicas[i].(*Remote); ok {
			replica = tracedRemote{tracedReplica{view: v, request: request, name: m.Name, remote: remote, caller: caller}, remote, remote, remote, remote}
		}
		traced.Replicas = append(traced.Replicas, replica)
	}
	return traced
}

// tracedReplica wraps a member's replica for one traced request.
type tracedReplica struct {
	view    *quorum.View // the view without tracing
	request *tracing.Span
	name    string  // the member's name
	remote  *Remote // nil for the local replica
	caller  Caller  // nil for the local replica
}

// tracedRemote also exposes the peer's circuit breaker, so that the coordinator chooses the same
// replicas for a traced request as for any other request.
type tracedRemote struct {
	quorum.Replica
	quorum.PeerHealth
	quorum.Pinger
	quorum.LargeAllowance
	quorum.TransferProgress
}

// startSpan starts the span of a call, and returns the replica to call. If the member acts as a
// fallback node, fallbackFor is the uuid of the owner.
func (t tracedReplica) startSpan(fallbackFor string) (*tracing.Span, quorum.Replica) {
	span := t.request.Child(t.remote != nil)
	span.Set("cartwheel.member", t.name)
	if i, ok := t.view.Ring.Index(fallbackFor); ok {
		span.Set("cartwheel.fallback_for", t.view.Ring.Members()[i].Name)
	}
	if t.remote == nil {
		return span, t.view.Local
	}
	return span, t.remote.Via(spanAnnouncer{t.caller, span})
}

// Read reads from the member's replica, and records a span for the call.
func (t tracedReplica) Read(q quorum.Read) {
	span, target := t.startSpan(q.For)
	name, done := "read", q.Done
	if q.Digest {
		name = "read digest"
	}
	q.Done = func(reply quorum.ReadReply) {
		endSpan(span, name, reply.Err)
		done(reply)
	}
	target.Read(q)
}

// Merge merges an object into the member's replica, and records a span for the call.
func (t tracedReplica) Merge(m quorum.Merge) {
	span, target := t.startSpan(m.For)
	done := m.Done
	m.Done = func(reply quorum.WriteReply) {
		endSpan(span, "merge", reply.Err)
		done(reply)
	}
	target.Merge(m)
}

// Forward forwards a put to the member, and records a span for the call.
func (t tracedReplica) Forward(f quorum.Forward) {
	span, target := t.startSpan("")
	done := f.Done
	f.Done = func(result quorum.PutResult, err error) {
		endSpan(span, "forward", err)
		done(result, err)
	}
	target.Forward(f)
}

// Mint calls Mint on the local replica, which assigns a dot to a write and stores it, and records a
// span for the call.
func (t tracedReplica) Mint(m quorum.Mint) {
	span, _ := t.startSpan(m.For)
	done := m.Done
	m.Done = func(o vclock.Object, reply quorum.WriteReply) {
		endSpan(span, "mint", reply.Err)
		done(o, reply)
	}
	t.view.Local.Mint(m)
}

// spanAnnouncer sends the trace context to the peer in a separate message before each request, so
// that the request itself has the same format with and without tracing.
type spanAnnouncer struct {
	Caller
	span *tracing.Span
}

// Call sends the trace context to the peer in a separate message if the span provides one, and then
// sends req.
func (a spanAnnouncer) Call(addr string, req transport.Request, done func(transport.Response, error)) {
	// The announcement identifies the request by the bytes that the peer receives.
	req.Payload, req.Tail = transport.Join(req.Payload, req.Tail), nil
	if payload, release := a.span.Announce(req.Node, req.Payload); payload != nil {
		// The announcement has no ring version, so the peer handles it without delay.
		announcement := transport.Request{Kind: transport.Kind(cluster.KindTrace), Timeout: req.Timeout, Node: req.Node, Payload: payload}
		a.Caller.Call(addr, announcement, func(transport.Response, error) { release() })
	}
	a.Caller.Call(addr, req, done)
}

var serverSpanNames = map[cluster.Kind]string{
	cluster.KindRead: "serve read", cluster.KindMerge: "serve merge", cluster.KindForward: "serve forward",
	cluster.KindUpdate: "serve update",
}

// ServeTraced is like [Server.Serve], and also records a span if the sender has announced one for
// the request. tracer may be nil.
func (s *Server) ServeTraced(tracer *tracing.Tracer, from transport.Peer, req transport.Request, reply func(transport.Response)) {
	span := tracer.Serve(from.Node, req.Payload)
	if span == nil {
		s.Serve(context.Background(), from.Node, req, reply)
		return
	}
	kind := cluster.Kind(req.Kind)
	s.Serve(span.Into(context.Background()), from.Node, req, func(resp transport.Response) {
		endSpan(span, serverSpanNames[kind], ErrorOf(kind, resp))
		reply(resp)
	})
}

// endSpan records the outcome of a call in its span, and ends the span.
func endSpan(span *tracing.Span, name string, err error) {
	span.Set("cartwheel.outcome", spanOutcome(err))
	span.End(name, err != nil)
}

var refusalNames = map[quorum.Reason]string{
	quorum.Unreachable: "unreachable", quorum.Busy: "busy", quorum.StorageDown: "fenced", quorum.WrongRing: "wrong_ring",
	quorum.Corrupt: "corrupt", quorum.TooLarge: "too_large", quorum.TooManySiblings: "too_many_siblings",
	quorum.Recovering: "unsure", quorum.HintsFull: "hints_full", quorum.RequestIDReused: "other_write",
}

// spanOutcome classifies the result of a call with one word. Spans never include the text of an
// error, because that text may contain a key.
func spanOutcome(err error) string {
	_, unsatisfied := errors.AsType[*quorum.UnsatisfiedError](err)
	refusal, refused := errors.AsType[*quorum.RefusedError](err)
	switch {
	case err == nil:
		return "ok"
	case unsatisfied: // This case comes first, because the error wraps refusals.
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
