package httpapi

import "cartwheel/internal/monitor/health"

// schemeOf returns how a client reaches a member. A member that takes both gets the scheme with which the client came.
// own is of this node: where that requires TLS, a member that says nothing has TLS too.
func schemeOf(member, own *health.TLS, cameWithTLS bool) string {
	is := func(t *health.TLS, mode string) bool { return t != nil && t.Mode == mode }
	if is(member, "require") || is(member, "prefer") && cameWithTLS || member == nil && is(own, "require") {
		return "https"
	}
	return "http"
}
