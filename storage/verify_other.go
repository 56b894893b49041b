//go:build !linux

package storage

// openDirect does nothing here: the page cache may answer.
const openDirect = 0
