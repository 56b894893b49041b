package fastpath

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// maxBodyBytes is the largest request body on the fast path. For a larger body that the handler has
// not read, net/http closes the connection instead of discarding the body.
const maxBodyBytes = 256<<10 - 1

// parser parses request headers, and reuses its memory for each request.
type parser struct {
	header http.Header
	values []string
	url    url.URL
}

// parseRequest parses the request at the start of data into r, and returns the length of its
// header. It returns 0 unless data contains the whole header and the fast path supports the
// request:
//
//   - It is an HTTP/1.1 GET, HEAD, PUT, POST or DELETE of a path.
//   - Each line ends in CR LF, and contains no other control character.
//   - There is exactly one Host, and at most one Content-Length of up to maxBodyBytes.
//   - No field changes the framing of the body or the handling of the connection.
func (p *parser) parseRequest(data []byte, r *http.Request) int {
	end := bytes.Index(data, []byte("\r\n\r\n"))
	if end < 0 {
		return 0
	}
	line, rest, _ := strings.Cut(string(data[:end]), "\r\n")
	if !p.parseRequestLine(line, r) {
		return 0
	}
	clear(p.header)
	p.values, r.Header, r.Host, r.ContentLength = p.values[:0], p.header, "", 0
	for rest != "" {
		if line, rest, _ = strings.Cut(rest, "\r\n"); !p.parseField(line, r) {
			return 0
		}
	}
	if r.Host == "" {
		return 0
	}
	return end + 4
}

// parseRequestLine sets the method, URL and protocol of r from the first line of a request. It
// returns false if the line is malformed or the fast path does not support it.
func (p *parser) parseRequestLine(line string, r *http.Request) bool {
	r.Method, line, _ = strings.Cut(line, " ")
	r.RequestURI, r.Proto, _ = strings.Cut(line, " ")
	r.ProtoMajor, r.ProtoMinor = 1, 1
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete:
		var err error
		r.URL, err = p.parseTarget(r.RequestURI)
		return err == nil && r.RequestURI[0] == '/' && r.Proto == "HTTP/1.1"
	}
	return false
}

// parseTarget is like url.ParseRequestURI, which also rejects control characters. It avoids that
// call for the common targets that need no decoding.
func (p *parser) parseTarget(target string) (*url.URL, error) {
	path, query, hasQuery := strings.Cut(target, "?")
	if !isAlnumOr(path, "/-_.") || hasQuery && !isAlnumOr(query, "=&-_.") {
		return url.ParseRequestURI(target)
	}
	p.url = url.URL{Path: path, RawQuery: query}
	return &p.url, nil
}

// parseField adds one header line to r. It returns false if the fast path does not support the
// line.
func (p *parser) parseField(line string, r *http.Request) bool {
	name, value, ok := strings.Cut(line, ":")
	if !ok || !isAlnumOr(name, "-_.") || hasControlChar(value) {
		return false
	}
	name, value = http.CanonicalHeaderKey(name), strings.Trim(value, " ")
	earlier := p.header[name]
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Pragma":
		return false
	case "Host":
		ok, r.Host = r.Host == "", value
		return ok && isAlnumOr(value, "-_.:[]")
	case "Connection":
		ok = value == "keep-alive" || value == "Keep-Alive"
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 32)
		ok, r.ContentLength = err == nil && n <= maxBodyBytes && earlier == nil, int64(n)
	}
	if earlier != nil {
		p.header[name] = append(earlier, value)
		return ok
	}
	p.values = append(p.values, value)
	n := len(p.values)
	p.header[name] = p.values[n-1 : n : n]
	return ok
}

// isAlnumOr reports whether s is not empty and consists only of ASCII letters, digits and the
// characters in extra.
func isAlnumOr(s, extra string) bool {
	for _, c := range []byte(s) {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && strings.IndexByte(extra, c) < 0 {
			return false
		}
	}
	return s != ""
}

// hasControlChar reports whether s contains an ASCII control character, which includes tab and DEL.
func hasControlChar(s string) bool {
	for _, c := range []byte(s) {
		if c < ' ' || c == 0x7f {
			return true
		}
	}
	return false
}
