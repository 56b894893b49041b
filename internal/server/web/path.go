package web

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

var errEscape = errors.New("malformed percent-encoding in the path")

// withCanonicalPath returns r with a path that the router can match segment by segment: it starts
// with a slash, has no empty segments, and is validly escaped. Escapes are preserved, so "%2F" is
// never a separator, and "." and ".." are ordinary segments. The result is usually r itself, and
// otherwise a shallow copy.
func withCanonicalPath(r *http.Request) (*http.Request, error) {
	escaped := r.URL.EscapedPath()
	raw := cmp.Or(r.URL.RawPath, escaped)
	// If net/url considers the raw path wrongly escaped, for example because it contains a quote or
	// a byte above 127, EscapedPath re-encodes the decoded path. That would turn "%2F" into a
	// slash.
	if escaped == raw && strings.HasPrefix(raw, "/") && !strings.Contains(raw, "//") && (len(raw) == 1 || raw[len(raw)-1] != '/') {
		return r, nil
	}
	path, err := reencodePath(raw)
	if err != nil {
		return nil, err
	}
	decoded, err := url.PathUnescape(path)
	if err != nil {
		return nil, errEscape
	}
	u := *r.URL
	u.Path, u.RawPath = decoded, path
	c := *r
	c.URL = &u
	return &c, nil
}

// namePath holds the segments of a route's path that ends in a key or in an index term. The router checks such a name
// before it removes the empty segments, so the mux cannot do this matching.
type namePath []string

func (t namePath) endsInKey() bool { return t[len(t)-1] == "{key}" }

// cutBeforeKey matches all segments of t except the last, and returns the rest of the path. It ignores empty segments
// before the rest.
func (t namePath) cutBeforeKey(path string) (rest string, ok bool) {
	for _, name := range t[:len(t)-1] {
		var segment string
		if segment, path, _ = strings.Cut(strings.TrimLeft(path, "/"), "/"); name[0] != '{' && segment != name {
			return "", false
		}
	}
	return path, true
}

// checkEmptySegments looks for the empty segments that an unset variable leaves in a name or in the terms of a query.
// Without those segments, which withCanonicalPath removes, the path would name another key or another route.
func (c *Context) checkEmptySegments(r *http.Request) *Error {
	raw := cmp.Or(r.URL.RawPath, r.URL.Path)
	if !hasEmptySegment(raw) {
		return nil
	}
	if c.V1 && hasEmptyBucketOrType(raw) {
		return BadRequest(BadPath, "the name of the bucket or bucket type in the path is empty, so nothing was read or changed")
	}

	for _, t := range c.router.namePaths {
		given, ok := t.cutBeforeKey(raw)
		switch {
		case !ok || !hasEmptySegment(raw[len(raw)-len(given)-1:]):
		case c.V1 && t.endsInKey():
			return emptyKeyError(r.Method, given)
		case c.V1:
			return BadRequest(BadPath, "a term in "+quoteInput(given)+" is empty; if a slash belongs to a term, write it as %2F")
		case t.endsInKey():
			return c.checkRiakKey(r.Method, t, given)
		}
	}
	return nil
}

func hasEmptySegment(path string) bool {
	return strings.HasSuffix(path, "/") || strings.Contains(path, "//")
}

// hasEmptyBucketOrType reports whether an empty segment takes the place of a type's or a bucket's name.
func hasEmptyBucketOrType(path string) bool {
	for _, collection := range [...]string{"types/", "buckets/"} {
		rest, isNamed := strings.CutPrefix(strings.TrimLeft(path, "/"), collection)
		if !isNamed {
			continue
		}
		if strings.HasPrefix(rest, "/") {
			return true
		}
		_, path, _ = strings.Cut(rest, "/")
	}
	return false
}

// emptyKeyError rejects a key that is empty, or has an empty segment.
func emptyKeyError(method, key string) *Error {
	problem := "the key is empty"
	if key != "" {
		problem = "a segment of the key " + quoteInput(key) + " is empty"
	}

	advice := "to list keys, GET .../keys?prefix=PREFIX"
	if method == http.MethodDelete {
		advice = PrefixAdvice
	}
	return BadRequest(BadPath, problem+", so nothing was read or changed; if a slash belongs to the key, write it as %2F; "+advice)
}

