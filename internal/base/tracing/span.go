package tracing

import (
	"context"
	"net/http"
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// maxChildren limits the child spans of a span, because one request may delete a million keys.
const maxChildren = 256

// Span is one step of a traced request. It is safe for concurrent use, and Child and Full also work after End.
type Span struct {
	tracer   *Tracer
	recorded trace.Span
	children atomic.Int64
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

	// The header tracestate is left out, because its text would reach the collector.
	carrier := propagation.MapCarrier{"traceparent": h.Get("Traceparent")}
	client := propagation.TraceContext{}.Extract(context.Background(), carrier)

	s := t.startSpan(trace.SpanKindServer, trace.SpanContextFromContext(client))
	if !s.recorded.IsRecording() {
		return nil
	}
	return s
}

func (t *Tracer) startSpan(kind trace.SpanKind, parent trace.SpanContext) *Span {
	_, recorded := t.spans.Start(trace.ContextWithSpanContext(context.Background(), parent), "", trace.WithSpanKind(kind))
	return &Span{tracer: t, recorded: recorded}
}

// Child starts a child span of s. remote says that the child is a call to another node.
func (s *Span) Child(remote bool) *Span {
	s.children.Add(1)
	if remote {
		return s.tracer.startSpan(trace.SpanKindClient, s.recorded.SpanContext())
	}
	return s.tracer.startSpan(trace.SpanKindInternal, s.recorded.SpanContext())
}

// Full reports whether s has reached maxChildren, so that the caller should not trace the request's
// further keys.
func (s *Span) Full() bool { return s.children.Load() >= maxChildren }

// Set adds a string attribute. The text leaves the cluster, so it must not contain client data.
func (s *Span) Set(key, text string) { s.recorded.SetAttributes(attribute.String(key, text)) }

// SetInt adds an integer attribute.
func (s *Span) SetInt(key string, n int) { s.recorded.SetAttributes(attribute.Int(key, n)) }

// End ends the span, gives it a name, and queues it for export. failed sets the span's status to
// error. End does not block.
func (s *Span) End(name string, failed bool) {
	s.recorded.SetName(name)
	if failed {
		s.recorded.SetStatus(codes.Error, "")
	}
	s.recorded.End()
}
