package web

import (
	"net/http"
	"strconv"

	"cartwheel/quorum"
)

// These response headers belong to the keys of consistent bucket types.
const (
	VersionHeader = "X-Cartwheel-Version" // the version that a request has found or created
	OutcomeHeader = "X-Cartwheel-Outcome" // whether a failed write may have been applied
)

// OwnerHeader is the response header in which a node that is not an owner of the key gives the address of an owner.
const OwnerHeader = "X-Cartwheel-Owner"

// cachedReceipt is a receipt with its formatted text. It is kept between requests, because
// consecutive requests usually have the same receipt.
type cachedReceipt struct {
	receipt quorum.Receipt
	text    string
}

// SetReceipt sets the receipt header. A handler that sets several headers should use
// Headers.SetReceipt, which saves an allocation.
func (c *Context) SetReceipt(r quorum.Receipt) {
	h := Headers{header: c.Header(), notes: c.ReceiptNotes, lastReceipt: &c.lastReceipt}
	h.SetReceipt(r)
}

// Headers sets single-valued response headers without changing the case of their names. All values
// share one array, so a response needs one allocation for them instead of one each.
type Headers struct {
	header      http.Header
	values      []string
	notes       string // appended to the receipt
	lastReceipt *cachedReceipt
}

// NewHeaders returns a Headers for the response of c. It copies c.ReceiptNotes, so add all notes
// first.
func NewHeaders(c *Context) Headers {
	return Headers{header: c.Header(), values: make([]string, 0, 8), notes: c.ReceiptNotes, lastReceipt: &c.lastReceipt}
}

// Set sets a header, replacing any value that it has under exactly this name.
func (s *Headers) Set(name, value string) {
	s.values = append(s.values, value)
	n := len(s.values)
	s.header[name] = s.values[n-1 : n : n]
}

// SetReceipt sets the receipt header. It does nothing if the request failed before it reached the
// replicas.
func (s *Headers) SetReceipt(r quorum.Receipt) {
	if r.N <= 0 {
		return
	}
	if s.lastReceipt.receipt != r {
		*s.lastReceipt = cachedReceipt{r, FormatReceipt(r)}
	}
	s.Set("X-Cartwheel-Receipt", s.lastReceipt.text+s.notes)
}

// FormatReceipt returns r in the format of the header X-Cartwheel-Receipt.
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
	if r.Local {
		b = append(b, " scope=local"...)
	}
	if r.Zones != "" {
		b = append(append(b, " zones="...), r.Zones...)
	}
	if r.Stale > 0 {
		b = strconv.AppendInt(append(b, " stale="...), int64(r.Stale), 10)
	}
	return string(b)
}
