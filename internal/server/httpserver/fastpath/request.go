package fastpath

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// maxBody is below the length from which net/http closes a connection rather than read a body that nobody wants.
const maxBody = 256<<10 - 1

// parser reads the heads of requests, one after the other, into the same memory.
type parser struct {
	header http.Header
	values []string
	url    url.URL
}

// parse fills r from the beginning of data, and returns the length of the head. It returns 0 unless the whole head is there,
// and is plain:
//
//	GET, HEAD, PUT, POST or DELETE of a path, by HTTP/1.1
//	each line ends in CR LF, and has no other control character
//	one Host, and at most one Content-Length of up to maxBody
//	no header that changes how a body comes, or what becomes of the connection
func (p *parser) parse(data []byte, r *http.Request) int {
	end := bytes.Index(data, []byte("\r\n\r\n"))
	if end < 0 {
		return 0
	}
	line, rest, _ := strings.Cut(string(data[:end]), "\r\n")
	if !p.parseFirstLine(line, r) {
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

func (p *parser) parseFirstLine(line string, r *http.Request) bool {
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

// parseTarget is url.ParseRequestURI, which refuses control characters. Most targets have nothing for it to do.
func (p *parser) parseTarget(target string) (*url.URL, error) {
	path, query, asks := strings.Cut(target, "?")
	if !isWord(path, "/-_.") || asks && !isWord(query, "=&-_.") {
		return url.ParseRequestURI(target)
	}
	p.url = url.URL{Path: path, RawQuery: query}
	return &p.url, nil
}

func (p *parser) parseField(line string, r *http.Request) bool {
	name, value, ok := strings.Cut(line, ":")
	if !ok || !isWord(name, "-_.") || hasControl(value) {
		return false
	}
	name, value = http.CanonicalHeaderKey(name), strings.Trim(value, " ")
	earlier := p.header[name]
	switch name {
	case "Transfer-Encoding", "Trailer", "Expect", "Upgrade", "Pragma":
		return false
	case "Host":
		ok, r.Host = r.Host == "", value
		return ok && isWord(value, "-_.:[]")
	case "Connection":
		ok = value == "keep-alive" || value == "Keep-Alive"
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 32)
		ok, r.ContentLength = err == nil && n <= maxBody && earlier == nil, int64(n)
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

// isWord reports whether s consists of letters, digits and such marks, and is not empty.
func isWord(s, marks string) bool {
	for _, c := range []byte(s) {
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && strings.IndexByte(marks, c) < 0 {
			return false
		}
	}
	return s != ""
}

func hasControl(s string) bool {
	for _, c := range []byte(s) {
		if c < ' ' || c == 0x7f {
			return true
		}
	}
	return false
}
