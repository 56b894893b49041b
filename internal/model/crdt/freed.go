package crdt

import (
	"slices"
	"strings"
	"time"

	"cartwheel/vclock"
)

// The tombstone that frees an expired state must not be a state itself. A state without entries
// would remove those entries from a renewed value on another replica. The tombstone therefore has
// no content type, which keeps it out of every join, and has the ledger in a metadata pair. The
// name of that pair is freedMetaPrefix followed by the content type of the state.
const freedMetaPrefix = "cartwheel:freed:"

// FreedMeta returns the metadata for the tombstone that frees a value (see [vclock.Object.Freed]).
// It returns nil unless the value is a state.
func FreedMeta(value *vclock.Sibling) []vclock.Pair {
	t := TypeOfContent(value.ContentType)
	if t == None {
		return nil
	}
	s, err := decodeState(value.Value, t, ledgerSections)
	if err != nil {
		return nil // A client can store any bytes under this content type.
	}

	kept := state{typ: t, clock: s.clock}
	for _, e := range s.ledger {
		if e.request != 0 {
			e.increments = nil
			kept.ledger = append(kept.ledger, e)
		}
	}
	return []vclock.Pair{{Name: freedMetaPrefix + value.ContentType, Value: string(kept.encode())}}
}

// isFreedState reports whether a sibling is a tombstone with the result of FreedMeta.
func isFreedState(s *vclock.Sibling) bool {
	return s.Deleted && len(s.Meta) == 1 && strings.HasPrefix(s.Meta[0].Name, freedMetaPrefix)
}

func hasFreedState(o vclock.Object) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return isFreedState(&s) })
}

// stateWithLedger returns the encoded state that holds a sibling's ledger, and its type or None.
func stateWithLedger(s *vclock.Sibling) (Type, []byte) {
	if isFreedState(s) {
		contentType := strings.TrimPrefix(s.Meta[0].Name, freedMetaPrefix)
		return TypeOfContent(contentType), []byte(s.Meta[0].Value)
	}
	return TypeOfContent(s.ContentType), encodedState(s)
}

// hasExpiredSibling reports whether a sibling of o has expired, whether or not it has been freed.
func hasExpiredSibling(o vclock.Object, now time.Time) bool {
	return slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return hasExpired(&s, now.UnixMilli()) || isFreedState(&s) })
}

// isRetryOfExpired reports whether the update is in a ledger that the join of o may have left out.
func (u *Update) isRetryOfExpired(o vclock.Object, now time.Time) bool {
	if u.RequestID == (vclock.RequestID{}) || !hasExpiredSibling(o, now) {
		return false
	}

	return slices.ContainsFunc(decodeLedgers(o), func(s *state) bool {
		_, isSame := s.findRequest(hashRequest(u.RequestID), u.checksum)
		return isSame
	})
}
