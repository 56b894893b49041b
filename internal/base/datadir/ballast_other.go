//go:build !linux

package datadir

import "os"

// allocate allocates disk blocks for the byte range [from, to) of a file.
func allocate(f *os.File, from, to int64) error { return writeRandom(f, from, to) }

// commitFreedSpace has work to do only on Linux.
func commitFreedSpace(string) error { return nil }
