// Package storage keeps one node's objects in a Badger database, and never loses a write that it
// has acknowledged.
//
// # The write path
//
//	Put, Merge, Drop -> queue -> committer  -> batch writer  -> committer -> Done
//	                             applies the   writes and       completes the
//	                             operation     syncs a batch    operation
//
// A single goroutine, the committer, applies the operations on each key in queue order, so they
// never race and need no lock. The batch writer makes many operations durable with one sync (group
// commit). committer.go describes the pipeline. Operations on different keys may complete in any order.
//
// # Files
//
//	store.go, config.go       the API; metadata.go: the work of Open
//	queue.go, committer.go    the write path; then apply.go, batch.go, batchwriter.go, writer.go
//	staging.go, blobwriter.go the files of very large records, for which other writes do not wait
//	ingest.go                 copied partitions, which are written as tables; ingest_batch.go installs those
//	read.go, cache.go         the read path; scan.go, names.go, getmany.go: range reads
//	stubs.go, stubtable.go    the clocks with which an overwrite reads no value
//	observer.go               notifications of commits and of corruption (corruption.go)
//	hints.go, dedup.go        the space limit for hints; the detection of retried writes
//	failure.go, space.go      disk failures; read-only mode on a full disk
//	hang.go                   a disk that stops responding, and resumes
//	coldwrites.go             writes whose record is not in memory; repairreads.go: their limit for repairs
//	preload.go                parallel disk reads for lists and queries
//	internal/derived          secondary indexes and change logs; derived.go: their API
//	internal/blob             large records in files of their own; blobs.go: which records get one
//	internal/codec            the format of database keys and values
//	internal/engine           Badger, with compactions, the free-space reserve and the scrub of tables
//	internal/guard, salvage   the guards that make an unpatched Badger safe; the repair of corrupt files
//	internal/paging           reads that wait for the disk
//	internal/sector           tells a bad sector from a disk fault that passes
//	internal/lsm, disk        Badger's options; syncing its write-ahead log
//
// To store a new kind of entry, declare a [Keyspace]. To follow commits, add an [Observer].
//
// # Guarantees
//   - With Durability Fsync, an acknowledged write is on disk, and every later Get sees it. After a
//     crash, each object is in its state before or after a write, never in between.
//   - No dot is assigned twice, even if data is lost, restored or copied. Each process incarnation
//     has its own actors, unless it calls [Store.ContinueActors], and a record that has lost its
//     history gets a fresh actor.
//   - Merges into local records are never rejected for their size, because replicas could not
//     converge otherwise. Only puts are limited, before a dot is assigned.
//   - A record is removed only by a Drop with the digest of its current object, so a concurrent
//     write is never dropped.
//   - A put that is retried with the same request id gets no new dot and returns the stored object,
//     as long as the store remembers the id. See [Store.Applied].
//   - Every record has a checksum. Get returns ErrCorrupt instead of a corrupt record.
//   - When the disk fails, the store fails: writes return ErrFenced with the cause until
//     the process restarts. Reads continue, unless an unpatched Badger has itself failed.
//   - While the disk hangs, writes return ErrHung, and the store then resumes by itself (hang.go).
//   - While the free space is below the reserve, the store is in read-only mode. New values fail
//     with ErrNoSpace, but deletes and drops may use the reserve.
//
// # Concurrency
//
// All methods are safe for concurrent use. Put, Merge and Drop return immediately. Their callbacks
// and Scan.Began run on the committer's goroutine. When the store fails, the callbacks of waiting
// operations run on the goroutine that detected the failure. [Observer] describes where its
// callbacks run. No callback may block.
//
// Objects that Get returns, or that are passed to Minted and Done, are shared and must not be
// modified. Objects that a Scan visits belong to the caller.
//
//	s, err := storage.Open(storage.Config{Dir: dir})
//	if err != nil { return err }
//	defer s.Close()
//	s.Put(storage.Put{Key: k, Write: w, Done: func(o vclock.Object, err error) { result <- err }})
package storage
