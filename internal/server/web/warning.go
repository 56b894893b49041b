package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const (
	warningHeader = "X-Cartwheel-Warning"
	// maxWarningBytes bounds the header. Proxies reject responses whose headers exceed a few KiB.
	maxWarningBytes = 1024
	// maxQuotedBytes bounds how much of a client's text a warning repeats.
	maxQuotedBytes = 40
	// proxyHeaderBytes is the size of the response headers that nginx accepts by default.
	proxyHeaderBytes = 4096
	// serverHeaderBytes covers the status line, and the headers that the HTTP server adds, such as Date.
	serverHeaderBytes = 160
	// maxLikelySeconds is the largest value of the parameter timeout that was probably meant in seconds.
	maxLikelySeconds = 60
)

// Warn adds a sentence to the warning header of the response. It must be called before the response begins. The
// sentence must be printable ASCII, so pass any text from the client through quoteInput. A sentence that would make
// the header longer than maxWarningBytes is dropped.
func (c *Context) Warn(sentence string) {
	h := c.Header()
	if earlier := h[warningHeader]; len(earlier) > 0 {
		sentence = earlier[0] + " " + sentence
	}
	if len(sentence) <= maxWarningBytes {
		h[warningHeader] = []string{sentence}
	}
}

// WarnIfRoom is like Warn, but drops the sentence if the final headers would be too large for a proxy with it. A response
// has at most one such sentence, and "" means none.
func (c *Context) WarnIfRoom(sentence string) { c.optionalWarning = sentence }

// hasRoomFor reports whether the headers h and a further warning stay within proxyHeaderBytes.
func hasRoomFor(h http.Header, sentence string) bool {
	const separators = len(": \r\n")
	size := serverHeaderBytes + len(warningHeader) + separators + len(sentence)
	for name, values := range h {
		for _, value := range values {
			size += len(name) + separators + len(value)
		}
	}
	return size <= proxyHeaderBytes
}

// quoteInput returns the beginning of a client's text as a quoted string of printable ASCII.
func quoteInput(text string) string {
	if len(text) > maxQuotedBytes {
		text = text[:maxQuotedBytes] + "..."
	}
	return fmt.Sprintf("%+q", text)
}

// warnWeakIfMatch adds a warning header if If-Match starts with a weak ETag, which never matches.
// The resulting 412 would otherwise look like a conflict, although no retry can resolve it.
func (c *Context) warnWeakIfMatch(h http.Header) {
	if strings.HasPrefix(HeaderValue(h, "If-Match"), "W/") {
		c.Warn("A weak ETag never matches If-Match; use the ETag of a read without format=json, or the etag field of the JSON response.")
	}
}

// warnShortTimeout names the unit of the parameter timeout if a request has failed after using up a
// very short timeout. The error's own text cannot change, because clients match it.
func (c *Context) warnShortTimeout(r *http.Request, e *Error) {
	if e.Status != http.StatusServiceUnavailable {
		return
	}

	ms, err := strconv.Atoi(r.URL.Query().Get("timeout"))
	isShort := err == nil && ms > 0 && ms <= maxLikelySeconds
	if isShort && time.Since(c.start) >= time.Duration(ms)*time.Millisecond {
		c.Warn(fmt.Sprintf("The parameter timeout is in milliseconds, so this request had only %d ms; timeout=%[1]d000 would allow %[1]d s.", ms))
	}
}

// warnPlusInPath adds a warning header if the path has an unescaped plus sign, which names another key or term than most
// users expect. Riak's clients, which send a client id, encode spaces that way on purpose.
func (c *Context) warnPlusInPath(u *url.URL) {
	if strings.Contains(cmp.Or(u.RawPath, u.Path), "+") && len(c.header["X-Riak-Clientid"]) == 0 {
		c.Warn("A plus sign in a path means a space; write %2B for a plus sign, or %20 for a space.")
	}
}
