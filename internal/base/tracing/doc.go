// Package tracing records the spans of requests and exports them to an OpenTelemetry collector,
// using OTLP/HTTP with JSON.
//
//	Tracer.Request, Span.Child ─> Span.End ─> queue ─> one goroutine ─> collector
//
// Requests never wait for the collector. A span is dropped and counted if the queue is full or the
// collector does not accept it. A trace is propagated to another node by an announcement; see
// announce.go.
//
// The package uses OpenTelemetry's API for ids and the traceparent header. It avoids the SDK, which
// reads environment variables, has one error handler per process, and links gRPC into its exporter.
package tracing
