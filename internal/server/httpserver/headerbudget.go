package httpserver

import (
	"bytes"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// What net/http and the handler make of each byte of a header, and of each line.
	headByteCost = 3
	headLineCost = 128
	// freeHeadCost of each header is not counted, as the number of connections bounds it.
	freeHeadCost = 32 << 10
)

// noRoomForHead is the answer, 503, to a large header that finds no memory. The connection is closed then.
const noRoomForHead = "this node's memory budget for request headers is used up by other requests; try again later\n"

// heads is the memory that large headers share, from their first byte to their answer. Only net/http reads such headers.
type heads struct {
	used atomic.Int64
	most int64
}

// head counts the present header of a connection.
type head struct {
	all     *heads
	client  net.Conn    // with its TLS
	reading atomic.Bool // the handler has not begun; so long only the connection's goroutine reads
	cost    int64
}

// follow notes that a connection of net/http has a new state.
func (all *heads) follow(nc net.Conn, state http.ConnState) {
	c := own(nc)
	if c == nil || all.most == 0 || state == http.StateActive {
		return
	}
	c.head.all, c.head.client = all, nc
	c.head.set(0)
	c.head.reading.Store(true)
}

// endHead keeps bodies from counting as headers. StateActive would not do: a request that was read ahead does not get there.
func endHead(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(ownConn{}).(*conn); ok {
			c.head.reading.Store(false)
		}
		next.ServeHTTP(w, r)
	})
}

// set changes the cost of the header, and reports whether there is room for it.
func (h *head) set(cost int64) bool {
	more := max(cost, freeHeadCost) - max(h.cost, freeHeadCost)
	h.cost = cost
	return more == 0 || h.all.used.Add(more) <= h.all.most
}

// admit counts bytes that have come. If there is no room for them, it answers the client and reports false.
func (h *head) admit(p []byte) bool {
	if !h.reading.Load() {
		return true
	}
	p, _, _ = bytes.Cut(p, []byte("\n\r\n")) // the last read has the first lines of the body
	if h.set(h.cost + int64(headByteCost*len(p)+headLineCost*bytes.Count(p, []byte{'\n'}))) {
		return true
	}
	h.set(0)
	// Errors mean that the client is gone. One that still sends may see only that the connection ends.
	_ = h.client.SetWriteDeadline(time.Now().Add(time.Second))
	_, _ = h.client.Write(unavailable(noRoomForHead))
	_ = h.client.Close()
	return false
}

// unavailable returns a whole 503 that ends its connection.
func unavailable(text string) []byte {
	return []byte("HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: " + strconv.Itoa(len(text)) +
		"\r\nContent-Type: text/plain\r\nRetry-After: 1\r\n\r\n" + text)
}
