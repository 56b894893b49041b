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

// A traced request between nodes has the same bytes as any other. An announcement goes just before it on the same
// connection, and says which span the request with a certain fingerprint belongs to. Nobody waits for its answer. So a node
// that knows no traces serves the request as ever, and no request is repeated or changes its place.
//
//	trace id, 16 bytes | span id, 8 | fingerprint, 4 | what later versions add
//
// Two equal requests that one node sends at the same instant may get each other's span.
const (
	spanAt        = 16
	fingerprintAt = 24
	announceBytes = 28

	maxUnanswered = 128  // announcements to one member; further requests go without, as they need the room themselves
	maxHeard      = 1024 // announcements that wait for their request; the oldest gives way
	heardFor      = 5 * time.Second
)

// fingerprint tells requests apart by their beginning, which has the key.
func fingerprint(request []byte) uint32 {
	return crc32.ChecksumIEEE(request[:min(len(request), 4096)]) + uint32(len(request))
}

// told counts announcements without an answer, by member.
type told struct {
	mu         sync.Mutex
	unanswered map[string]int
}

// add changes a count, unless that would pass the bound.
func (t *told) add(member string, n int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch n += t.unanswered[member]; {
	case n > maxUnanswered:
		return false
	case n == 0:
		delete(t.unanswered, member)
	default:
		t.unanswered[member] = n
	}
	return true
}

// Announce returns the announcement of a request to a member, and what is called when its call has ended. It returns nil
// if the member has too many to answer.
func (s *Span) Announce(member string, request []byte) (announcement []byte, ended func()) {
	if !s.tracer.told.add(member, 1) {
		return nil, nil
	}
	announcement = binary.BigEndian.AppendUint32(slices.Concat(s.trace[:], s.id[:]), fingerprint(request))
	return announcement, func() { s.tracer.told.add(member, -1) }
}

// heard has the announcements whose requests have not come, oldest first. Mostly there is one or none.
type heard struct {
	mu      sync.Mutex
	waiting []announced
}

type announced struct {
	member      string
	at          time.Time
	trace       trace.TraceID
	span        trace.SpanID
	fingerprint uint32
}

// Hear takes a member's announcement. A nil Tracer ignores it.
func (t *Tracer) Hear(member string, b []byte) error {
	if t == nil {
		return nil
	}
	if len(b) < announceBytes {
		return fmt.Errorf("tracing: the span announcement has %d bytes, but needs at least %d", len(b), announceBytes)
	}
	h := &t.heard
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.waiting) == maxHeard {
		h.waiting = h.waiting[1:]
	}
	h.waiting = append(h.waiting, announced{
		member: member, at: time.Now(),
		trace: trace.TraceID(b), span: trace.SpanID(b[spanAt:]), fingerprint: binary.BigEndian.Uint32(b[fingerprintAt:]),
	})
	return nil
}

// Serve begins the span of a member's request. It returns nil if that was not announced, or t is nil.
func (t *Tracer) Serve(member string, request []byte) *Span {
	if t == nil {
		return nil
	}
	h := &t.heard
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.waiting) > 0 && time.Since(h.waiting[0].at) > heardFor {
		h.waiting = h.waiting[1:]
	}
	if len(h.waiting) == 0 {
		return nil
	}
	sum := fingerprint(request)
	for i, a := range h.waiting {
		if a.fingerprint == sum && a.member == member {
			h.waiting = slices.Delete(h.waiting, i, i+1)
			return t.begin(trace.SpanKindServer, a.trace, a.span)
		}
	}
	return nil
}
