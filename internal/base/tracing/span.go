package tracing

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// maxChildren limits the child spans of a span, because one request may delete a million keys.
const maxChildren = 256

// Span is one step of a traced request. Child and Full are safe for concurrent use, also after End.
type Span struct {
	tracer     *Tracer
	trace      trace.TraceID
	id, parent trace.SpanID
	kind       trace.SpanKind
	name       string
	start, end time.Time
	attributes []attribute
	failed     bool
	children   atomic.Int64
}

type spanKey struct{}

// From returns the span in ctx, or nil if the request is not traced.
func From(ctx context.Context) *Span {
	s, _ := ctx.Value(spanKey{}).(*Span)
	return s
}

// Into returns a copy of ctx that carries s.
func (s *Span) Into(ctx context.Context) context.Context { return context.WithValue(ctx, spanKey{}, s) }

// Request starts the span of a client request, or returns nil if the request is not traced. A valid
// traceparent header decides whether to trace; without one, requests are sampled at the rate
// Config.Share. A nil Tracer traces nothing.
func (t *Tracer) Request(h http.Header) *Span {
	if t == nil {
		return nil
	}
	if len(h["Traceparent"]) > 0 {
		client := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.HeaderCarrier(h)))
		switch {
		case client.IsSampled():
			return t.startSpan(trace.SpanKindServer, client.TraceID(), client.SpanID())
		case client.IsValid():
			return nil
		}
	}
	if rand.Float64() >= t.cfg.Share {
		return nil
	}
	high, low := newID(), newID()
	return t.startSpan(trace.SpanKindServer, trace.TraceID(append(high[:], low[:]...)), trace.SpanID{})
}

func (t *Tracer) startSpan(kind trace.SpanKind, id trace.TraceID, parent trace.SpanID) *Span {
	return &Span{tracer: t, trace: id, id: newID(), parent: parent, kind: kind, start: time.Now()}
}

// newID returns a random span ID that is not zero.
func newID() (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(1, rand.Uint64())) // 0 is not a valid id
	return id
}

// Child starts a child span of s. remote says that the child is a call to another node.
func (s *Span) Child(remote bool) *Span {
	s.children.Add(1)
	if remote {
		return s.tracer.startSpan(trace.SpanKindClient, s.trace, s.id)
	}
	return s.tracer.startSpan(trace.SpanKindInternal, s.trace, s.id)
}

// Full reports whether s has reached maxChildren, so that the caller should not trace the request's
// further keys.
func (s *Span) Full() bool { return s.children.Load() >= maxChildren }

// Set adds a string attribute. The text leaves the cluster, so it must not contain client data.
func (s *Span) Set(key, text string) {
	s.attributes = append(s.attributes, attribute{key, value{Text: text}})
}

// SetInt adds an integer attribute.
func (s *Span) SetInt(key string, n int) {
	s.attributes = append(s.attributes, attribute{key, value{Int: strconv.Itoa(n)}})
}

// End ends the span, gives it a name, and queues it for export. failed sets the span's status to
// error. End must be called only once, and does not block.
func (s *Span) End(name string, failed bool) {
	// Use the monotonic clock, so that a span never ends before its start.
	s.name, s.failed, s.end = name, failed, s.start.Add(time.Since(s.start))
	s.tracer.enqueue(s)
}
