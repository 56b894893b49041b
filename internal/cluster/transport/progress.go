package transport

import "time"

// LargeResponseBytes returns how many bytes have arrived from addr in responses that need several frames, including the
// incomplete ones. The count starts again when an idle address is forgotten.
func (t *Transport) LargeResponseBytes(addr string) int64 {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()

	if p == nil {
		return 0
	}
	return p.largeResponseBytes.Load()
}

// SinceLargeResponse returns the time since LargeResponseBytes last grew, or the age of the
// Transport if it never has. Time during which this process was paused does not count.
func (t *Transport) SinceLargeResponse(addr string) time.Duration {
	t.mu.RLock()
	p := t.mu.peers[addr]
	t.mu.RUnlock()

	if p == nil {
		return t.clock.now()
	}
	return t.clock.now() - time.Duration(p.largeResponseAt.Load())
}
