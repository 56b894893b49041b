// Package tracing records the spans of requests with OpenTelemetry's SDK, and exports them to a collector
// over OTLP/HTTP.
//
//	Tracer.Request, Span.Child ─> Span.End ─> the SDK's queue ─> its exporter ─> collector
//
// Requests never wait for the collector. A span is dropped and counted if the queue is full or the
// collector does not accept it. A trace is propagated to another node by an announcement; see
// announce.go.
//
// The SDK itself reads the OTEL_* variables for the resource, the limits of spans, and the headers and
// compression of exports. The package never sets the global tracer provider, to which Badger would send
// spans of its own.
package tracing
