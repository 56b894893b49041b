package bulk

import (
	"bytes"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"
	"sync"
)

// metaPrefixTransport rewrites Riak's responses so that all user metadata has the prefix
// X-Riak-Meta-. Riak returns each entry under the name with which it was stored, and Protocol
// Buffers clients store names without that prefix.
type metaPrefixTransport struct {
	next http.RoundTripper
	// proxyHeaders is the set of header names in responses without an object, such as the
	// properties, which are read before any object. A proxy may add those headers to every
	// response, so they are not metadata.
	proxyHeaders sync.Map
}

// RoundTrip sends a request to Riak. If the response holds an object or siblings, RoundTrip adds
// the metadata prefix to the names of their custom headers. It remembers the header names of any
// 200 response without a vector clock, and does not prefix those names later, because a proxy may
// have added them.
func (t *metaPrefixTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(req)
	switch {
	case err != nil:
		return nil, err
	case res.StatusCode == http.StatusMultipleChoices:
		if err := prefixSiblings(res); err != nil {
			return nil, fmt.Errorf("read siblings: %w", err)
		}
	case res.StatusCode != http.StatusOK:
	case res.Header.Get("X-Riak-Vclock") == "":
		for name := range res.Header {
			t.proxyHeaders.Store(name, true)
		}
	default:
		res.Header, err = addMetaPrefix(res.Header, func(name string) bool {
			_, fromProxy := t.proxyHeaders.Load(name)
			return fromProxy || isResponseHeader(name)
		})
		if err != nil {
			return nil, err
		}
	}
	return res, nil
}

const metaPrefix = "X-Riak-Meta-"

// addMetaPrefix returns a copy of h in which each name has the metadata prefix, unless the header describes the value, or
// isForeign reports that it does not belong to the value. It fails if two entries would get the same name.
func addMetaPrefix(h http.Header, isForeign func(name string) bool) (http.Header, error) {
	out := http.Header{}
	for name, lines := range h {
		switch {
		case name == "Link", isIndexHeader(name), isForeign(name):
			out[name] = lines
			continue
		case !isValueHeader(name):
			name = metaPrefix + name
		}
		if len(out[name])+len(lines) > 1 {
			return nil, uncopyablef("several metadata entries would be merged under the name %.80q", name)
		}
		out[name] = lines
	}
	return out, nil
}

// isValueHeader reports whether Riak describes a value or a sibling with the header of this canonical name.
func isValueHeader(name string) bool {
	switch name {
	case "Content-Encoding", "Content-Type", "Etag", "Last-Modified", "X-Riak-Deleted":
		return true
	}
	return strings.HasPrefix(name, metaPrefix) && name != metaPrefix
}

// isResponseHeader reports whether Riak sets the header of this canonical name for a response as a whole.
func isResponseHeader(name string) bool {
	switch name {
	case "Connection", "Content-Length", "Date", "Keep-Alive", "Server", "Vary", "X-Riak-Vclock":
		return true
	}
	return false
}

// prefixSiblings adds the metadata prefix in each part of a multipart response of an exactTransport.
func prefixSiblings(res *http.Response) error {
	_, params, err := mime.ParseMediaType(res.Header.Get("Content-Type"))
	if err != nil {
		return err
	}
	body := make([]byte, res.ContentLength)
	if _, err := io.ReadFull(res.Body, body); err != nil {
		return err
	}

	body, err = rewriteParts(body, params["boundary"])
	setBody(res, body)
	return err
}

// rewriteParts returns a copy of a multipart body with prefixed metadata. Unlike package multipart, it accepts only the
// exact form that Riak writes for well-formed metadata.
func rewriteParts(body []byte, boundary string) ([]byte, error) {
	delimiter := []byte("\r\n--" + boundary + "\r\n")
	end := []byte("\r\n--" + boundary + "--\r\n")
	body, hasStart := bytes.CutPrefix(bytes.TrimPrefix(body, crlf), delimiter[len(crlf):])
	body, hasEnd := bytes.CutSuffix(body, end)
	if !hasStart || !hasEnd {
		return nil, errFraming
	}

	out := bytes.NewBuffer(make([]byte, 0, len(body)+1024))
	for part := range bytes.SplitSeq(body, delimiter) {
		lines, value, found := bytes.Cut(part, blankLine)
		if !found {
			return nil, errFraming
		}
		header, err := parsePartHeader(lines)
		if err != nil {
			return nil, err
		}

		out.Write(delimiter)
		if err := header.Write(out); err != nil {
			return nil, err
		}
		out.Write(crlf)
		out.Write(value)
	}
	out.Write(end)
	return out.Bytes(), nil
}

// parsePartHeader returns the headers of a sibling, with prefixed metadata.
func parsePartHeader(lines []byte) (http.Header, error) {
	if err := checkHeaderLines(lines); err != nil {
		return nil, err
	}
	header := http.Header{}
	for line := range strings.SplitSeq(string(lines), "\r\n") {
		name, value, _ := strings.Cut(line, ": ")
		header.Add(name, value)
	}
	if header.Get("Etag") == "" { // The headers have ended early, in the content type or the encoding.
		return nil, errFraming
	}
	return addMetaPrefix(header, func(string) bool { return false })
}
