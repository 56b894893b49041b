package web

import (
	"net/http"
	"strings"

	"cartwheel/internal/base/tracing"
)

// beginSpan returns nil if the request is not traced. A stranger's is not: it could crowd out the spans of others, or add
// to their traces.
func (c *Context) beginSpan(r *http.Request) *tracing.Span {
	if c.caller.stranger() {
		return nil
	}
	return c.router.cfg.Tracer.Request(r.Header)
}

// endSpan ends the span of a request. The span gets the route and not the path, which has bucket and key.
func (c *Context) endSpan(span *tracing.Span, method string) {
	name := method
	if !known(method) {
		name, method = "HTTP", "_OTHER" // OpenTelemetry's words for it
	}
	span.Set("http.request.method", method)
	route := c.Pattern()
	if route != "" {
		span.Set("http.route", route)
	}
	status := c.status
	if status == 0 { // the handler has panicked
		status = http.StatusInternalServerError
	}
	span.SetInt("http.response.status_code", status)
	span.End(strings.TrimSpace(name+" "+route), status >= http.StatusInternalServerError)
}
