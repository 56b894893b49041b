package transport

import (
	"bufio"
	"io"
	"sync"
)

// batch is a group of frames that the writer sends together.
type batch struct {
	buf      []byte          // the frames that are already encoded
	deferred []deferredFrame // the other frames, in order
	frames   int             // the number of frames of both kinds; 0 if there is nothing to write
	size     int64           // the encoded size of all frames
	last     bool            // finish was called, and nothing will follow
}

// deferredFrame is a frame that refers to its sender's memory. The writer computes its checksum and
// copies it, so a large value costs the sender no time and takes no memory in the queue.
type deferredFrame struct {
	at      int // the position in batch.buf at which the frame is inserted
	head    header
	payload [][]byte
}

// addEncoded encodes a frame at the end of the batch.
func (b *batch) addEncoded(h header, payload []byte) {
	b.buf = appendFrame(b.buf, h, payload)
	b.frames++
	b.size += int64(headerBytes + len(payload))
}

// addDeferred adds a frame at the end of the batch without copying its payload.
func (b *batch) addDeferred(h header, payload [][]byte) {
	b.deferred = append(b.deferred, deferredFrame{at: len(b.buf), head: h, payload: payload})
	b.frames++
	b.size += headerBytes + totalLen(payload)
}

// writeBuffers holds the buffers in which deferred frames are combined into large writes. All
// connections share them, so that an idle connection has none.
var writeBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, maxWriteBytes) }}

// writeTo writes all frames in order.
func (b *batch) writeTo(w io.Writer) error {
	if len(b.deferred) == 0 {
		_, err := w.Write(b.buf)
		return err
	}
	out := writeBuffers.Get().(*bufio.Writer)
	defer writeBuffers.Put(out)
	out.Reset(w)
	defer out.Reset(nil)
	// Only Flush is checked, because a bufio.Writer keeps its first error.
	written := 0
	for _, f := range b.deferred {
		_, _ = out.Write(b.buf[written:f.at])
		written = f.at
		_, _ = out.Write(appendHeader(out.AvailableBuffer(), f.head, f.payload...))
		for _, piece := range f.payload {
			_, _ = out.Write(piece)
		}
	}
	_, _ = out.Write(b.buf[written:])
	return out.Flush()
}
