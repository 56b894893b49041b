// Package storage keeps one node's objects on disk and never loses a write that it acknowledged.
//
// # How a write becomes durable
//
//	Put, Merge, Drop -> queue -> committer -> batch writer -> committer -> Done
//	                             applies the  writes and      answers
//	                             operation    syncs a batch
//
// One goroutine, the committer, applies all operations in the order of the queue, so writes of one
// key never race and need no lock. The batch writer makes many operations durable with one sync
// (group commit). committer.go has a drawing of the batches that are on their way at once.
//
// # Where to read
//
//	store.go, config.go       the interface; register.go, prepare.go: what Open does
//	queue.go, committer.go    the way of a write: apply.go, prefetch.go, batch.go, batchwriter.go, writer.go
//	read.go, cache.go         the way of a read; scan.go, names.go: many records
//	key.go, record.go         the format of keys and values in the database
//	hints.go                  the space for hints; replaced.go, recent.go: which retries are known
//	failure.go                when writes stop until a restart; stall.go: when they are refused as busy
//	reserve.go, space.go      read-only mode on a full disk; compactionspace.go: room for compactions
//	reclaim.go, compact.go    how space comes back; verify.go: tables are read from the disk again
//	damage.go, salvage.go     damaged records and files; inspect.go: Badger's formats
//	badger.go, internal/disk  how Badger is used, and how its log is synced
//
// # Promises
//
//   - An acknowledged write is on the disk (Durability Fsync), and every later Get reads it. After
//     a crash each object is as it was before or after a write, never in between.
//   - No dot is minted twice, whatever was lost, restored or copied: each life of the process mints
//     under a run of its own, and a record without its history under a fresh actor.
//   - Merges of own copies are never refused for size, or replicas could not converge. Only puts
//     are limited, before anything is minted.
//   - A record leaves only by a Drop that names the digest of its object. Whatever changed
//     meanwhile stays.
//   - A put that is tried again with the same request id mints nothing and answers the stored
//     object, as long as the store remembers the id: see [Store.Did].
//   - Every record has a checksum. A corrupt one is never returned: Get answers ErrCorrupt.
//   - When the disk fails or hangs, the store fails: writes get ErrFenced with the reason until the
//     process restarts, and reads go on.
//   - When the free space falls below the reserve, the store is in read-only mode until there is space
//     again. New values get ErrNoSpace, while deletes and drops may use the reserve.
//
// # Concurrency
//
// All methods are safe for concurrent use. Put, Merge and Drop return at once. Their callbacks run
// on the committer's goroutine, as does Scan.Began; Observer.Committed runs on the batch writer's,
// Observer.RecordCorrupt on the committer's or a reader's. When the store fails, the operations
// that wait are answered on the goroutine that noticed the failure. No callback may block.
//
// Objects that Get returns, and those that Minted and Done get, are shared and must not be changed.
// Objects that a Scan visits are the caller's.
//
//	s, err := storage.Open(storage.Config{Dir: dir})
//	if err != nil { return err }
//	defer s.Close()
//	s.Put(storage.Put{Key: k, Write: w, Done: func(o vclock.Object, err error) { answer <- err }})
package storage
