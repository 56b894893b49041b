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

// maxChildren bounds the children of a span, since one request may drop a million keys.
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

// From returns the span of a context, nil if its request is not traced.
func From(ctx context.Context) *Span {
	s, _ := ctx.Value(spanKey{}).(*Span)
	return s
}

// Into returns ctx with s as its span.
func (s *Span) Into(ctx context.Context) context.Context { return context.WithValue(ctx, spanKey{}, s) }

// Request begins the span of a client's request, or returns nil if that is not traced. A valid traceparent decides, else
// chance does. A nil Tracer traces nothing.
func (t *Tracer) Request(h http.Header) *Span {
	if t == nil {
		return nil
	}
	if len(h["Traceparent"]) > 0 {
		client := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), propagation.HeaderCarrier(h)))
		switch {
		case client.IsSampled():
			return t.begin(trace.SpanKindServer, client.TraceID(), client.SpanID())
		case client.IsValid():
			return nil
		}
	}
	if rand.Float64() >= t.cfg.Share {
		return nil
	}
	high, low := newID(), newID()
	return t.begin(trace.SpanKindServer, trace.TraceID(append(high[:], low[:]...)), trace.SpanID{})
}

func (t *Tracer) begin(kind trace.SpanKind, id trace.TraceID, parent trace.SpanID) *Span {
	return &Span{tracer: t, trace: id, id: newID(), parent: parent, kind: kind, start: time.Now()}
}

func newID() (id trace.SpanID) {
	binary.BigEndian.PutUint64(id[:], max(1, rand.Uint64())) // 0 means none
	return id
}

// Child begins the span of a call, to another node if remote.
func (s *Span) Child(remote bool) *Span {
	s.children.Add(1)
	if remote {
		return s.tracer.begin(trace.SpanKindClient, s.trace, s.id)
	}
	return s.tracer.begin(trace.SpanKindInternal, s.trace, s.id)
}

// Full reports whether the request has made so many calls that its further keys are not to be traced.
func (s *Span) Full() bool { return s.children.Load() >= maxChildren }

// Set adds an attribute. The text leaves the cluster, so it must hold nothing that a client has sent.
func (s *Span) Set(key, text string) {
	s.attributes = append(s.attributes, attribute{key, value{Text: text}})
}

// SetInt adds an attribute that is a number.
func (s *Span) SetInt(key string, n int) {
	s.attributes = append(s.attributes, attribute{key, value{Int: strconv.Itoa(n)}})
}

// End names the span and queues it. It is called once, and does not block.
func (s *Span) End(name string, failed bool) {
	// By the monotonic clock, so that no span ends before its start.
	s.name, s.failed, s.end = name, failed, s.start.Add(time.Since(s.start))
	s.tracer.enqueue(s)
}
