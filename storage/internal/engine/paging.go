package engine

import "os"

// tablePager is identical to table.Pager, which only the patched Badger has.
type tablePager = interface {
	Load(offset, size int) (failedAt int, ok bool)
	IsInMemory(offset, size int) bool
	IsIndexInMemory(indexStart int) bool
	Epoch() uint32
}

// NewPager is called by the patched Badger for each table that it opens.
func (b badgerEvents) NewPager(file *os.File, data []byte) tablePager {
	return b.e.Disk.NewMapping(file, data)
}
