package transport

import (
	"bytes"
	"sync"
)

// maxOpenMessages limits the incomplete messages of one connection, including discarded ones. This
// version sends at most maxParallelLarge at once, but a later version may send more.
const maxOpenMessages = 1024

// assembler reassembles messages that span several frames. It allocates memory only for data that
// has arrived. Only the connection's reader uses it.
//
// The parts of several messages may be interleaved with each other and with small messages:
//
//	message 7, first part | message 9, whole | message 8, first part | message 7, last part
type assembler struct {
	max      int64 // limit for buffered, and for the size of one message
	buffered int64 // total bytes of all incomplete messages
	open     map[uint64]*partialMessage
}

// partialMessage is a message whose last part has not arrived yet.
type partialMessage struct {
	head      header   // the header of the first part
	parts     [][]byte // nil after discardParts
	size      int64
	discarded bool // further parts are read but not kept
}

// maxReusedParts is the number of parts of the largest message whose buffers are reused. The garbage
// collector counts pooled buffers as live, so pooling those of a 16 MiB object would raise the peak
// memory.
const maxReusedParts = 8

// partBuffers holds buffers for parts. A part is needed only until its message is complete.
var partBuffers = sync.Pool{New: func() any { return new([defaultFrameBytes]byte) }}

// newPayload returns the buffer into which a frame's payload is read. A reused buffer is chosen only
// for a part that fills at least half of it, so that assembler.buffered stays close to the memory
// in use.
func newPayload(h header, size int) []byte {
	if h.hasFlag(flagMore|flagPart) && size >= defaultFrameBytes/2 && size <= defaultFrameBytes {
		return partBuffers.Get().(*[defaultFrameBytes]byte)[:size]
	}
	return make([]byte, size)
}

// addFrame processes one frame, and takes ownership of its payload. If the frame completes a message
// that was not discarded, addFrame returns the message's header and payload, and whole is true. Any
// error wraps errMalformed.
func (a *assembler) addFrame(h header, payload []byte) (head header, message []byte, whole bool, err error) {
	if !h.hasFlag(flagMore | flagPart) {
		if a.open[h.id] != nil {
			return h, nil, false, malformedError("message %d reuses the id of an unfinished message", h.id)
		}
		return h, payload, true, nil
	}
	m, err := a.findOrStart(h)
	if err != nil {
		return h, nil, false, err
	}
	if h.hasFlag(flagAbort) {
		// The sender's call has finished, so the rest of the message will not arrive.
		a.removeMessage(h.id, m)
		return h, nil, false, nil
	}
	if err := a.addPart(h.id, m, payload); err != nil || h.hasFlag(flagMore) {
		return h, nil, false, err
	}
	head = m.head
	head.flags &^= flagMore
	wanted := !m.discarded
	if wanted {
		// Allocate only after all data has arrived, so that a peer cannot exhaust the memory by
		// merely announcing a size.
		message = bytes.Join(m.parts, nil)
	}
	a.removeMessage(h.id, m)
	return head, message, wanted, nil
}

// findOrStart returns the incomplete message to which a part belongs, and creates the message for a
// first part.
func (a *assembler) findOrStart(h header) (*partialMessage, error) {
	m := a.open[h.id]
	switch {
	case h.hasFlag(flagPart) && m == nil:
		return nil, malformedError("received a continuation of unknown message %d", h.id)
	case h.hasFlag(flagPart) && m.head.kind != h.kind:
		return nil, malformedError("message %d changes its kind from %d to %d", h.id, m.head.kind, h.kind)
	case h.hasFlag(flagPart):
		return m, nil
	case m != nil:
		return nil, malformedError("message %d begins twice", h.id)
	case len(a.open) >= maxOpenMessages:
		return nil, malformedError("more than %d unfinished messages", maxOpenMessages)
	}
	if a.open == nil {
		a.open = make(map[uint64]*partialMessage)
	}
	m = &partialMessage{head: h}
	a.open[h.id] = m
	return m, nil
}

// addPart buffers the payload of a part, unless the message is discarded, and enforces the size
// limits.
func (a *assembler) addPart(id uint64, m *partialMessage, payload []byte) error {
	m.size += int64(len(payload))
	// A discarded message uses no memory, but exceeding the size limit is still a protocol
	// violation.
	if m.size > a.max {
		return malformedError("message %d exceeds %d bytes", id, a.max)
	}
	if !m.discarded {
		m.parts = append(m.parts, payload)
		a.buffered += int64(len(payload))
	}
	if a.buffered > a.max {
		return malformedError("unfinished messages exceed %d bytes", a.max)
	}
	return nil
}

// removeMessage forgets a complete or aborted message.
func (a *assembler) removeMessage(id uint64, m *partialMessage) {
	a.discardParts(m)
	delete(a.open, id)
}

// discardParts frees the buffered parts of m, and makes the assembler ignore its remaining parts.
func (a *assembler) discardParts(m *partialMessage) {
	for _, p := range m.parts {
		a.buffered -= int64(len(p))
		if cap(p) == defaultFrameBytes && len(m.parts) <= maxReusedParts {
			partBuffers.Put((*[defaultFrameBytes]byte)(p[:defaultFrameBytes]))
		}
	}
	m.parts, m.discarded = nil, true
}

// discardMessage discards the message with the given id, if it is incomplete.
func (a *assembler) discardMessage(id uint64) {
	if m := a.open[id]; m != nil {
		a.discardParts(m)
	}
}
