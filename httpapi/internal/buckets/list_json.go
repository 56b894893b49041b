package buckets

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf8"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/server/web"
)

const (
	// listBufferBytes is how much of a non-streamed list is buffered. While nothing has been sent,
	// a failed list can still get a 503 instead of a truncated response.
	listBufferBytes = 256 << 10
)

// errPageFull stops the lister once the page is full.
var errPageFull = errors.New("the list has reached its limit")

// page applies the limit of a list request, and remembers where the next page starts.
type page struct {
	req  *listRequest
	seen int    // the number of names on the page, if there is a limit
	last string // the last name on the page, if there is a limit
	more bool   // there are names beyond the limit
}

// take adds as many of the next n names to the page as its limit allows, and returns their number.
func (p *page) take(n int, name func(i int) string) int {
	if p.req.limit == 0 {
		return n
	}
	if remaining := p.req.limit - p.seen; n > remaining {
		n, p.more = remaining, true
	}
	if p.seen += n; n > 0 {
		p.last = strings.Clone(name(n - 1)) // The clone lets the rest of the batch be freed.
	}
	return n
}

// takeNames is like take, and returns the names.
func (p *page) takeNames(names []string) []string {
	return names[:p.take(len(names), func(i int) string { return names[i] })]
}

// errIfFull returns errPageFull once a name beyond the limit has been seen.
func (p *page) errIfFull() error {
	if p.more {
		return errPageFull
	}
	return nil
}

// appendEnd appends the JSON fields "gaps" and "continuation" with leading commas, if the page has them.
func (p *page) appendEnd(b []byte) []byte {
	b = AppendGaps(b, p.req.query.Gaps)
	if p.more {
		b = append(append(append(b, `,"continuation":"`...), encodeContinuation(p.req.query, p.last)...), '"')
	}
	return b
}

// appendProps appends the JSON field "props" with the properties of the listed bucket.
func (g *Group) appendProps(b []byte, l *listRequest) []byte {
	shown, err := json.Marshal(g.cfg.Properties.Set().JSON(l.query.Type, l.query.Bucket))
	if err != nil {
		panic("httpapi: encode properties: " + err.Error())
	}
	return append(append(b, `"props":`...), shown...)
}

// sendWholeList sends the list as one JSON object. If the list fails after part of it was sent, the
// response ends with invalid JSON and the connection is closed, so that no client mistakes it for a
// complete list.
func (g *Group) sendWholeList(ctx context.Context, c *web.Context, l listRequest) *web.Error {
	p := page{req: &l}
	b := []byte{'{'}
	if l.props {
		b = append(g.appendProps(b, &l), ',')
	}
	b = append(append(append(b, '"'), l.member()...), `":[`...)
	separator, sentBytes := "", 0
	var sendErr error
	sendIfFull := func(b []byte) []byte {
		if len(b) < l.bufferBytes() {
			return b
		}
		if sentBytes += len(b); sendErr == nil {
			sendErr = c.SendChunk(b)
		}
		return b[:0]
	}
	addObject := func(key string, result *render.Result) error {
		b, separator = sendIfFull(l.appendObject(append(b, separator...), result, sendIfFull)), ","
		if sentBytes+len(b) >= MaxObjectPageBytes {
			p.last, p.more = key, true
			return errPageFull
		}
		return sendErr
	}
	addNames := func(names []string) error {
		names = p.takeNames(names)
		if err := CheckNames(l.escaped, names...); err != nil {
			return err
		}
		for _, name := range names {
			if b, separator = sendIfFull(AppendName(append(b, separator...), name, l.escaped)), ","; sendErr != nil {
				return sendErr
			}
		}
		return p.errIfFull()
	}
	err := c.RevocationOr(g.visitList(ctx, c, &p, addNames, addObject))
	sent := sentBytes > 0
	failed := err != nil && !errors.Is(err, errPageFull)
	switch {
	case sendErr != nil:
		return nil
	case failed && !sent:
		return earlyListError(c, err)
	case failed:
		e := ListError(err)
		_ = c.SendChunk(append(AppendError(c, append(b, '\n'), e), '\n')) // The client may have disconnected too.
		c.Abort(e.Status)
	}
	b = append(p.appendEnd(append(b, ']')), "}\n"...)
	c.ExtendWriteDeadline()
	if sent {
		_, _ = c.Write(b) // An error means that the client has disconnected.
	} else {
		c.Send(http.StatusOK, b)
	}
	return nil
}

// AppendError appends the JSON object {"error": ...} that ends an incomplete list.
func AppendError(c *web.Context, b []byte, e *web.Error) []byte {
	return append(c.AppendError(append(b, '{'), e), '}')
}

// CheckNames returns an error if a response would show a name that is not UTF-8, because different names would then look the same.
func CheckNames(escaped bool, names ...string) error {
	for _, name := range names {
		if !escaped && !utf8.ValidString(name) {
			return web.BadRequest(web.BadParameter, fmt.Sprintf("the response would contain %+.60q, which is not UTF-8 and so has no JSON form; "+
				"add encoding=url to the query to get percent-encoded names", name))
		}
	}
	return nil
}

// AppendName appends a name as a JSON string with minimal escaping. Invalid UTF-8 becomes U+FFFD,
// because JSON cannot represent it. If escaped is true, the name is percent-encoded first, which
// preserves all bytes.
func AppendName(b []byte, name string, escaped bool) []byte {
	if escaped {
		name = web.EncodeSegment(name)
	}
	b, _ = jsontext.AppendQuote(b, name) // The error only reports that invalid UTF-8 was replaced.
	return b
}
