package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// A frame has the following layout. All numbers are big-endian.
//
//	 0  length   u32  number of bytes after this field
//	 4  crc      u32  CRC-32C of all following bytes
//	 8  id       u64  matches a response to its request; 0 in a heartbeat
//	16  kind     u8   Kind of a request, or Status of a response
//	17  flags    u8
//	18  ring     u64  the sender's ring version
//	26  timeout  u32  in milliseconds, only in requests
//	30  payload
//
// A message that is larger than a frame is split into parts with the same id, kind and direction.
// Only the first part carries the ring version and the timeout. Every part except the last has
// flagMore, and every part except the first has flagPart. A part with flagAbort means that the rest
// will not be sent.
//
// For example, this is a request of 600 KiB in frames of 256 KiB:
//
//	id 7  flagMore            ring, timeout  256 KiB
//	id 7  flagPart, flagMore                 256 KiB
//	id 7  flagPart                            88 KiB
const (
	headerBytes = 30
	lengthBytes = 4
	crcBytes    = 4

	// minPartBytes is the minimum size of every part except the last. It keeps the receiver's
	// bookkeeping small relative to the data.
	minPartBytes = 1 << 10
)

const (
	flagResponse  = 1 << iota // the frame belongs to a response
	flagMore                  // more parts of this message follow
	flagPart                  // the frame continues a message
	flagAbort                 // the frame aborts an incomplete message
	flagHeartbeat             // the frame only shows that the sender is alive

	knownFlags = flagResponse | flagMore | flagPart | flagAbort | flagHeartbeat
)

// header is the fixed part of a frame.
type header struct {
	id            uint64
	kind          uint8
	flags         uint8
	ring          uint64
	timeoutMillis uint32
}

// hasFlag reports whether any of the given flags is set.
func (h header) hasFlag(flag uint8) bool { return h.flags&flag != 0 }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errMalformed is wrapped by all errors about a protocol violation by the peer.
var errMalformed = errors.New("malformed data")

func malformedError(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{errMalformed}, args...)...)
}

// appendFrame appends the frame of h and payload to dst.
func appendFrame(dst []byte, h header, payload []byte) []byte {
	return append(appendHeader(dst, h, payload), payload...)
}

// appendHeader appends the header of a frame whose payload consists of the given pieces.
func appendHeader(dst []byte, h header, payload ...[]byte) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint32(dst, uint32(headerBytes-lengthBytes+totalLen(payload)))
	dst = append(dst, 0, 0, 0, 0)
	dst = binary.BigEndian.AppendUint64(dst, h.id)
	dst = append(dst, h.kind, h.flags)
	dst = binary.BigEndian.AppendUint64(dst, h.ring)
	dst = binary.BigEndian.AppendUint32(dst, h.timeoutMillis)
	sum := crc32.Checksum(dst[start+lengthBytes+crcBytes:], castagnoli)
	for _, piece := range payload {
		sum = crc32.Update(sum, castagnoli, piece)
	}
	binary.BigEndian.PutUint32(dst[start+lengthBytes:], sum)
	return dst
}

// readFrame reads one frame with a payload of at most maxPayload bytes. The caller owns the
// payload, which is nil if it is empty. An error either wraps errMalformed or comes from r.
func readFrame(r *bufio.Reader, maxPayload int) (header, []byte, error) {
	b, err := r.Peek(headerBytes)
	if err != nil {
		if err == io.EOF && len(b) > 0 {
			err = io.ErrUnexpectedEOF
		}
		return header{}, nil, err
	}
	length := int64(binary.BigEndian.Uint32(b)) - (headerBytes - lengthBytes)
	if length < 0 || length > int64(maxPayload) {
		return header{}, nil, malformedError("the frame payload has %d bytes, but the limit is %d", length, maxPayload)
	}
	sum := binary.BigEndian.Uint32(b[lengthBytes:])
	h := header{
		id:            binary.BigEndian.Uint64(b[8:]),
		kind:          b[16],
		flags:         b[17],
		ring:          binary.BigEndian.Uint64(b[18:]),
		timeoutMillis: binary.BigEndian.Uint32(b[26:]),
	}
	got := crc32.Checksum(b[lengthBytes+crcBytes:], castagnoli)
	if _, err := r.Discard(headerBytes); err != nil {
		return header{}, nil, err
	}
	var payload []byte
	if length > 0 {
		payload = newPayload(h, int(length))
		if _, err := io.ReadFull(r, payload); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return header{}, nil, err
		}
		got = crc32.Update(got, castagnoli, payload)
	}
	if got != sum {
		return header{}, nil, malformedError("frame checksum mismatch: expected %08x, computed %08x", sum, got)
	}
	return h, payload, h.validate(len(payload))
}

// validate checks a header against the size of its payload. It is strict, so that each frame has
// exactly one valid encoding.
func (h header) validate(size int) error {
	if h.flags&^uint8(knownFlags) != 0 {
		return malformedError("unknown flags %08b", h.flags)
	}
	if h.hasFlag(flagHeartbeat) {
		if h != (header{flags: flagHeartbeat}) || size != 0 {
			return malformedError("heartbeat with unexpected content")
		}
		return nil
	}
	switch {
	case h.id == 0:
		return malformedError("message without an id")
	case h.hasFlag(flagResponse) && h.timeoutMillis != 0:
		return malformedError("a response frame must not have a timeout")
	case h.hasFlag(flagPart) && (h.ring != 0 || h.timeoutMillis != 0):
		return malformedError("a continuation frame must not have a ring version or a timeout")
	case h.hasFlag(flagAbort) && (!h.hasFlag(flagPart) || h.hasFlag(flagMore) || size != 0):
		return malformedError("abort frame with unexpected content")
	case h.hasFlag(flagMore) && size < minPartBytes:
		return malformedError("message part of only %d bytes", size)
	case h.hasFlag(flagPart) && !h.hasFlag(flagAbort) && size == 0:
		return malformedError("empty last part")
	}
	return nil
}
