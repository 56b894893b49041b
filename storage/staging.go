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
// heldOps says which operations overtake a staged record. No record leaves a batch that has an
// operation without a key.
//
// The store-wide promises stay in the first batch, because they may become durable before their records.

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

	applied                   map[Key][]*op  // by staged key: the operations that complete when its record is durable
	waiting, writing, written []*batchRecord // before, at and after the blob writer
	memory, diskBytes         int64
}

func newStaging(maxMemory int64, wants func(*batchRecord) bool) *staging {
	return &staging{wants: wants, maxMemory: maxMemory, applied: map[Key][]*op{}}
}

func (g *staging) isEmpty() bool { return len(g.applied) == 0 }

func (g *staging) has(k Key) bool {
	_, isStaged := g.applied[k]
	return isStaged
}

// takeFrom moves the very large records and their operations out of b, which is about to be submitted.
// It returns their keys.
func (g *staging) takeFrom(b *batch) (keys []Key) {
	if b.err != nil || !slices.ContainsFunc(b.dirty, g.wants) {
		return nil
	}
	if slices.ContainsFunc(b.ops, func(o *op) bool { return !o.hasRecord() }) {
		return nil
	}

	for _, r := range b.dirty {
		if g.wants(r) && g.memory < g.maxMemory {
			keys = append(keys, r.key)
			g.applied[r.key] = nil
			g.waiting = append(g.waiting, r)
			g.memory += r.memoryBytes()
			g.diskBytes += r.diskBytes()

			delete(b.records, r.key)
			b.bytes -= r.diskBytes()
		}
	}
	for _, o := range b.ops {
		if g.has(o.key) {
			g.applied[o.key] = append(g.applied[o.key], o)
		}
	}

	b.dirty = slices.DeleteFunc(b.dirty, func(r *batchRecord) bool { return g.has(r.key) })
	b.ops = slices.DeleteFunc(b.ops, func(o *op) bool { return g.has(o.key) })
	return keys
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

// returnTo moves the written records and their operations into b, which is about to be submitted. It returns
// their keys.
func (g *staging) returnTo(b *batch) (keys []Key) {
	for _, r := range g.written {
		g.memory -= r.memoryBytes()
		g.diskBytes -= r.diskBytes()

		b.records[r.key] = r
		b.dirty = append(b.dirty, r)
		b.ops = append(b.ops, g.applied[r.key]...)
		b.bytes += r.diskBytes()

		delete(g.applied, r.key)
		keys = append(keys, r.key)
	}
	g.written = nil
	return keys
}
