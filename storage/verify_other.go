//go:build !linux

package storage

// openDirect has no effect on this system, so reads may come from the page cache.
const openDirect = 0
