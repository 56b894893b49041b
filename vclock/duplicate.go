package vclock

import (
	"bytes"
	"slices"
)

// SameWrite reports whether two siblings come from one client write that was applied twice. It also
// compares their content, because a client may have used one request id for two different writes.
func (s *Sibling) SameWrite(t *Sibling) bool {
	return s.RequestID == t.RequestID && s.RequestID != RequestID{} && s.Deleted == t.Deleted &&
		s.ContentType == t.ContentType && slices.Equal(s.Meta, t.Meta) && bytes.Equal(s.Value, t.Value)
}

// Contradicts reports whether w reuses a request id that the object knows only with different
// content. If the earlier write has been replaced, it compares the checksum in the request's
// marker.
func (o Object) Contradicts(w *Write) bool {
	written := w.toSibling()
	switch {
	case o.HasRequest(w.RequestID):
		// Several siblings may have the id. If any of them has the same content, w is a retry of
		// that write.
		return !slices.ContainsFunc(o.Siblings, func(s Sibling) bool { return s.SameWrite(&written) })
	case o.Replaced(w.RequestID):
		// Only a 20-bit checksum of the value is left, so one in a million different writes is
		// mistaken for a retry.
		return o.Clock.Get(w.RequestID.markerActor())&markSumMask != written.contentChecksum()
	}
	return false
}
