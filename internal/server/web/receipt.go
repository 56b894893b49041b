package web

import (
	"net/http"
	"strconv"

	"cartwheel/quorum"
)

// spelledReceipt is a receipt with its text. It outlives its request, as the next one mostly has the same.
type spelledReceipt struct {
	of   quorum.Receipt
	text string
}

// SetReceipt puts a receipt into the header of an answer that has few others.
func (c *Context) SetReceipt(r quorum.Receipt) {
	h := Headers{h: c.Header(), notes: c.ReceiptNotes, last: &c.last}
	h.SetReceipt(r)
}

// Headers sets single-valued headers by their spelling as given. All values share one array,
// so that a reply costs one allocation for them instead of one each.
type Headers struct {
	h      http.Header
	values []string
	notes  string // for the receipt
	last   *spelledReceipt
}

func NewHeaders(c *Context) Headers {
	return Headers{h: c.Header(), values: make([]string, 0, 8), notes: c.ReceiptNotes, last: &c.last}
}

func (s *Headers) Set(name, value string) {
	s.values = append(s.values, value)
	n := len(s.values)
	s.h[name] = s.values[n-1 : n : n]
}

// SetReceipt says what was met; nothing if the request did not get as far as its owners.
func (s *Headers) SetReceipt(r quorum.Receipt) {
	if r.N <= 0 {
		return
	}
	if s.last.of != r {
		*s.last = spelledReceipt{r, FormatReceipt(r)}
	}
	s.Set("X-Cartwheel-Receipt", s.last.text+s.notes)
}

func FormatReceipt(r quorum.Receipt) string {
	b := make([]byte, 0, 96)
	b = strconv.AppendInt(append(b, "replicas="...), int64(r.Replicas), 10)
	b = strconv.AppendInt(append(b, " primaries="...), int64(r.Primaries), 10)
	b = strconv.AppendInt(append(b, " fallbacks="...), int64(r.Fallbacks), 10)
	b = strconv.AppendInt(append(b, " durable="...), int64(r.Durable), 10)
	b = strconv.AppendInt(append(b, " n="...), int64(r.N), 10)
	b = strconv.AppendUint(append(b, " ring="...), r.Ring, 10)
	if r.Lossy {
		b = append(b, " lossy=true"...)
	}
	return string(b)
}
