package storage

// heldOps holds the operations whose key is waiting for the disk outside the batches: a staged key
// waits for its blob file (staging.go), and a parked key for the read of its record (parking.go).
// Both follow one rule of order:
//
//   - An operation on a waiting key is held, and is applied when that key is released.
//   - An operation on another key overtakes the waiting keys.
//   - An operation without a key, such as a snapshot, overtakes none. The exceptions are an
//     opAwait, which blocks nothing, and an ingestion, which overtakes parked keys.
//
// A key never waits for both reasons, because only an applied operation can stage its key, and only
// an operation that is not held can park its key. Only the committer's goroutine uses a heldOps. The
// zero value is ready for use.
type heldOps struct {
	byKey map[Key][]*op // has an entry for every waiting key
}

func (h *heldOps) isEmpty() bool { return len(h.byKey) == 0 }

// block makes the keys wait.
func (h *heldOps) block(keys ...Key) {
	for _, k := range keys {
		if h.byKey == nil {
			h.byKey = map[Key][]*op{}
		}
		h.byKey[k] = nil
	}
}

// hold keeps o for later if its key is waiting, and reports whether it did.
func (h *heldOps) hold(o *op) bool {
	earlier, isWaiting := h.byKey[o.key]
	if !isWaiting {
		return false
	}

	o.batchRead = batchRead{} // The record can change before o is applied.
	h.byKey[o.key] = append(earlier, o)
	return true
}

// release ends the wait of the keys. It returns their operations, followed by the backlog, because
// the backlog may have later operations on the same keys.
func (h *heldOps) release(keys []Key, backlog []*op) (newBacklog []*op) {
	for _, k := range keys {
		newBacklog = append(newBacklog, h.byKey[k]...)
		delete(h.byKey, k)
	}

	if len(newBacklog) == 0 {
		return backlog
	}
	return append(newBacklog, backlog...)
}
