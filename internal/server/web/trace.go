package web

import (
	"net/http"
	"strings"

	"cartwheel/internal/base/tracing"
)

// startSpan starts the request's span, or returns nil if the request is not traced. Anonymous
// requests are never traced, because they could displace the spans of other clients or add to their
// traces.
func (c *Context) startSpan(r *http.Request) *tracing.Span {
	if c.caller.isAnonymous() {
		return nil
	}
	return c.router.cfg.Tracer.Request(r.Header)
}

// endSpan ends the request's span. The span records the path template rather than the path, which
// would reveal the bucket and key.
func (c *Context) endSpan(span *tracing.Span, method string) {
	name := method
	if !isStandardMethod(method) {
		name, method = "HTTP", "_OTHER" // These are OpenTelemetry's names for an unknown method.
	}
	span.Set("http.request.method", method)
	route := c.Pattern()
	if route != "" {
		span.Set("http.route", route)
	}
	status := c.status
	if status == 0 { // The handler has panicked.
		status = http.StatusInternalServerError
	}
	span.SetInt("http.response.status_code", status)
	span.End(strings.TrimSpace(name+" "+route), status >= http.StatusInternalServerError)
}
