package tracing

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// A traced request between nodes has the same bytes as an untraced one. The sender precedes it with
// an announcement on the same connection, which maps the request's fingerprint to a span, and does
// not wait for the announcement's response. A node without tracing therefore serves the request as
// usual, and no request is repeated or reordered. An announcement has this layout:
//
//	trace id, 16 bytes | span id, 8 | fingerprint, 4 | extensions of later versions
//
// Two identical requests that one node sends at the same time may get each other's span.
const (
	spanOffset        = 16
	fingerprintOffset = 24
	announceBytes     = 28

	// maxInFlight limits the announcements in flight to one member. Further requests are sent
	// untraced, so that announcements do not take up their space in the queue.
	maxInFlight = 128
	// maxPending limits the received announcements that wait for their request. The oldest is
	// dropped first.
	maxPending = 1024
	pendingTTL = 5 * time.Second
)

// fingerprint hashes the length and the first 4 KiB of a request, which include the key.
func fingerprint(request []byte) uint32 {
	return crc32.ChecksumIEEE(request[:min(len(request), 4096)]) + uint32(len(request))
}

// inFlightCounts counts the announcements that this node has sent and that have no response yet.
type inFlightCounts struct {
	mu       sync.Mutex
	byMember map[string]int
}

// add adds n to a member's count. It returns false, and changes nothing, if the count would exceed
// maxInFlight.
func (t *inFlightCounts) add(member string, n int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n += t.byMember[member]; {
	case n > maxInFlight:
		return false
	case n == 0:
		delete(t.byMember, member)
	default:
		t.byMember[member] = n
	}
	return true
}

// Announce returns the announcement that links a request to s. The caller sends it to the member
// just before the request, and calls done when the announcement's call has completed. Announce
// returns nil if too many announcements to the member are in flight.
func (s *Span) Announce(member string, request []byte) (announcement []byte, done func()) {
	if !s.tracer.inFlight.add(member, 1) {
		return nil, nil
	}
	traceID := s.recorded.SpanContext().TraceID()
	spanID := s.recorded.SpanContext().SpanID()
	announcement = binary.BigEndian.AppendUint32(slices.Concat(traceID[:], spanID[:]), fingerprint(request))
	return announcement, func() { s.tracer.inFlight.add(member, -1) }
}

// pendingAnnouncements holds the received announcements whose requests have not arrived yet, oldest
// first. There is usually at most one.
type pendingAnnouncements struct {
	mu      sync.Mutex
	waiting []receivedAnnouncement
}

type receivedAnnouncement struct {
	member      string
	at          time.Time
	trace       trace.TraceID
	span        trace.SpanID
	fingerprint uint32
}

// Hear stores b, a member's message from [Span.Announce], so that [Tracer.Serve] can link the
// member's request to its trace. It fails if b is too short, and evicts the oldest announcement if
// maxPending are waiting. A nil Tracer ignores the call.
func (t *Tracer) Hear(member string, b []byte) error {
	if t == nil {
		return nil
	}
	if len(b) < announceBytes {
		return fmt.Errorf("tracing: the span announcement has %d bytes, but needs at least %d", len(b), announceBytes)
	}
	h := &t.pending
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.waiting) == maxPending {
		h.waiting = h.waiting[1:]
	}
	h.waiting = append(h.waiting, receivedAnnouncement{
		member: member, at: time.Now(),
		trace: trace.TraceID(b), span: trace.SpanID(b[spanOffset:]), fingerprint: binary.BigEndian.Uint32(b[fingerprintOffset:]),
	})
	return nil
}

// Serve starts the server span for a request from a member, and consumes the request's
// announcement. It returns nil if the request was not announced, or if t is nil.
func (t *Tracer) Serve(member string, request []byte) *Span {
	if t == nil {
		return nil
	}
	h := &t.pending
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.waiting) > 0 && time.Since(h.waiting[0].at) > pendingTTL {
		h.waiting = h.waiting[1:]
	}
	if len(h.waiting) == 0 {
		return nil
	}
	sum := fingerprint(request)
	for i, a := range h.waiting {
		if a.fingerprint == sum && a.member == member {
			h.waiting = slices.Delete(h.waiting, i, i+1)
			caller := trace.SpanContextConfig{TraceID: a.trace, SpanID: a.span, TraceFlags: trace.FlagsSampled, Remote: true}
			return t.startSpan(trace.SpanKindServer, trace.NewSpanContext(caller))
		}
	}
	return nil
}
