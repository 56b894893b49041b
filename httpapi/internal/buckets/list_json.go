package buckets

import (
	"cmp"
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

// takeNames adds as many of the names to the page as its limit allows, and returns them.
func (p *page) takeNames(names []string) []string {
	if p.req.limit == 0 {
		return names
	}
	if remaining := p.req.limit - p.seen; len(names) > remaining {
		names, p.more = names[:remaining], true
	}
	if p.seen += len(names); len(names) > 0 {
		p.last = strings.Clone(names[len(names)-1]) // The clone lets the rest of the batch be freed.
	}
	return names
}

// errIfFull returns errPageFull once a name beyond the limit has been seen.
func (p *page) errIfFull() error {
	if p.more {
		return errPageFull
	}
	return nil
}

// appendContinuation appends the JSON field "continuation", with a leading comma, if there is a
// next page.
func (p *page) appendContinuation(b []byte) []byte {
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
		if sentBytes == 0 {
			l.warning.SetHeader(c)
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
	err := g.visitNames(ctx, c, &l, func(names []string) error {
		if names = p.takeNames(names); l.values {
			return cmp.Or(l.readObjects(ctx, c, names, addObject), p.errIfFull())
		}
		if err := CheckNames(l.escaped, names...); err != nil {
			return err
		}
		for _, name := range names {
			if b, separator = sendIfFull(AppendName(append(b, separator...), name, l.escaped)), ","; sendErr != nil {
				return sendErr
			}
		}
		return p.errIfFull()
	})
	err = c.RevocationOr(err)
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
	b = l.warning.Deliver(c, append(b, ']'), sent)
	b = append(p.appendContinuation(b), "}\n"...)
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
