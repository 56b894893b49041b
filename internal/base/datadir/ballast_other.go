//go:build !linux

package datadir

import "os"

// allocate gives a range of the file real blocks on the disk.
func allocate(f *os.File, from, to int64) error { return writeRandom(f, from, to) }

// commitFreedSpace has work to do only on Linux.
func commitFreedSpace(string) error { return nil }
