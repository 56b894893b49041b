package client

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"slices"
	"strings"
	"time"
)

// decodeObject converts the response to a read, or to a write with ReturnBody, into an object or an
// error. method is the request's HTTP method: after a HEAD, an object with siblings has no values.
func (r *response) decodeObject(method string, key Key) (*Object, error) {
	obj := &Object{Context: r.header.Get(headerContext), ETag: unquoteETag(r.header.Get("Etag")), Version: r.version(), Receipt: r.receipt()}
	if text := r.header.Get("X-Cartwheel-Refresh-At"); text != "" {
		if err := obj.RefreshAt.UnmarshalText([]byte(text)); err != nil {
			return nil, fmt.Errorf("client: decode the refresh time of %v from %s: %w", key, r.endpoint, err)
		}
	}
	if doc := r.siblingsDocument(method); doc != nil {
		return doc.toSiblings(r, key)
	}

	isConflict := r.status == http.StatusConflict && method == http.MethodHead && obj.Context != ""
	switch {
	case r.status == http.StatusOK || r.status == http.StatusCreated || r.status == http.StatusNoContent:
		obj.Values = []Value{newValue(r.header, r.body)}
		return obj, nil
	case r.status == http.StatusMultipleChoices || isConflict:
		obj.Siblings = true
		if method == http.MethodHead {
			return obj, nil
		}
		values, err := parseSiblings(r.header.Get("Content-Type"), r.body)
		if err != nil {
			return nil, fmt.Errorf("client: decode the siblings of %v from %s: %w", key, r.endpoint, err)
		}
		obj.Values = values
		return obj, nil
	case r.status == http.StatusNotFound && r.isKeyNotFound():
		return nil, r.notFoundError(key)
	}
	return nil, r.statusError()
}

// isKeyNotFound reports whether a 404 response means that the key has no value. A 404 can also mean
// that the bucket type is unknown, or that the server is not a node.
func (r *response) isKeyNotFound() bool {
	return r.header.Get(headerContext) != "" || r.header.Get("X-Cartwheel-Receipt") != "" || r.errorCode() == "not_found"
}

func (r *response) notFoundError(key Key) error {
	return &NotFoundError{
		Key: key, Deleted: r.header.Get(headerDeleted) == "true",
		Context: r.header.Get(headerContext), Receipt: r.receipt(),
	}
}

// parseSiblings decodes a multipart/mixed body into one value per part. A truncated body is an
// error, because the caller's next write would otherwise replace siblings that the caller has never
// seen.
func parseSiblings(contentType string, body []byte) ([]Value, error) {
	media, params, err := mime.ParseMediaType(contentType)
	if err != nil || media != "multipart/mixed" || params["boundary"] == "" {
		return nil, fmt.Errorf("the content type %q is not multipart/mixed with a boundary", contentType)
	}
	// multipart.Reader mistakes some truncated bodies for complete ones, so check for the closing
	// boundary.
	if !bytes.Contains(body, []byte("--"+params["boundary"]+"--")) {
		return nil, errors.New("the response body is truncated")
	}
	parts := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	var values []Value
	for {
		// NextPart would decode the body if the value was stored with a Content-Transfer-Encoding
		// header.
		part, err := parts.NextRawPart()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(part)
		if err != nil {
			return nil, err
		}
		values = append(values, newValue(http.Header(part.Header), data))
	}
	if len(values) == 0 {
		return nil, errors.New("the multipart response has no parts")
	}
	return values, nil
}

// applyResolve does the client's part of the option Resolve, which is to merge identical siblings unless the caller has
// asked for all siblings. o is nil after an error.
func (o *Object) applyResolve(rule string) {
	if o != nil && rule != ResolveSiblings {
		o.mergeIdentical()
	}
}

// mergeIdentical applies the rule of /v1, by which siblings with the same body and metadata are one value. The context
// still covers all siblings.
func (o *Object) mergeIdentical() {
	if len(o.Values) < 2 {
		return
	}
	o.Values = distinctValues(o.Values)
	o.Siblings = len(o.Values) > 1
}

// distinctValues returns one value for each group of identical siblings. That value is the latest of them, with the
// expiry of the sibling that lives longest.
func distinctValues(siblings []Value) []Value {
	var kept []Value
	for _, v := range siblings {
		i := slices.IndexFunc(kept, v.isIdentical)
		if i < 0 {
			kept = append(kept, v)
			continue
		}
		expires := laterExpiry(kept[i].Expires, v.Expires)
		if v.LastModified.After(kept[i].LastModified) {
			kept[i] = v
		}
		kept[i].Expires = expires
	}
	return kept
}

// laterExpiry returns the later of two expiry times, of which the zero time means never.
func laterExpiry(a, b time.Time) time.Time {
	if b.IsZero() || !a.IsZero() && b.After(a) {
		return b
	}
	return a
}

// liveValues returns the values of o that are not tombstones, which Riak shows as siblings.
func (o *Object) liveValues() []Value {
	return slices.DeleteFunc(slices.Clone(o.Values), func(v Value) bool { return v.Deleted })
}

func (v Value) isIdentical(w Value) bool {
	return bytes.Equal(v.Body, w.Body) && v.ContentType == w.ContentType && v.ContentEncoding == w.ContentEncoding &&
		v.Deleted == w.Deleted && maps.Equal(v.Meta, w.Meta) && maps.EqualFunc(v.Extra, w.Extra, slices.Equal)
}

// newValue builds a Value from the headers and the body of a response or of a multipart part.
func newValue(h http.Header, body []byte) Value {
	v := Value{
		ContentType:     h.Get("Content-Type"),
		ContentEncoding: h.Get("Content-Encoding"),
		VTag:            unquoteETag(h.Get("Etag")),
		Deleted:         h.Get(headerDeleted) == "true",
		Body:            body,
	}
	if t, err := http.ParseTime(h.Get("Last-Modified")); err == nil {
		v.LastModified = t
	}
	if text := h.Get(headerExpires); text != "" { // Most values do not expire, and Parse would allocate an error.
		if t, err := time.Parse(time.RFC3339, text); err == nil {
			v.Expires = t
		}
	}
	for name, values := range h {
		// A server may send header names that are not in canonical form.
		canonical := http.CanonicalHeaderKey(name)
		switch {
		case strings.HasPrefix(canonical, metaPrefix):
			if v.Meta == nil {
				v.Meta = make(map[string]string)
			}
			v.Meta[strings.ToLower(canonical[len(metaPrefix):])] = strings.Join(values, ", ")
		case strings.HasPrefix(canonical, indexPrefix):
			v.addExtra(canonical, values)
		case canonical == "Link":
			v.addExtra(canonical, storedLinks(values))
		}
	}
	return v
}

func unquoteETag(etag string) string { return strings.Trim(etag, `"`) }

// addExtra appends values to the named header in v.Extra. It does nothing if values is empty.
func (v *Value) addExtra(name string, values []string) {
	if len(values) == 0 {
		return
	}
	if v.Extra == nil {
		v.Extra = make(http.Header)
	}
	v.Extra[name] = append(v.Extra[name], values...)
}

// storedLinks splits Link headers into links, and removes the rel="up" link that the server adds to
// every object. The server would reject that link if the value were written back.
func storedLinks(values []string) []string {
	var out []string
	for _, value := range values {
		for link := range strings.SplitSeq(value, ", <") {
			if !strings.HasPrefix(link, "<") {
				link = "<" + link
			}
			if !strings.HasSuffix(link, `; rel="up"`) {
				out = append(out, link)
			}
		}
	}
	return out
}
