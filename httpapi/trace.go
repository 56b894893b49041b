package httpapi

import (
	"net/http"
	"strings"

	"cartwheel/internal/base/tracing"
)

// beginSpan returns nil if the request is not traced. A stranger's is not: it could crowd out the spans of others, or add
// to their traces.
func (x *exchange) beginSpan(r *http.Request) *tracing.Span {
	if x.caller.stranger() {
		return nil
	}
	return x.api.cfg.Tracer.Request(r.Header)
}

// endSpan ends the span of a request. The span gets the route and not the path, which has bucket and key.
func (x *exchange) endSpan(span *tracing.Span, method string) {
	name := method
	if !known(method) {
		name, method = "HTTP", "_OTHER" // OpenTelemetry's words for it
	}
	span.Set("http.request.method", method)
	route := x.route()
	if route != "" {
		span.Set("http.route", route)
	}
	status := x.status
	if status == 0 { // the handler has panicked
		status = http.StatusInternalServerError
	}
	span.SetInt("http.response.status_code", status)
	span.End(strings.TrimSpace(name+" "+route), status >= http.StatusInternalServerError)
}

// route returns the path of the request's resource with its braces, "" if there is none.
func (x *exchange) route() string {
	found, _ := x.match.Handler.(*resource)
	for path, s := range x.api.routes.resources {
		if s == found {
			return path
		}
	}
	return ""
}
