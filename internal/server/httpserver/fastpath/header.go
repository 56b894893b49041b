package fastpath

import (
	"bufio"
	"maps"
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// maxKeptNames bounds the names that a connection remembers. net/http writes a header with more.
const maxKeptNames = 24

// fields writes headers as [http.Header.Write] does. It remembers the sorted names, as the next answer mostly has the same.
type fields struct{ names []string }

func (f *fields) write(out *bufio.Writer, h http.Header) {
	b, ok := f.spell(out.AvailableBuffer(), h)
	if !ok && f.learn(h) {
		b, ok = f.spell(out.AvailableBuffer(), h)
	}
	if ok {
		_, _ = out.Write(b)
	} else {
		_ = h.Write(out)
	}
}

// spell appends the lines of h. It fails if h has other names than the remembered ones, or a value has a line end.
func (f *fields) spell(b []byte, h http.Header) (_ []byte, ok bool) {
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

// learn remembers the names of h, if they are few and plain.
func (f *fields) learn(h http.Header) bool {
	if f.names = f.names[:0]; len(h) > maxKeptNames {
		return false
	}
	f.names = slices.AppendSeq(f.names, maps.Keys(h))
	if slices.ContainsFunc(f.names, func(name string) bool { return len(name) > 64 || !isWord(name, "-_.") }) {
		f.names = nil
		return false
	}
	slices.Sort(f.names)
	return true
}
