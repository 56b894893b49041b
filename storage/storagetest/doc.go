// Package storagetest copies a running store's directory in the state in which a power failure or a
// killed process would leave it. It also provides [Bare], a minimal store on Badger that is the
// baseline for benchmarks.
//
// # Simulating a power failure
//
// Badger writes its mapped logs to the page cache, so reading a log shows all writes, synced
// or not. A plain copy therefore simulates a killed process but not a power failure, and a store
// that never syncs would pass every test. The kernel knows the difference: a page is dirty from its
// modification until it is written to disk, and /proc/self/smaps counts the dirty pages of every
// mapping. A log is append-only, so its dirty pages are the last ones.
//
// CrashCopy copies every file, but from each log it reliably copies only the pages that are
// certainly on disk. It keeps or drops each other page at random, because the disk may have written
// them in any order.
//
// The kernel marks whole groups of pages (folios) as dirty, so the first dirty pages may also hold
// synced entries. CrashCopy never drops those. It keeps everything that the first dirty folio could
// contain, except for the last transaction, and may therefore lose less than a power failure would.
//
// A blob file that has dirty pages is cut off at a random page.
//
// Directory entries and file sizes count as durable. So do pages that the kernel has written back
// by itself, some seconds after a write.
//
// A [SyncRecorder] records the store's syncs instead of asking the kernel. Its copies are
// repeatable, but cannot show whether a sync has really reached the kernel.
//
// # Usage
//
// The store may keep writing during the copy. First record the acknowledged writes, then make the
// copy, open it, and check each recorded write:
//
//	want := maps.Clone(acknowledged) // under its lock
//	err := storagetest.CrashCopy(dir, crashed, seed)
//	s, err := storage.Open(storage.Config{Dir: crashed})
//
// CrashCopy needs Linux 5.14 and a disk-backed file system, because the pages of a tmpfs are always
// dirty. Elsewhere its error wraps errors.ErrUnsupported. [MainOnDisk] finds a suitable directory. CrashCopy may
// run inside a synctest bubble.
package storagetest
