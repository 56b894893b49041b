package vclock

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
)

// The errors of [DecodeContext]. An unusable context is rejected and never treated as empty,
// because an empty context would silently create siblings, and another key's context could silently
// replace values.
var (
	ErrContextDamaged = errors.New("vclock: the context is corrupt or has an unknown format; send the context exactly as a read returned it")
	ErrContextForeign = errors.New("vclock: the context belongs to another key or another cluster; " +
		"read this key and use the context from that response")
)

// formatContext is the first byte of a decoded context.
const formatContext = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EncodeContext encodes a clock as the opaque context that a client sends back with its next write.
// bind is a hash that identifies the cluster and the key.
//
// The context consists of a format version, bind, the clock and a checksum. It uses standard base64
// with padding, because some clients decode and re-encode it and support no other form.
func EncodeContext(c Clock, bind uint64) string { return encodeContext(formatContext, c, bind) }

func encodeContext(format byte, c Clock, bind uint64) string {
	b := append(make([]byte, 0, 32+24*len(c)), format)
	b = binary.BigEndian.AppendUint64(b, bind)
	b = appendClock(b, c)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	var text [256]byte // Most contexts fit, so that only the string is allocated.
	return string(base64.StdEncoding.AppendEncode(text[:0], b))
}

var (
	toURLAlphabet      = strings.NewReplacer("+", "-", "/", "_", "=", "")
	toStandardAlphabet = strings.NewReplacer("-", "+", "_", "/")
)

// PlainContext converts a context to the URL-safe base64 alphabet without padding, which is the
// only form that version 0.1.0 writes and accepts. Two contexts are equivalent if they are equal in
// this form.
func PlainContext(text string) string { return toURLAlphabet.Replace(text) }

// DecodeContext returns the clock of a context that was encoded with the same bind. It accepts both
// base64 alphabets, with or without padding. The error is [ErrContextDamaged] or
// [ErrContextForeign].
func DecodeContext(text string, bind uint64) (Clock, error) {
	return decodeContext(formatContext, text, bind)
}

func decodeContext(format byte, text string, bind uint64) (Clock, error) {
	// Strict rejects non-zero trailing bits. Line breaks need a separate check, because the base64
	// decoder skips them.
	b, err := base64.RawStdEncoding.Strict().DecodeString(strings.TrimRight(toStandardAlphabet.Replace(text), "="))
	if err != nil || strings.ContainsAny(text, "\r\n") || len(b) < 1+8+1+4 || b[0] != format {
		return nil, ErrContextDamaged
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, ErrContextDamaged
	}
	if binary.BigEndian.Uint64(body[1:]) != bind {
		return nil, ErrContextForeign
	}
	d := newDecoder(body[9:])
	c := d.readClock()
	if d.End() != nil {
		return nil, ErrContextDamaged
	}
	return c, nil
}
