package sim

import (
	"bytes"
	"fmt"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// keepsRequestIDs reports whether the key's expiring values get idempotency keys. Its record then
// outlasts a reaping history, and the reaper frees the values instead.
func keepsRequestIDs(key ring.Key) bool {
	return key == clientKey(3) || key == clientKey(10) || key == clientKey(17)
}

// makeFreeable gives a write an idempotency key, and a value that is large enough to be freed.
func makeFreeable(req *quorum.PutRequest) {
	req.RequestID = req.RequestID.Lasting()
	req.Value = append(req.Value, bytes.Repeat([]byte{' '}, 256)...)
}

// isFreed reports whether a sibling is the tombstone of a freed value. A client's delete has no expiry.
func isFreed(s *vclock.Sibling) bool { return s.Deleted && s.Expiry != 0 }

// checkFreedLocked records a violation unless the tombstone s has freed a value that can have expired.
func (h *History) checkFreedLocked(key ring.Key, s *vclock.Sibling) {
	w := h.writes[s.RequestID.Freed()] // Freed is its own inverse.
	if w == nil || w.ttl == 0 || w.ttl == longTTL && !h.longTTLExpired.Load() {
		h.violations = append(h.violations, fmt.Sprintf("key %s: the tombstone %v has freed no expired value", key.Key, s.Dot))
	}
}

// checkValuesFreed returns a message if all values of the object have expired but still take space.
func checkValuesFreed(key ring.Key, o vclock.Object) string {
	if o.ValueBytes() == 0 || o.Lives(time.Now(), false) {
		return ""
	}
	if freed, ok := o.Freed(crdt.FreedMeta); ok && !freed.KnowsRequestsOf(o) {
		return "" // The clock has no room for the request ids.
	}
	return fmt.Sprintf("key %s has expired, but its values were not freed", key.Key)
}
