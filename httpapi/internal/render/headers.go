package render

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// HTTPDate is a faster t.Format(http.TimeFormat), which would parse its layout for every response.
func HTTPDate(t time.Time) string {
	year, month, day := t.Date()
	if year < 0 || year > 9999 {
		return t.Format(http.TimeFormat)
	}
	hour, minute, second := t.Clock()
	b := []byte(http.TimeFormat) // Mon, 02 Jan 2006 15:04:05 GMT
	copy(b[0:3], t.Weekday().String())
	copy(b[8:11], month.String())
	for _, f := range [...]struct{ at, n int }{{5, day}, {12, year / 100}, {14, year % 100}, {17, hour}, {20, minute}, {23, second}} {
		b[f.at], b[f.at+1] = byte('0'+f.n/10), byte('0'+f.n%10)
	}
	return string(b)
}

// ContentTypeOf returns the sibling's content type, which defaults to application/octet-stream.
func ContentTypeOf(s *vclock.Sibling) string {
	return cmp.Or(s.ContentType, "application/octet-stream")
}

// ShownMetadata returns a sibling's metadata as responses show it: integer terms have no plus sign and no leading zeros,
// and equal terms of a field come once. The stored pairs stay as they were written, because replicas compare them with a
// retry.
func ShownMetadata(s *vclock.Sibling) []vclock.Pair {
	isTerm := func(p vclock.Pair) bool { return strings.HasPrefix(p.Name, keyops.MetaIndex) }
	if !slices.ContainsFunc(s.Meta, isTerm) {
		return s.Meta
	}
	shown, seen := make([]vclock.Pair, 0, len(s.Meta)), map[vclock.Pair]bool{}
	for _, p := range s.Meta {
		if isTerm(p) {
			if strings.HasSuffix(p.Name, "_int") && strings.IndexAny(p.Value, "+-0") == 0 {
				if term, ok := terms.Parse(terms.Integer, p.Value); ok {
					p.Value = term.String()
				}
			}
			if seen[p] {
				continue
			}
			seen[p] = true
		}
		shown = append(shown, p)
	}
	return shown
}

// NewBoundary returns a multipart boundary that occurs in none of the values, which are sent
// unescaped. random must return a different string on each call.
func NewBoundary(shown []vclock.Sibling, random func() string) string {
	for {
		boundary := random()
		free := true
		for i := range shown {
			free = free && !bytes.Contains(shown[i].Value, []byte(boundary))
		}
		if free {
			return boundary
		}
	}
}

// MultipartBody returns the siblings of v as the pieces of a multipart body, without copying the
// values. legacy selects the path form of the links.
func MultipartBody(v *keyops.View, boundary string, legacy bool) [][]byte {
	pieces := make([][]byte, 0, 2*len(v.Visible)+1)
	for i := range v.Visible {
		s := &v.Visible[i]
		b := append(make([]byte, 0, 256), "\r\n--"+boundary+"\r\n"...)
		b = appendField(b, "Content-Type", ContentTypeOf(s))
		b = appendField(b, "Link", LinkHeader(v.Key.Bucket, s, legacy))
		b = appendField(b, "Etag", s.Dot.Tag())
		b = appendField(b, "Last-Modified", HTTPDate(s.Time.Wall()))
		if s.Expiry != 0 {
			b = appendField(b, web.ExpiresHeader, keyops.FormatExpiry(s.Expiry))
		}
		if s.Deleted {
			b = appendField(b, "X-Riak-Deleted", "true")
		}
		for _, p := range ShownMetadata(s) {
			switch p.Name {
			case keyops.MetaLink:
			case keyops.MetaCoding:
				b = appendField(b, "Content-Encoding", p.Value)
			default:
				b = appendField(b, p.Name, p.Value)
			}
		}
		pieces = append(pieces, append(b, "\r\n"...), s.Value)
	}
	return append(pieces, []byte("\r\n--"+boundary+"--\r\n"))
}

// appendField appends one header line of a multipart part. It replaces line breaks in the value by
// spaces, because they would start a new header.
func appendField(b []byte, name, value string) []byte {
	b = append(append(b, name...), ": "...)
	for i := range len(value) {
		if c := value[i]; c == '\r' || c == '\n' {
			b = append(b, ' ')
		} else {
			b = append(b, c)
		}
	}
	return append(b, "\r\n"...)
}
