package node

import (
	"context"

	"cartwheel/internal/base/tracing"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/replica"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// tracedView gives a traced request a copy of the view, whose replicas make a span of each call. Other requests keep v.
func (n *Node) tracedView(ctx context.Context, v *quorum.View) *quorum.View {
	if n.tracer == nil {
		return v
	}
	request := tracing.From(ctx)
	if request == nil || request.Full() {
		return v
	}
	traced := &quorum.View{View: v.View, Local: tracedReplica{n: n, view: v, request: request, name: n.self.Name}}
	for i, m := range v.Ring.Members() {
		to := quorum.Replica(traced.Local)
		if remote, ok := v.Replicas[i].(*replica.Remote); ok {
			to = tracedRemote{tracedReplica{n: n, view: v, request: request, name: m.Name, remote: remote}, remote}
		}
		traced.Replicas = append(traced.Replicas, to)
	}
	return traced
}

// tracedReplica is a member's replica as one traced request sees it.
type tracedReplica struct {
	n       *Node
	view    *quorum.View
	request *tracing.Span
	name    string
	remote  *replica.Remote // nil for this node
}

// tracedRemote also tells how the peer has answered lately, so that a traced request asks whom any other would ask.
type tracedRemote struct {
	quorum.Replica
	quorum.Circuit
}

// begin returns the span of a call, and the replica to call. owner is the uuid of whom the member stands in for, if any.
func (t tracedReplica) begin(owner string) (*tracing.Span, quorum.Replica) {
	span := t.request.Child(t.remote != nil)
	span.Set("cartwheel.member", t.name)
	if i, ok := t.view.Ring.Index(owner); ok {
		span.Set("cartwheel.fallback_for", t.view.Ring.Members()[i].Name)
	}
	if t.remote == nil {
		return span, t.view.Local
	}
	return span, t.remote.Via(announcer{t.n.transport, span})
}

func (t tracedReplica) Read(q quorum.Read) {
	span, to := t.begin(q.For)
	name, done := "read", q.Done
	if q.Digest {
		name = "read digest"
	}
	q.Done = func(a quorum.ReadReply) {
		endSpan(span, name, a.Err)
		done(a)
	}
	to.Read(q)
}

func (t tracedReplica) Merge(m quorum.Merge) {
	span, to := t.begin(m.For)
	done := m.Done
	m.Done = func(a quorum.WriteReply) {
		endSpan(span, "merge", a.Err)
		done(a)
	}
	to.Merge(m)
}

func (t tracedReplica) Forward(f quorum.Forward) {
	span, to := t.begin("")
	done := f.Done
	f.Done = func(result quorum.PutResult, err error) {
		endSpan(span, "forward", err)
		done(result, err)
	}
	to.Forward(f)
}

func (t tracedReplica) Mint(m quorum.Mint) {
	span, _ := t.begin(m.For)
	done := m.Done
	m.Done = func(o vclock.Object, a quorum.WriteReply) {
		endSpan(span, "mint", a.Err)
		done(o, a)
	}
	t.view.Local.Mint(m)
}

// announcer tells the peer the span of a call, and then makes the call as it is.
type announcer struct {
	replica.Caller
	span *tracing.Span
}

func (a announcer) Call(addr string, req transport.Request, done func(transport.Response, error)) {
	if payload, ended := a.span.Announce(req.Node, req.Payload); payload != nil {
		// It names no ring, so the peer takes it at once. An older peer refuses it, which costs only that peer's span.
		announcement := transport.Request{Kind: transport.Kind(cluster.KindTrace), Budget: req.Budget, Node: req.Node, Payload: payload}
		a.Caller.Call(addr, announcement, func(transport.Response, error) { ended() })
	}
	a.Caller.Call(addr, req, done)
}
