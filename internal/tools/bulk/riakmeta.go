package bulk

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
	"sync"
)

// maxSiblingBytes limits the size of a response with siblings. It is twice the size that package
// client accepts.
const maxSiblingBytes = 128 << 20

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
		res.Header = addMetaPrefix(res.Header, func(name string) bool { _, seen := t.proxyHeaders.Load(name); return seen })
	}
	return res, nil
}

// addMetaPrefix returns a copy of h in which each name has the metadata prefix, unless the header
// comes from Riak itself or from a proxy.
func addMetaPrefix(h http.Header, isProxyHeader func(name string) bool) http.Header {
	out := http.Header{}
	// Sort the names, because a name may occur both with and without the prefix, and a second
	// import must get the same value.
	for _, name := range slices.Sorted(maps.Keys(h)) {
		to := name
		if !isRiakHeader(name) && !isProxyHeader(name) {
			to = "X-Riak-Meta-" + name
		}
		out[to] = append(out[to], h[name]...)
	}
	return out
}

// isRiakHeader reports whether name starts with "X-Riak-", or is a standard HTTP header that Riak
// sets itself. name must be in canonical form.
func isRiakHeader(name string) bool {
	switch name {
	case "Connection", "Content-Encoding", "Content-Length", "Content-Type", "Date", "Etag", "Keep-Alive", "Last-Modified",
		"Link", "Server", "Vary":
		return true
	}
	return strings.HasPrefix(name, "X-Riak-")
}

// prefixSiblings adds the metadata prefix in each part of a multipart response. It replaces
// res.Body and closes the original. A malformed or truncated body is passed on unchanged, so that
// package client rejects it.
func prefixSiblings(res *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(res.Body, maxSiblingBytes))
	if err := errors.Join(err, res.Body.Close()); err != nil {
		return err
	}
	_, params, _ := mime.ParseMediaType(res.Header.Get("Content-Type"))
	if changed, boundary, ok := rewriteParts(body, params["boundary"]); ok {
		body = changed
		res.Header.Set("Content-Type", "multipart/mixed; boundary="+boundary)
	}
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return nil
}

// rewriteParts returns a copy of a multipart body with prefixed metadata, and the copy's boundary.
// It returns false if the body is malformed or truncated.
func rewriteParts(body []byte, boundary string) (_ []byte, _ string, ok bool) {
	if !bytes.Contains(body, []byte("--"+boundary+"--")) { // multipart.Reader treats some truncations as a normal end
		return nil, "", false
	}
	var changed bytes.Buffer
	in, out := multipart.NewReader(bytes.NewReader(body), boundary), multipart.NewWriter(&changed)
	for {
		part, err := in.NextRawPart()
		if errors.Is(err, io.EOF) {
			err = out.Close()
			return changed.Bytes(), out.Boundary(), err == nil
		}
		if err != nil {
			return nil, "", false
		}
		w, err := out.CreatePart(textproto.MIMEHeader(addMetaPrefix(http.Header(part.Header), func(string) bool { return false })))
		if err == nil {
			_, err = io.Copy(w, part)
		}
		if err != nil {
			return nil, "", false
		}
	}
}