// checkRiakKey handles a key with empty segments, which Riak ignores. It warns that "keys/dir/" and "keys//dir" name the key
// "dir". It refuses a DELETE of "keys/", which must not reach the route that deletes many keys or ask for that route's permission.
func (c *Context) checkRiakKey(method string, t namePath, given string) *Error {
	key := strings.Trim(given, "/")
	lacksKey := key == "" && t[len(t)-2] == "keys"
	if lacksKey && method == http.MethodDelete {
		return emptyKeyError(method, "")
	}

	isOneSegment := key != "" && !strings.Contains(key, "/")
	if isOneSegment {
		c.Warn("The path " + quoteInput(given) + " names the key " + quoteInput(key) + "; " +
			"if a slash belongs to the key, write it as %2F, and make sure that no proxy decodes it.")
	}
	return nil
}

// joinKeySegments makes the rest of a path one key, by escaping its slashes in u. It applies to the routes that end in a key.
func (rt *Router) joinKeySegments(method string, u *url.URL) *Error {
	raw := cmp.Or(u.RawPath, u.EscapedPath())
	for _, t := range rt.namePaths {
		if !t.endsInKey() {
			continue
		}
		key, ok := t.cutBeforeKey(raw)
		if !ok {
			continue
		}
		// A POST to KEY/incr is a common guess at a counter. It must get the advice for unknown routes, and not write another key.
		if !strings.Contains(key, "/") || method == http.MethodPost && strings.HasSuffix(key, "/incr") {
			return nil
		}
		for segment := range strings.SplitSeq(key, "/") {
			// withCanonicalPath reports a malformed escape.
			if name, err := DecodeSegment(segment); err == nil && (name == "." || name == "..") {
				return BadRequest(BadPath, "the key "+quoteInput(key)+` has a "." or ".." segment, which clients and proxies may remove; `+
					"to use this key, write each of its slashes as %2F, and to list the keys below a path, GET .../keys?prefix=PATH")
			}
		}
		u.RawPath = strings.TrimSuffix(raw, key) + strings.ReplaceAll(key, "/", "%2F")
		return nil
	}
	return nil
}

// reencodePath drops the empty segments of a raw path and re-encodes the remaining ones.
func reencodePath(raw string) (string, error) {
	var b strings.Builder
	for segment := range strings.SplitSeq(raw, "/") {
		if segment == "" {
			continue
		}
		s, err := DecodeSegment(segment)
		if err != nil {
			return "", err
		}
		b.WriteByte('/')
		b.WriteString(EncodeSegment(s))
	}
	if b.Len() == 0 {
		return "/", nil
	}
	return b.String(), nil
}

// DecodeSegment percent-decodes one path segment. A plus sign means a space, as Riak's clients
// expect.
func DecodeSegment(s string) (string, error) {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, '+') < 0 {
		return s, nil
	}
	d, err := url.QueryUnescape(s)
	if err != nil {
		return "", errEscape
	}
	return d, nil
}

// EncodeSegment percent-encodes everything except letters, digits and "-_.~", so that every client
// treats the result as one segment. DecodeSegment is its inverse.
func EncodeSegment(s string) string {
	n := 0
	for i := range len(s) {
		if !isUnreserved(s[i]) {
			n++
		}
	}
	if n == 0 {
		return s
	}
	const hex = "0123456789ABCDEF"
	b := make([]byte, 0, len(s)+2*n)
	for i := range len(s) {
		if c := s[i]; isUnreserved(c) {
			b = append(b, c)
		} else {
			b = append(b, '%', hex[c>>4], hex[c&15])
		}
	}
	return string(b)
}

// isUnreserved reports whether c needs no percent-encoding in a URL, because it is a letter, a
// digit or one of "-_.~".
func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '.' || c == '~'
}
