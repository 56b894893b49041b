package fastpath

import (
	"bufio"
	"maps"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// maxCachedNames limits the header names that a connection caches. A header with more names is
// written by net/http.
const maxCachedNames = 24

// headerWriter produces the same output as [http.Header.Write]. It caches the sorted names, because
// the next response usually has the same ones.
type headerWriter struct{ names []string }

// write writes the fields of h to out, sorted by name. It reuses the order of the previous response
// if the names are the same. Write errors are left for the next flush to report.
func (f *headerWriter) write(out *bufio.Writer, h http.Header) {
	b, ok := f.appendCached(out.AvailableBuffer(), h)
	if !ok && f.cacheNames(h) {
		b, ok = f.appendCached(out.AvailableBuffer(), h)
	}
	if ok {
		_, _ = out.Write(b)
	} else {
		_ = h.Write(out)
	}
}

// appendCached appends the lines of h, using the cached names. It fails if h has different names,
// or if a value contains a line break.
func (f *headerWriter) appendCached(b []byte, h http.Header) (_ []byte, ok bool) {
	if len(h) != len(f.names) {
		return nil, false
	}
	for _, name := range f.names {
		values, ok := h[name]
		if !ok {
			return nil, false
		}
		for _, v := range values {
			if strings.IndexByte(v, '\r') >= 0 || strings.IndexByte(v, '\n') >= 0 {
				return nil, false
			}
			b = append(append(b, name...), ": "...)
			b = append(append(b, textproto.TrimString(v)...), "\r\n"...)
		}
	}
	return b, true
}

// cacheNames caches the sorted names of h. It returns false if there are too many, or if a name is
// long or contains unusual characters.
func (f *headerWriter) cacheNames(h http.Header) bool {
	if f.names = f.names[:0]; len(h) > maxCachedNames {
		return false
	}
	f.names = slices.AppendSeq(f.names, maps.Keys(h))
	if slices.ContainsFunc(f.names, func(name string) bool { return len(name) > 64 || !isAlnumOr(name, "-_.") }) {
		f.names = nil
		return false
	}
	slices.Sort(f.names)
	return true
}
