package synchttp

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// maxRequestBytes keeps a request within a socket's send buffer, which starts at 16 KiB on Linux. The write of a larger
// request could block, and the goroutine would then miss the response of a server that rejects the request without reading it.
const maxRequestBytes = 15 << 10

// isPlainBase reports whether net/http would use the host and the path of a base URL as they are. It would rewrite an
// international domain name or an IPv6 zone, for example.
func isPlainBase(base *url.URL) bool {
	return isAlphanumericOr(base.Host, "-._:[]") && !strings.HasSuffix(base.Host, ":") && isAlphanumericOr(base.EscapedPath(), "/-._~")
}

// isPlainRequest reports whether a request is small and valid, and net/http would send it as it is.
func isPlainRequest(method, target string, header []Field, body []byte) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete:
	default:
		return false
	}
	size := len(target) + len(body)
	for _, f := range header {
		if !isPlainField(f) || affectsProtocol(f.Name) {
			return false
		}
		size += len(f.Name) + len(f.Value) + len(": \r\n")
	}
	return size <= maxRequestBytes && isPlainTarget(target)
}

// isPlainTarget reports whether target is an absolute path with an optional query, and needs no further escaping.
func isPlainTarget(target string) bool {
	if !strings.HasPrefix(target, "/") || !isAlphanumericOr(target, "/-._~%?=&+$") {
		return false
	}
	_, err := url.PathUnescape(target)
	return err == nil
}

// affectsProtocol reports whether net/http interprets or replaces the request header with this name.
func affectsProtocol(name string) bool {
	switch name {
	case "Connection", "Content-Length", "Expect", "Host", "Trailer", "Transfer-Encoding", "Upgrade", "User-Agent":
		return true
	}
	return false
}

// isPlainField reports whether f has only the usual characters, and needs no trimming.
func isPlainField(f Field) bool {
	for _, b := range []byte(f.Value) {
		if b < ' ' || b == 0x7f {
			return false
		}
	}
	return f.Name != "" && isAlphanumericOr(f.Name, "-_.") && strings.Trim(f.Value, " ") == f.Value
}

// isAlphanumericOr reports whether s has only ASCII letters, digits and the given punctuation.
func isAlphanumericOr(s, punctuation string) bool {
	for _, b := range []byte(s) {
		alphanumeric := 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9'
		if !alphanumeric && strings.IndexByte(punctuation, b) < 0 {
			return false
		}
	}
	return true
}

// appendRequest appends the bytes that net/http would send for a plain request. It sorts header in place.
func appendRequest(buf []byte, base *url.URL, method, target string, header []Field, body []byte) []byte {
	buf = appendStrings(buf, method, " ", base.Path, target, " HTTP/1.1\r\nHost: ", base.Host, "\r\nUser-Agent: Go-http-client/1.1\r\n")
	if len(body) > 0 || method == http.MethodPut || method == http.MethodPost {
		buf = append(buf, "Content-Length: "...)
		buf = strconv.AppendInt(buf, int64(len(body)), 10)
		buf = append(buf, "\r\n"...)
	}
	slices.SortStableFunc(header, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	for _, f := range header {
		buf = appendStrings(buf, f.Name, ": ", f.Value, "\r\n")
	}
	buf = append(buf, "\r\n"...)
	return append(buf, body...)
}

func appendStrings(buf []byte, parts ...string) []byte {
	for _, part := range parts {
		buf = append(buf, part...)
	}
	return buf
}
