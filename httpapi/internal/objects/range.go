package objects

import (
	"bytes"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// selection is the response to a Range header: 200 or 206 with the bytes from start to before end, or 416.
type selection struct{ status, start, end int }

// selectRange applies Range and If-Range (RFC 9110, sections 13.1.5 and 14) to a value with the given ETag and size.
//
// A server may ignore Range, and this one does so for several ranges, other units, invalid syntax and an empty value. A date
// in If-Range never matches, because two writes can share a second.
func selectRange(h http.Header, etag string, size int) selection {
	whole := selection{http.StatusOK, 0, size}
	if len(h["If-Range"]) > 0 && web.HeaderValue(h, "If-Range") != etag {
		return whole
	}

	unit, list, _ := strings.Cut(web.HeaderValue(h, "Range"), "=")
	from, to, hasDash := strings.Cut(strings.Trim(list, ", \t"), "-") // A list may have empty elements.
	if strings.ToLower(unit) != "bytes" || !hasDash || size == 0 {
		return whole
	}

	first, hasFirst := parsePosition(from)
	last, hasLast := parsePosition(to)
	part := selection{http.StatusPartialContent, first, size}
	switch {
	case hasFirst && to == "":
	case hasFirst && hasLast && first <= last:
		part.end = min(last, size-1) + 1
	case from == "" && hasLast:
		part.start = max(size-last, 0)
	default:
		return whole
	}

	if part.start >= size {
		return selection{status: http.StatusRequestedRangeNotSatisfiable}
	}
	return part
}

// parsePosition parses one or more digits. A number that overflows lies beyond the end of every value.
func parsePosition(text string) (n int, ok bool) {
	if text == "" || strings.Trim(text, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return math.MaxInt, true
	}
	return n, true
}

func servesRanges(c *web.Context, v *keyops.View) bool { return c.V1 && v.Typed.Type == crdt.None }

func asksForRange(c *web.Context, h http.Header, v *keyops.View) bool {
	return servesRanges(c, v) && !c.Head && len(h["Range"]) > 0
}

// sendValueOrRange responds to a read whose conditions hold, with the sibling s of v or with the requested part of it.
func (g *Group) sendValueOrRange(c *web.Context, h http.Header, v *keyops.View, s *vclock.Sibling, etag string, mode gzipMode) *web.Error {
	size := len(s.Value)
	// The header is only advice, which would slow down the reads of small values.
	if valuesize.IsLarge(int64(size)) && servesRanges(c, v) && mode == gzipNever {
		c.Header().Set("Accept-Ranges", "bytes")
	}
	if mode != gzipNever || !asksForRange(c, h, v) {
		return g.sendValue(c, http.StatusOK, v, s, etag, mode)
	}

	selected := selectRange(h, etag, size)
	switch selected.status {
	case http.StatusRequestedRangeNotSatisfiable:
		c.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", size))
		sendTextWithReceipt(c, v, selected.status, fmt.Sprintf("the Range header selects none of the value's %d bytes\n", size))
		return nil
	case http.StatusPartialContent:
		c.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", selected.start, selected.end-1, size))
	}

	part := *s
	part.Value = s.Value[selected.start:selected.end]

	// sendValue counts all of v against the budget, so a short range replaces its large object.
	if selected.isShort() && v.Object.ValueBytes() > web.UncountedBytes {
		part.Value = bytes.Clone(part.Value)
		v.Visible = []vclock.Sibling{part}
		v.Object.Siblings = []vclock.Sibling{{Value: part.Value}}
	}

	e := g.sendValue(c, selected.status, v, &part, etag, gzipNever)
	if e != nil {
		c.Header().Del("Content-Range")
	}
	return e
}
