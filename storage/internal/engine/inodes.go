package engine

import (
	"sync/atomic"

	"cartwheel/storage/internal/disk"
)

// This file has the rules by which a lack of inodes counts as a full disk. Each memtable and each
// table is a file, and the store fails if Badger cannot create the log of a new memtable.

// maxInodeReserve leaves room for the tables that all compactions write before they delete their input.
const maxInodeReserve = 1000

// inodeReserve returns the number of free inodes below which the store is in read-only mode. It is
// 0 for a file system that reports no inodes, so such a file system is never short of them.
func (d DiskState) inodeReserve() uint64 { return min(maxInodeReserve, d.Inodes.Total/10) }

// InodesToResume returns the number of free inodes at which the store leaves read-only mode.
func (d DiskState) InodesToResume() uint64 { return d.inodeReserve() * 5 / 4 }

// LowOnInodes is like LowOnSpace, but considers only the inodes.
func (d DiskState) LowOnInodes(was bool) bool {
	if was {
		return d.Inodes.Free < d.InodesToResume()
	}
	return d.Inodes.Free < d.inodeReserve()
}

// OutOfInodes reports whether deletes and compactions must stop too, so that the last inodes remain
// for flushes and metadata files.
func (d DiskState) OutOfInodes() bool { return d.Inodes.Free < d.inodeReserve()/4 }

// startupInodes covers the files that opening the database creates.
const startupInodes = 8

// lacksInodesToStart reports whether the database must not be opened. Badger exits the process if it
// cannot create its DISCARD file.
func (d DiskState) lacksInodesToStart() bool {
	return d.Inodes.Free < min(startupInodes, d.inodeReserve())
}

// inodeFilter hides the figures of a file system that counts its files, but always reports 0 free
// inodes. A real count is above 0 while the store opens, because opening creates files.
type inodeFilter struct{ hasSeenFree atomic.Bool }

// credible returns the measured inodes, or none if no measurement has found a free inode yet.
func (f *inodeFilter) credible(measured disk.Inodes) disk.Inodes {
	if measured.Free > 0 {
		f.hasSeenFree.Store(true)
	}
	if !f.hasSeenFree.Load() {
		return disk.Inodes{}
	}
	return measured
}
