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

// maxSiblingBytes bounds an answer with siblings. The client refuses one of half the size.
const maxSiblingBytes = 128 << 20

// metaPrefixer makes Riak's answers show all metadata as X-Riak-Meta-*. Riak sends each entry under the name with which it
// was stored, and clients of protocol buffers store names without that prefix.
type metaPrefixer struct {
	next http.RoundTripper
	// ofProxy has the names of the headers that came with properties. Those are read before any object.
	ofProxy sync.Map
}

func (t *metaPrefixer) RoundTrip(req *http.Request) (*http.Response, error) {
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
			t.ofProxy.Store(name, true)
		}
	default:
		res.Header = prefixed(res.Header, func(name string) bool { _, seen := t.ofProxy.Load(name); return seen })
	}
	return res, nil
}

// prefixed returns h with the prefix of metadata before each name that neither Riak nor a proxy has chosen.
func prefixed(h http.Header, ofProxy func(name string) bool) http.Header {
	out := http.Header{}
	// In order, as a name may be there with and without the prefix, and a second pass must find the same value.
	for _, name := range slices.Sorted(maps.Keys(h)) {
		to := name
		if !ofRiak(name) && !ofProxy(name) {
			to = "X-Riak-Meta-" + name
		}
		out[to] = append(out[to], h[name]...)
	}
	return out
}

func ofRiak(name string) bool {
	switch name {
	case "Connection", "Content-Encoding", "Content-Length", "Content-Type", "Date", "Etag", "Keep-Alive", "Last-Modified",
		"Link", "Server", "Vary":
		return true
	}
	return strings.HasPrefix(name, "X-Riak-")
}

// prefixSiblings replaces the body, and closes the old one. What is no whole multipart body stays, and the client refuses it.
func prefixSiblings(res *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(res.Body, maxSiblingBytes))
	if err := errors.Join(err, res.Body.Close()); err != nil {
		return err
	}
	_, params, _ := mime.ParseMediaType(res.Header.Get("Content-Type"))
	if changed, boundary, ok := prefixedParts(body, params["boundary"]); ok {
		body = changed
		res.Header.Set("Content-Type", "multipart/mixed; boundary="+boundary)
	}
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
	return nil
}

// prefixedParts returns another multipart body, and its boundary.
func prefixedParts(body []byte, boundary string) (_ []byte, _ string, ok bool) {
	if !bytes.Contains(body, []byte("--"+boundary+"--")) { // the reader takes some early ends for the right one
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
		w, err := out.CreatePart(textproto.MIMEHeader(prefixed(http.Header(part.Header), func(string) bool { return false })))
		if err == nil {
			_, err = io.Copy(w, part)
		}
		if err != nil {
			return nil, "", false
		}
	}
}
