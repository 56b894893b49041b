package buckets

import (
	"net/http"

	"cartwheel/internal/server/web"
)

const (
	dropIDWarning = "A drop ignores the request id that you or a proxy sent, so a retry also deletes the keys written since this attempt; " +
		"to retry safely, send the same time in the parameter before with every attempt."
	propsIDWarning = "A change of properties ignores Idempotency-Key, so a retry can overwrite a later change; " +
		"read the properties after a retry."
)

// warnOfIgnoredDropID warns if a drop has an id, but no cutoff that would make its retries harmless.
func warnOfIgnoredDropID(c *web.Context, r *http.Request) {
	hasID := r.Header.Get("Idempotency-Key") != "" || r.Header.Get("X-Cartwheel-Request-Id") != ""
	if hasID && !r.URL.Query().Has("before") {
		c.Warn(dropIDWarning)
	}
}

// warnOfIgnoredPropsID warns if a change of properties has an idempotency key. It accepts the other
// kind of id silently, because a proxy may add one to every PUT, and the client could not avoid the warning.
func warnOfIgnoredPropsID(c *web.Context, r *http.Request) {
	if r.Header.Get("Idempotency-Key") != "" {
		c.Warn(propsIDWarning)
	}
}
