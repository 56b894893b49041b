package transport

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
