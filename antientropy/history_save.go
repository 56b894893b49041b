package antientropy

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"cartwheel/internal/base/wire"
)

// historyFormat starts a saved history, which has this layout:
//
//	format (partition length buffer)* checksum[8]
const historyFormat = "cwhist1"

// SaveHistory encodes the histories of the partitions in which another owner may have missed writes, for
// [Manager.LoadHistory] after a restart. It returns nil if there are none, as in a healthy cluster.
func (m *Manager) SaveHistory() []byte {
	status := m.Status()
	isNeeded := make(map[uint16]bool)
	for _, pair := range status.Verified {
		isNeeded[pair.Partition] = isNeeded[pair.Partition] || pair.At.IsZero()
	}
	for _, pair := range status.Dirty {
		isNeeded[pair.Partition] = true
	}
	b, states := []byte(historyFormat), m.trees.allPartitions()
	for i := range states {
		p := &states[i]
		p.mu.Lock()
		if isNeeded[uint16(i)] && len(p.history.packed) > 0 {
			b = wire.AppendBytes(wire.AppendUint(b, i), p.history.packed)
		}
		p.mu.Unlock()
	}
	if len(b) == len(historyFormat) {
		return nil
	}
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

// LoadHistory restores the histories that SaveHistory returned. Call it between a successful [Manager.Load] and Run.
// An outdated history is harmless, because sessions check it against the trees.
func (m *Manager) LoadHistory(data []byte) error {
	body := len(data) - 8
	if body < len(historyFormat) || string(data[:len(historyFormat)]) != historyFormat ||
		binary.BigEndian.Uint64(data[body:]) != xxhash.Sum64(data[:body]) {
		return errors.New("antientropy: the saved history is corrupt or has an unknown format")
	}
	r := newReader(data[len(historyFormat):body])
	for r.Len() > 0 {
		if p, packed := m.trees.localPartition(r.readPartition()), r.Bytes(); p != nil {
			p.mu.Lock()
			p.history.packed = slices.Clone(packed)
			p.mu.Unlock()
		}
	}
	return r.End()
}
