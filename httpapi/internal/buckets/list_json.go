package buckets

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/server/web"
)

const (
	// wholeBytes of a list in one object are held back: as long as nothing was sent, a list
	// that turns out to be incomplete is 503 and no broken answer.
	wholeBytes = 256 << 10
)

// errEnough ends a listing that has found as many names as were asked for.
var errEnough = errors.New("the list has reached its limit")

// page counts names up to the limit of a request.
type page struct {
	l    *listRequest
	seen int    // names taken
	last string // of them, if there is a limit
	more bool   // there are names beyond the limit
}

// clip returns those of names that belong to the page.
func (p *page) clip(names []string) []string {
	if p.l.limit == 0 {
		return names
	}
	if room := p.l.limit - p.seen; len(names) > room {
		names, p.more = names[:room], true
	}
	if p.seen += len(names); len(names) > 0 {
		p.last = strings.Clone(names[len(names)-1]) // so that it does not keep the rest of its batch
	}
	return names
}

// enough ends the listing when the page is full and known not to be the last one.
func (p *page) enough() error {
	if p.more {
		return errEnough
	}
	return nil
}

// appendTail appends the continuation, if there is one, as a further member of an object.
func (p *page) appendTail(b []byte) []byte {
	if p.more {
		b = append(append(append(b, `,"continuation":"`...), encodeContinuation(p.l.query, p.last)...), '"')
	}
	return b
}

// appendProps appends the properties that come with the keys.
func (g *Group) appendProps(b []byte, l *listRequest) []byte {
	shown, err := json.Marshal(g.cfg.Properties.Set().JSON(l.query.Type, l.query.Bucket))
	if err != nil {
		panic("httpapi: encode properties: " + err.Error())
	}
	return append(append(b, `"props":`...), shown...)
}

// listWhole answers with one object. When the listing fails after a part of it was sent, the
// answer ends in a way that no client takes for a list: it is no JSON, and it is cut off.
func (g *Group) listWhole(ctx context.Context, c *web.Context, l listRequest) *web.Error {
	p := page{l: &l}
	b := []byte{'{'}
	if l.props {
		b = append(g.appendProps(b, &l), ',')
	}
	b = append(append(append(b, '"'), l.noun...), `":[`...)
	first, sent := true, false
	var gone error
	err := g.visibleNames(c, ctx, l.query, func(names []string) error {
		for _, name := range p.clip(names) {
			if !first {
				b = append(b, ',')
			}
			first = false
			b = appendName(b, name, l.escaped)
			if len(b) >= wholeBytes {
				sent = true
				if gone = c.SendChunk(b); gone != nil {
					return gone
				}
				b = b[:0]
			}
		}
		return p.enough()
	})
	failed := err != nil && !errors.Is(err, errEnough)
	switch {
	case gone != nil:
		return nil
	case failed && !sent:
		return failedList(c, err)
	case failed:
		e := listFailure(err)
		_ = c.SendChunk(append(appendError(append(b, '\n'), e), '\n')) // the client may be gone, too
		c.Abort(e.Status)
	}
	b = append(p.appendTail(append(b, ']')), "}\n"...)
	c.ExtendWriteDeadline()
	if sent {
		_, _ = c.Write(b) // an error means that the client is gone
	} else {
		c.Send(http.StatusOK, b)
	}
	return nil
}

// appendError appends the object that ends a list that is not complete.
func appendError(b []byte, e *web.Error) []byte {
	b = append(b, `{"error":`...)
	return append(appendName(b, strings.TrimSuffix(e.Text, "\n"), false), '}')
}

// appendName appends a name as a JSON string, with nothing escaped that need not be. A byte
// that is not part of UTF-8 becomes U+FFFD, as JSON has no form for it; percent-encoded
// names keep it.
func appendName(b []byte, name string, escaped bool) []byte {
	if escaped {
		name = web.EncodeSegment(name)
	}
	b = append(b, '"')
	done := 0 // bytes of name that are in b
	for i := 0; i < len(name); {
		c := name[i]
		if c >= ' ' && c < utf8.RuneSelf && c != '"' && c != '\\' {
			i++
			continue
		}
		size, instead := 1, ""
		if c >= utf8.RuneSelf {
			var r rune
			if r, size = utf8.DecodeRuneInString(name[i:]); r == utf8.RuneError && size == 1 {
				instead = "\uFFFD"
			}
		}
		if c < utf8.RuneSelf {
			b = appendEscape(append(b, name[done:i]...), c)
			done = i + 1
		} else if instead != "" {
			b = append(append(b, name[done:i]...), instead...)
			done = i + 1
		}
		i += size
	}
	return append(append(b, name[done:]...), '"')
}

// appendEscape appends a quote, a backslash or a control character.
func appendEscape(b []byte, c byte) []byte {
	const hex = "0123456789abcdef"
	switch c {
	case '"', '\\':
		return append(b, '\\', c)
	case '\n':
		return append(b, `\n`...)
	case '\r':
		return append(b, `\r`...)
	case '\t':
		return append(b, `\t`...)
	}
	return append(append(b, `\u00`...), hex[c>>4], hex[c&15])
}
