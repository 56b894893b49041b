package changes

import (
	"strconv"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/server/web"
)

// format describes how a response frames the JSON objects of a feed. No object contains a line break.
type format struct {
	contentType string
	start       string // begins the response
	// These texts precede the object of an event, of a cursor, and of a final error.
	beforeChange, beforeCursor, beforeEnd string
	after                                 string // follows each object
	complete                              string // ends a response with follow=false that has caught up
}

var (
	jsonLines = &format{contentType: "application/x-ndjson", after: "\n"}
	// An EventSource reconnects when a response ends, so a page needs the event "end" even after a complete response.
	eventStream = &format{
		contentType: "text/event-stream", start: "retry: 1000\n\n",
		beforeChange: "event: change\ndata: ", beforeCursor: "event: cursor\ndata: ", beforeEnd: "event: end\ndata: ", after: "\n\n",
		complete: "event: end\ndata: {\"status\":200}\n\n",
	}
)

// negotiateFormat returns eventStream if the Accept header names that format and does not prefer the other one.
func negotiateFormat(accept string) *format {
	events, match := web.MediaQuality(accept, eventStream.contentType)
	if lines, _ := web.MediaQuality(accept, jsonLines.contentType); match == web.MatchExact && events > 0 && events >= lines {
		return eventStream
	}
	return jsonLines
}

// appendCursor appends the object with the cursor of an update. A cursor contains no character that needs escaping.
func (f *format) appendCursor(b []byte, u *feed.Update) []byte {
	b = append(append(append(append(b, f.beforeCursor...), `{"cursor":"`...), u.Cursor...), '"')
	if u.CaughtUp {
		b = append(b, `,"caught_up":true`...)
	}
	if u.Waiting != "" {
		b = buckets.AppendName(append(b, `,"waiting":`...), u.Waiting, false)
	}
	if b = append(b, '}'); f == eventStream {
		b = append(append(b, "\nid: "...), u.Cursor...)
	}
	return append(b, f.after...)
}

// appendError appends the object that ends a failed feed.
func (f *format) appendError(c *web.Context, b []byte, e *web.Error) []byte {
	b = c.AppendError(append(append(b, f.beforeEnd...), '{'), e)
	b = strconv.AppendInt(append(b, `,"status":`...), int64(e.Status), 10)
	return append(append(b, '}'), f.after...)
}
