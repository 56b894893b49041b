// Package tracing records spans of requests and sends them to an OpenTelemetry collector, by OTLP/HTTP in JSON.
//
//	Tracer.Request, Span.Child ─> Span.End ─> queue ─> one goroutine ─> collector
//
// No request waits for the collector. A span that finds the queue full, or that the collector does not take, is dropped
// and counted. A trace reaches another node by an announcement: see announce.go.
//
// Ids and the traceparent header are the work of OpenTelemetry's API. Its SDK is left out: it reads the environment and
// reports errors to one handler per process, and its exporter links gRPC.
package tracing
