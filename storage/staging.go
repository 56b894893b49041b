package storage

import "slices"

// Writing the blob file of a very large record takes far longer than a commit. Such a record is therefore staged:
// it leaves its batch together with its operations, and joins a later batch when its file is durable.
//
//	committer      apply A, b | apply c    | apply d
//	blob writer               | write and sync A's file |
//	batch writer              | commit b   | commit c   | commit d and the reference to A's file
//
// Records leave and join only when a batch is submitted. All earlier batches are durable then, and no later batch is open.
// Operations on other keys overtake a staged record, but these do not:
//   - An operation on the same key is held until the record has joined a batch.
//   - An operation without a key, such as a snapshot, waits until no record is staged (see committer.mustWait). No record
//     leaves a batch that has such an operation. An opAwait waits only for the earlier operations, and is in no batch.
//
// The store-wide promises stay in the first batch, because they may become durable before their records.

// stagedRecord holds the operations of a record that has left its batch.
type stagedRecord struct {
	applied []*op // the operations that complete when the record is durable
	held    []*op // later operations on the key, which have not been applied
}

// diskBytes returns the record's share of batch.bytes.
func (r *batchRecord) diskBytes() int64 { return r.size + r.indexBytes }

// memoryBytes estimates the size of the values that the record and the results of its puts keep in
// memory. The last result normally shares the record's values.
func (r *batchRecord) memoryBytes() int64 {
	return max(r.size, r.putResultBytes) + r.before.record.Object.ValueBytes()
}

// staging holds the staged records. Only the committer's goroutine uses it.
type staging struct {
	wants func(*batchRecord) bool
	// maxMemory bounds memory, which the queue cannot do, because a small operation may change a large record. At the limit,
	// records stay in their batch, which slows down all writes.
	maxMemory int64

	byKey                     map[Key]*stagedRecord
	waiting, writing, written []*batchRecord // before, at and after the blob writer
	memory, diskBytes         int64
}

func newStaging(maxMemory int64, wants func(*batchRecord) bool) *staging {
	return &staging{wants: wants, maxMemory: maxMemory, byKey: map[Key]*stagedRecord{}}
}

func (g *staging) isEmpty() bool { return len(g.byKey) == 0 }

// hold keeps o for later if the record of its key is staged, and reports whether it did.
func (g *staging) hold(o *op) bool {
	staged := g.byKey[o.key]
	if staged == nil {
		return false
	}

	o.prefetched = prefetched{}
	staged.held = append(staged.held, o)
	return true
}

// takeFrom moves the very large records and their operations out of b, which is about to be submitted.
func (g *staging) takeFrom(b *batch) {
	if b.err != nil || !slices.ContainsFunc(b.dirty, g.wants) {
		return
	}
	if slices.ContainsFunc(b.ops, func(o *op) bool { return !o.hasRecord() }) {
		return
	}

	for _, r := range b.dirty {
		if g.wants(r) && g.memory < g.maxMemory {
			g.byKey[r.key] = &stagedRecord{}
			g.waiting = append(g.waiting, r)
			g.memory += r.memoryBytes()
			g.diskBytes += r.diskBytes()

			delete(b.records, r.key)
			b.bytes -= r.diskBytes()
		}
	}
	for _, o := range b.ops {
		if staged := g.byKey[o.key]; staged != nil {
			staged.applied = append(staged.applied, o)
		}
	}

	b.dirty = slices.DeleteFunc(b.dirty, func(r *batchRecord) bool { return g.byKey[r.key] != nil })
	b.ops = slices.DeleteFunc(b.ops, func(o *op) bool { return g.byKey[o.key] != nil })
}

// startWriting returns the next records for the blob writer. It returns none if the blob writer is busy.
func (g *staging) startWriting() []*batchRecord {
	if len(g.writing) > 0 {
		return nil
	}

	n := nextGroupLength(g.waiting)
	g.writing = slices.Clone(g.waiting[:n])
	g.waiting = slices.Delete(g.waiting, 0, n)
	return g.writing
}

// maxGroupBytes limits the files that the blob writer writes at once. They share the disk and one Config.CommitTimeout, so
// a larger group would make a slow disk appear hung.
const maxGroupBytes = 16 * mib

// nextGroupLength returns how many of the waiting records form the next group. The first record may have any size.
func nextGroupLength(waiting []*batchRecord) int {
	var bytes int64
	for i, r := range waiting {
		bytes += r.size
		if i == maxBlobWriters || i > 0 && bytes > maxGroupBytes {
			return i
		}
	}
	return len(waiting)
}

// finishWriting records that the blob writer has finished its records.
func (g *staging) finishWriting() {
	g.written = append(g.written, g.writing...)
	g.writing = nil
}

// returnTo moves the written records and their operations into b, which is about to be submitted. It returns the
// operations that were held for those records.
func (g *staging) returnTo(b *batch) (held []*op) {
	for _, r := range g.written {
		staged := g.byKey[r.key]
		delete(g.byKey, r.key)
		g.memory -= r.memoryBytes()
		g.diskBytes -= r.diskBytes()

		b.records[r.key] = r
		b.dirty = append(b.dirty, r)
		b.ops = append(b.ops, staged.applied...)
		b.bytes += r.diskBytes()
		held = append(held, staged.held...)
	}
	g.written = nil
	return held
}
