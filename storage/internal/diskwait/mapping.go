package diskwait

import (
	"math/bits"
	"os"
	"sync/atomic"
)

// groupPages is the number of pages that one system call examines.
const groupPages = 32

var pageShift = uint(bits.TrailingZeros(uint(os.Getpagesize())))

// observation holds 32 bits that are valid during one epoch.
type observation struct{ word atomic.Uint64 }

func (o *observation) set(epoch, value uint32) { o.word.Store(uint64(epoch)<<32 | uint64(value)) }

func (o *observation) get(epoch uint32) (value uint32, isValid bool) {
	word := o.word.Load()
	return uint32(word), uint32(word>>32) == epoch
}

// Mapping loads the pages of a mapped table. It needs 4 KiB for a table of 64 MiB, and is safe for
// concurrent use.
type Mapping struct {
	disk *Disk
	file *os.File
	data []byte

	groups []observation // a bit for each page that is in memory
	index  observation   // 1 if the whole index is in memory
}

// NewMapping returns the Mapping for data, which maps the whole file. The caller remains the owner
// of file and data.
func (d *Disk) NewMapping(file *os.File, data []byte) *Mapping {
	disableReadAhead(file)

	groups := make([]observation, len(data)>>pageShift/groupPages+1)
	return &Mapping{disk: d, file: file, data: data, groups: groups}
}

// Load waits until a range is in memory. If the disk fails, or if the file has been truncated, Load
// returns the offset from which the caller must not touch the range. It ignores any part of the
// range that is outside the mapping, because the range may come from a corrupt index.
func (m *Mapping) Load(offset, size int) (failedAt int, ok bool) {
	if m.IsInMemory(offset, size) {
		return 0, true
	}
	return m.disk.load(m.file, offset, min(offset+size, len(m.data)))
}

// Epoch returns a number that changes when a reader must load its range again.
func (m *Mapping) Epoch() uint32 { return m.disk.epoch.Load() }

// IsInMemory reports whether Load would return without reading.
func (m *Mapping) IsInMemory(offset, size int) bool {
	end := min(offset+size, len(m.data))
	if offset < 0 || offset >= end {
		return true
	}

	epoch := m.disk.epoch.Load()
	for page := offset >> pageShift; page <= (end-1)>>pageShift; page++ {
		group := page / groupPages
		bit := uint32(1) << (page % groupPages)

		pages, isValid := m.groups[group].get(epoch)
		isKnown := isValid && pages&bit != 0 && !m.disk.isSlow()
		if !isKnown && m.examine(group)&bit == 0 {
			return false
		}
	}
	return true
}

// IsIndexInMemory reports whether a search may skip the Load before each of its many small accesses
// to the index, which extends to the end of the file. All calls must pass the same indexStart.
func (m *Mapping) IsIndexInMemory(indexStart int) bool {
	if m.disk.isSlow() {
		return false
	}
	if value, isValid := m.index.get(m.disk.epoch.Load()); isValid {
		return value == 1
	}

	epoch := m.disk.useEpoch()
	var value uint32
	if m.IsInMemory(indexStart, len(m.data)-indexStart) {
		value = 1
	}
	m.index.set(epoch, value)
	return value == 1
}

// examine asks the kernel which pages of a group are in memory, and remembers the result.
func (m *Mapping) examine(group int) uint32 {
	start := group * groupPages << pageShift
	end := min(start+groupPages<<pageShift, len(m.data))

	epoch := m.disk.useEpoch()
	pages := residentPages(m.data[start:end])
	m.groups[group].set(epoch, pages)
	return pages
}
