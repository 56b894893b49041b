package vclock

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
)

// Errors of [DecodeContext]. A context that cannot be used is refused, never taken as an
// empty one: an empty or foreign context would silently cover or duplicate other values.
var (
	ErrContextDamaged = errors.New("vclock: the context is corrupt or has an unknown format; send the context exactly as a read returned it")
	ErrContextForeign = errors.New("vclock: the context belongs to another key or another cluster; " +
		"read this key and use the context from that response")
)

// formatContext is the first byte of a decoded context.
const formatContext = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeContext returns the opaque text that a client sends back with its next write: a
// version, bind, the clock and a checksum, in base64 of the standard alphabet, with padding. Some
// clients decode it and encode it again, and know no other form. bind is 64 bits that name the cluster
// and the key.
func EncodeContext(c Clock, bind uint64) string {
	b := append(make([]byte, 0, 32+24*len(c)), formatContext)
	b = binary.BigEndian.AppendUint64(b, bind)
	b = appendClock(b, c)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	var text [256]byte // most contexts fit, and then only the string is allocated
	return string(base64.StdEncoding.AppendEncode(text[:0], b))
}

var (
	urlSafe  = strings.NewReplacer("+", "-", "/", "_", "=", "")
	standard = strings.NewReplacer("-", "+", "_", "/")
)

// PlainContext returns a context in the URL-safe alphabet without padding. That is how the first
// version wrote contexts, and the only form that it takes. Two contexts say the same if they are equal
// in this form.
func PlainContext(text string) string { return urlSafe.Replace(text) }

// DecodeContext returns the clock of a context that was made with the same bind, in either alphabet,
// with padding or without. It returns [ErrContextDamaged] or [ErrContextForeign].
func DecodeContext(text string, bind uint64) (Clock, error) {
	// Strict refuses stray trailing bits; line ends, which the decoder would skip, are no
	// part of a context either.
	b, err := base64.RawStdEncoding.Strict().DecodeString(strings.TrimRight(standard.Replace(text), "="))
	if err != nil || strings.ContainsAny(text, "\r\n") || len(b) < 1+8+1+4 || b[0] != formatContext {
		return nil, ErrContextDamaged
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, ErrContextDamaged
	}
	if binary.BigEndian.Uint64(body[1:]) != bind {
		return nil, ErrContextForeign
	}
	d := decode(body[9:])
	c := d.clock()
	if d.End() != nil {
		return nil, ErrContextDamaged
	}
	return c, nil
}
