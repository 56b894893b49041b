package vclock

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
)

// A session token holds the dots that one client has read or written for one key. A read is recent
// enough for that client if its clock descends the token.
//
// A token must not be used as a context in a bucket that keeps siblings. The token of a write also has
// the dots of concurrent siblings, which the writer has never seen (invariant I2).

// formatSession is the first byte of a decoded token. It differs from formatContext, so that
// DecodeContext rejects a token.
const formatSession = 2

// These are the limits of a session header.
const (
	MaxSessionTokens = 8    // tokens in one header
	MaxSessionDots   = 1024 // dots in the join of those tokens
)

// NewSession takes the place of a token for a key that the session has not used yet.
const NewSession = "new"

// The errors of [DecodeSession].
var (
	ErrSessionDamaged = errors.New(`the session token is corrupt; send "new", or a token exactly as a response returned it`)
	ErrSessionForeign = errors.New(`the session token belongs to another key or another cluster; keep one token for each key, and start with "new"`)
	ErrSessionTooLong = errors.New("a request may have at most 8 session tokens, with at most 1024 versions in total")
)

// EncodeSession encodes dots as a session token. bind is as in [EncodeContext]. The token uses
// URL-safe base64 without padding, so that it fits into a cookie or a URL.
func EncodeSession(dots Clock, bind uint64) string {
	b := append(make([]byte, 0, 32+24*len(dots)), formatSession)
	b = binary.BigEndian.AppendUint64(b, bind)
	b = appendClock(b, dots)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return base64.RawURLEncoding.EncodeToString(b)
}

// DecodeSession returns the join of a comma-separated list, in which each entry is [NewSession], a
// token or a context. The result has no request markers.
func DecodeSession(list string, bind uint64) (Clock, error) {
	if strings.Count(list, ",") >= MaxSessionTokens {
		return nil, ErrSessionTooLong
	}
	var joined Clock
	for text := range strings.SplitSeq(list, ",") {
		dots, err := decodeSessionEntry(strings.Trim(text, " \t"), bind)
		if err != nil {
			return nil, err
		}
		if joined = joined.Join(dots.Unmarked()); len(joined) > MaxSessionDots {
			return nil, ErrSessionTooLong
		}
	}
	return joined, nil
}

func decodeSessionEntry(text string, bind uint64) (Clock, error) {
	if text == NewSession {
		return nil, nil
	}
	switch c, _, err := DecodeAnyContext(text, bind); err {
	case nil:
		return c, nil
	case ErrContextForeign:
		return nil, ErrSessionForeign
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || strings.ContainsAny(text, "\r\n") || len(b) < 1+8+1+4 || b[0] != formatSession {
		return nil, ErrSessionDamaged
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return nil, ErrSessionDamaged
	}
	if binary.BigEndian.Uint64(body[1:]) != bind {
		return nil, ErrSessionForeign
	}
	d := newDecoder(body[9:])
	c := d.readClock()
	if d.End() != nil {
		return nil, ErrSessionDamaged
	}
	return c, nil
}

// maxWholeClock is the number of actors up to which a token may hold an object's whole clock. A response
// has the token next to the context, and both must fit into the 4 KiB of headers that nginx accepts by default.
const maxWholeClock = 64

// AdvanceSession returns the dots of a session that had the dots seen, and has now read or written o.
// The result has the dots of all siblings, including tombstones, and the dots of seen that o does not
// cover. Replaced dots can be omitted, because a replica that has seen a write has also seen
// everything that the write replaced.
//
// With lastWriteWins, the result has the whole clock of o instead of the siblings' dots, because such
// a bucket adds the token to the context of the session's next write.
func (o Object) AdvanceSession(seen Clock, lastWriteWins bool) Clock {
	next := slices.DeleteFunc(slices.Clone(seen), o.Clock.Covers)
	if clock := o.Clock.Unmarked(); len(o.Siblings) == 0 || lastWriteWins && len(clock) <= maxWholeClock {
		return next.Join(clock)
	}
	dots := make(Clock, 0, len(o.Siblings))
	for i := range o.Siblings {
		// Siblings are sorted by dot, so the last sibling of an actor has its highest counter.
		if d := o.Siblings[i].Dot; i+1 == len(o.Siblings) || o.Siblings[i+1].Dot.Actor != d.Actor {
			dots = append(dots, d)
		}
	}
	return next.Join(dots)
}
