package transport

import (
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/concurrent"
)

const (
	// maxParallelLarge limits the large messages that are interleaved on one connection. A small
	// message waits for one part of each, which takes a few milliseconds at 1 Gbit/s.
	maxParallelLarge = 4
	// maxParallelBytes limits the total size of the interleaved messages, which the peer must
	// buffer. Two objects of 16 MiB are therefore sent one after the other.
	maxParallelBytes = 24 << 20
	// maxSpareBytes is the size of the largest write buffer that is kept for reuse.
	maxSpareBytes = 256 << 10
)

// queue holds the messages that wait to be written on one connection.
//
// A small message (see link.isSmall) is added to a batch immediately. The writer swaps
// that batch for an empty one, so all frames that have accumulated are sent in one write. A large
// message is added one part at a time, so that it does not delay small messages. For
// example, with two large messages A and B, the writes are:
//
//	small small | part of A | part of B || small | part of A | part of B || ...
type queue struct {
	// These signal channels have a buffer of one.
	wake       chan struct{} // there is something to write, or finish was called
	spaceFreed chan struct{} // a batch was written

	mu struct {
		sync.Mutex
		next      batch
		spare     []byte
		small     int64 // size of the frames that are not yet written, including the writer's batch
		large     []*largeMessage
		largeSize int64 // total payload size of the large messages that are not fully batched
		finished  bool
	}

	// Only the writer uses the remaining fields.
	maxFrame int64           // largest frame payload
	window   int64           // limit for the total size of the active messages
	active   []*largeMessage // the messages that are being sent in parts
}

// largeMessage is a message that is sent in parts.
type largeMessage struct {
	head       header
	size, sent int64        // lengths of the payload, and of the parts so far
	unsent     [][]byte     // the rest of the payload; addPart modifies the list, but not the bytes
	finished   *atomic.Bool // set when the call has finished, which aborts the message; may be nil
}

func newQueue() *queue {
	return &queue{wake: make(chan struct{}, 1), spaceFreed: make(chan struct{}, 1)}
}

// setLimits sets the largest frame payload and the largest total size of incomplete messages. It
// must be called before the writer starts.
func (q *queue) setLimits(frame, window int64) { q.maxFrame, q.window = frame, window }

// pushSmall queues a message that fits into one frame. It returns false and queues nothing if the
// queue would exceed limit bytes. A limit of 0 means no limit.
func (q *queue) pushSmall(h header, payload []byte, tail [][]byte, limit int64) bool {
	size := int64(headerBytes+len(payload)) + totalLen(tail)
	q.mu.Lock()
	if limit > 0 && q.mu.small+size > limit {
		q.mu.Unlock()
		return false
	}
	if len(tail) == 0 {
		// Encoding here instead of in the writer releases the payload early, and spreads the work
		// over the callers.
		q.mu.next.addEncoded(h, payload)
	} else {
		q.mu.next.addDeferred(h, allPieces(payload, tail))
	}
	q.mu.small += size
	q.mu.Unlock()
	concurrent.Wake(q.wake)
	return true
}

// pushLarge queues a message that is not small. The limit works as in pushSmall, except
// that a message is always accepted if no other large message is queued.
func (q *queue) pushLarge(m *largeMessage, limit int64) bool {
	q.mu.Lock()
	if limit > 0 && q.mu.largeSize > 0 && q.mu.largeSize+m.size > limit {
		q.mu.Unlock()
		return false
	}
	q.mu.large = append(q.mu.large, m)
	q.mu.largeSize += m.size
	q.mu.Unlock()
	concurrent.Wake(q.wake)
	return true
}

// exceedsLimits reports whether the queued small or large messages exceed the given number of
// bytes.
func (q *queue) exceedsLimits(small, large int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.small > small || q.mu.largeSize > large
}

// finish marks the end of the queue. nextBatch reports the end after it has returned all queued
// messages.
func (q *queue) finish() {
	q.mu.Lock()
	q.mu.finished = true
	q.mu.Unlock()
	concurrent.Wake(q.wake)
}

// nextBatch returns all queued small messages and one part of each active large message. The writer
// must return the batch with releaseBatch.
func (q *queue) nextBatch() batch {
	b := q.startBatch()
	if len(q.active) > 0 {
		q.addParts(&b)
	}
	return b
}

// startBatch activates waiting large messages, and takes the queued small messages. If there is nothing to write, it returns
// an empty batch that says whether the queue has finished.
func (q *queue) startBatch() batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.activateLocked()
	if q.mu.next.frames == 0 && len(q.active) == 0 {
		return batch{last: q.mu.finished}
	}
	// Swap the buffers, so that new messages go into the spare one during the write.
	b := q.mu.next
	q.mu.next = batch{buf: q.mu.spare}
	q.mu.spare = nil
	return b
}

// activateLocked moves large messages to the active list in order, within the limits on their
// number and total size. It drops messages whose calls have finished.
func (q *queue) activateLocked() {
	var sum int64
	for _, m := range q.active {
		sum += m.size
	}
	for len(q.mu.large) > 0 && len(q.active) < maxParallelLarge {
		m := q.mu.large[0]
		finished := m.finished != nil && m.finished.Load()
		// The peer buffers incomplete messages, up to its limit. A single message always fits.
		if !finished && sum+m.size > q.window && len(q.active) > 0 {
			return
		}
		q.mu.large[0] = nil
		q.mu.large = q.mu.large[1:]
		if finished {
			q.mu.largeSize -= m.size
			continue
		}
		sum += m.size
		q.active = append(q.active, m)
	}
}

// addParts adds one part of each active message and removes the messages that are complete.
func (q *queue) addParts(b *batch) {
	small := b.size
	var done int64
	kept := q.active[:0]
	for _, m := range q.active {
		if last := m.addPart(b, int(q.maxFrame)); last {
			done += m.size
		} else {
			kept = append(kept, m)
		}
	}
	// The backing array is reused, and would otherwise keep the payloads in memory.
	clear(q.active[len(kept):])
	q.active = kept
	q.mu.Lock()
	q.mu.small += b.size - small
	q.mu.largeSize -= done
	q.mu.Unlock()
}

// addPart adds a frame with the next part of m, of at most frame bytes, and reports whether it was
// the last. If the call has finished since the first part, it adds an abort frame instead.
func (m *largeMessage) addPart(b *batch, frame int) (last bool) {
	h := m.head
	if m.sent > 0 {
		// Only the first part carries the ring version and the timeout.
		h.ring, h.timeoutMillis = 0, 0
		h.flags |= flagPart
		if m.finished != nil && m.finished.Load() {
			h.flags |= flagAbort
			b.addEncoded(h, nil)
			return true
		}
	}
	var part [][]byte
	for room := frame; room > 0 && m.sent < m.size; {
		n := min(room, len(m.unsent[0]))
		part = append(part, m.unsent[0][:n])
		m.unsent[0] = m.unsent[0][n:]
		if len(m.unsent[0]) == 0 {
			m.unsent = m.unsent[1:]
		}
		room -= n
		m.sent += int64(n)
	}
	if m.sent < m.size {
		h.flags |= flagMore
	}
	b.addDeferred(h, part)
	return m.sent == m.size
}

// releaseBatch accounts for a written batch, keeps its buffer for reuse, and signals that the queue
// has space.
func (q *queue) releaseBatch(b batch) {
	q.mu.Lock()
	q.mu.small -= b.size
	if cap(b.buf) <= maxSpareBytes {
		q.mu.spare = b.buf[:0]
	}
	q.mu.Unlock()
	concurrent.Wake(q.spaceFreed)
}
