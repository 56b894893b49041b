package storage

import (
	"slices"
	"sync"

	"cartwheel/vclock"
)

// Put is one client write for the committer.
type Put struct {
	Key Key
	// Write belongs to the store from now on: its slices become part of the object and must not
	// change. The store sets its Time.
	Write vclock.Write
	// Minted, if not nil, is called once with the object after the put, before it is durable. The
	// coordinator sends it to the other replicas then, so that they and this node write at the same
	// time. It must not count the object as stored here yet.
	//
	// If the request id is known, nothing is minted, and Minted gets the object as it is: the first
	// try may not have reached every replica. Minted is not called when the put is refused. It runs
	// on the committer's goroutine, so every write of this node waits for it.
	Minted func(vclock.Object)
	// Done is called once: with the object after the put when it is durable, or with an error.
	Done func(vclock.Object, error)
}

// Merge is one replicated object for the committer.
type Merge struct {
	Key Key
	// Object is kept until Done is called and must not change.
	Object vclock.Object
	// Sync makes everything in Object durable with Durability OS, too.
	Sync bool
	// Cold keeps the record out of the cache: no client has asked for it, and it would push out what clients use.
	Cold bool
	// Recovery lets the merge use a part of the free-space reserve. It is for objects that this node must
	// have before it can serve their partition, or before a membership change can go on.
	Recovery bool
	// Done is called once, with nil when everything in Object is durable here.
	Done func(error)
}

// Drop deletes one record if it has not changed since the caller read it.
type Drop struct {
	Key Key
	// Digest is the digest of the object that may go. 0 deletes a record that cannot be read (its
	// bytes stay in quarantine), and never a sound one.
	Digest uint64
	// Done is called once. dropped is true when the deletion is durable, or if there was no record.
	// It is false if the object is another one, which stays, and on an error. The error is
	// ErrCorrupt if the record is corrupt and Digest is not 0; others are those of a Put. After
	// ErrFenced without ErrNoSpace the outcome is unknown.
	Done func(dropped bool, err error)
}

// opKind says what an op does.
type opKind uint8

const (
	opPut opKind = iota
	opMerge
	opDrop
	opMark // takes a snapshot between two batches, for a Scan
	opReapNumber
)

// op is one operation on its way through the committer. The fields below the callbacks belong to
// the committer's goroutine.
type op struct {
	kind     opKind
	key      Key
	size     int64         // bytes it counts in the queue
	write    vclock.Write  // of a put
	object   vclock.Object // of a merge
	digest   uint64        // of a drop
	number   uint64        // of a reap number
	sync     bool          // of a merge
	cold     bool          // of a merge
	recovery bool          // of a merge

	minted    func(vclock.Object)
	donePut   func(vclock.Object, error)
	doneMerge func(error)
	doneDrop  func(bool, error)
	began     func()              // of a mark
	doneMark  func(uint64, error) // gets the snapshot, and releases it

	result  vclock.Object // of a put
	dropped bool
	touched bool   // its record was prefetched
	at      uint64 // of a mark: the snapshot that it holds; 0 if none
	err     error
}

func (o *op) tellMinted() {
	if o.minted != nil {
		o.minted(o.result)
	}
}

// succeed answers with the outcome that the committer stored in the op.
func (o *op) succeed() {
	if o.err != nil {
		o.fail(o.err)
		return
	}
	switch o.kind {
	case opPut:
		o.donePut(o.result, nil)
	case opMerge, opReapNumber:
		o.doneMerge(nil)
	case opDrop:
		o.doneDrop(o.dropped, nil)
	case opMark:
		o.doneMark(o.at, nil)
	}
}

// fail answers with err, whatever outcome is stored.
func (o *op) fail(err error) {
	switch o.kind {
	case opPut:
		o.donePut(vclock.Object{}, err)
	case opMerge, opReapNumber:
		o.doneMerge(err)
	case opDrop:
		o.doneDrop(false, err)
	case opMark:
		o.doneMark(0, err)
	}
}

// opOverheadBytes is the memory of an operation besides its values: the op, closures, slices.
const opOverheadBytes = 512

// writeSize estimates the memory of a waiting put.
func writeSize(w *vclock.Write) int64 {
	n := opOverheadBytes + len(w.Value) + len(w.ContentType) + 32*len(w.Context)
	for _, p := range w.Meta {
		n += len(p.Name) + len(p.Value) + 32
	}
	return int64(n)
}

// queue holds the operations between the callers and the committer, in order. The committer answers
// them, or the guard (failure.go) does when it fails the store.
//
//	push ──> pending ──> inflight ──> the committer answers (removeInflight)
//	            │            │
//	            │            └──────> the guard answers if the disk hangs
//	            └───────────────────> whoever fails the store answers (fail)
//
// An operation leaves both lists before it is answered, under the lock. So it is answered once, also
// when a commit that hung for a minute comes to its end after all.
type queue struct {
	mu       sync.Mutex
	filled   sync.Cond    // signalled when the committer has work: operations, events, or the end
	pending  []*op        // accepted, oldest first
	inflight []*op        // taken by the committer and not answered
	bytes    int64        // size of pending and inflight
	large    *op          // one of these that does not count against maxBytes; may be nil
	news     writerEvents // that the committer does not know yet
	failure  error        // set once; no operation is accepted afterwards
	closed   bool
	refusing bool // compactions are far behind: writes are refused

	maxOps   int
	maxBytes int64
}

func newQueue(maxOps int, maxBytes int64) *queue {
	q := &queue{maxOps: maxOps, maxBytes: maxBytes}
	q.filled.L = &q.mu
	return q
}

// push accepts an operation, or returns why it is refused.
func (q *queue) push(o *op) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.pending) + len(q.inflight)
	switch {
	case q.closed:
		return ErrClosed
	case q.failure != nil:
		return q.failure
	case o.kind == opMark:
		// A mark writes nothing, and its caller blocks, which bounds the marks. A refused caller could
		// not wait for the writes in a full queue.
	case q.refusing, n >= q.maxOps:
		return ErrBusy
	case q.large == nil && o.size > q.maxBytes/2:
		// A busy queue would never have room for this one. And once inside, it would leave none for others.
		q.large = o
	case o.kind != opMerge && q.countedLocked()+o.size > q.maxBytes, q.countedLocked()+o.size > 2*q.maxBytes:
		// A refused put is stored nowhere. A refused merge leaves its write half stored, so merges have more room.
		return ErrBusy
	}
	q.pending = append(q.pending, o)
	q.bytes += o.size
	// With more pending the committer has been woken up already, or takes nothing until the batch
	// writer calls notify.
	if len(q.pending) == 1 {
		q.filled.Signal()
	}
	return nil
}

// countedLocked returns the bytes that maxBytes bounds.
func (q *queue) countedLocked() int64 {
	if q.large == nil {
		return q.bytes
	}
	return q.bytes - q.large.size
}

// uncountLocked gives back the room of operations that leave.
func (q *queue) uncountLocked(ops []*op) {
	for _, o := range ops {
		if q.bytes -= o.size; o == q.large {
			q.large = nil
		}
	}
}

// writerEvents tell the committer what the batch writer has done since it last asked.
type writerEvents struct {
	done   bool // the batch is durable, or has failed
	rested bool // the batch writer takes another batch
}

// waitForWork waits for operations or events, and moves up to n operations to inflight. It returns
// false once the queue is closed and empty and the committer is idle. Only the committer calls it.
func (q *queue) waitForWork(n int, idle bool) (ops []*op, events writerEvents, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		switch {
		// Events come first: whoever waits for a durable batch is answered before more is applied.
		case q.news != writerEvents{}:
			events, q.news = q.news, writerEvents{}
			return q.moveLocked(n), events, true
		case n > 0 && len(q.pending) > 0:
			return q.moveLocked(n), writerEvents{}, true
		case q.closed && idle && len(q.pending) == 0:
			return nil, writerEvents{}, false
		}
		q.filled.Wait()
	}
}

// takeNow is waitForWork without waiting: it returns up to n operations that are there.
func (q *queue) takeNow(n int) []*op {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.moveLocked(n)
}

// moveLocked moves up to n operations from pending to inflight.
func (q *queue) moveLocked(n int) []*op {
	n = max(0, min(n, len(q.pending)))
	ops := slices.Clone(q.pending[:n])
	clear(q.pending[:n]) // the array stays in use, and would keep the operations in memory
	q.pending = q.pending[n:]
	q.inflight = append(q.inflight, ops...)
	return ops
}

// notify tells the committer what the batch writer has done.
func (q *queue) notify(n writerEvents) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.news.done = q.news.done || n.done
	q.news.rested = q.news.rested || n.rested
	q.filled.Signal()
}

// removeInflight takes the first n operations out of inflight, before the committer answers them.
// It returns false if the guard has answered them already, because the disk hung.
func (q *queue) removeInflight(n int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	// Only fail sets inflight to nil. Otherwise it has at least these n operations.
	if q.inflight == nil {
		return false
	}
	q.uncountLocked(q.inflight[:n])
	q.inflight = slices.Delete(q.inflight, 0, n)
	return true
}

// fail makes err the answer to every later operation. It returns the operations that the caller
// must answer with reason: the waiting ones, and if the disk hangs also those that the committer
// holds. If the queue has failed before, first is false and the first reason stays.
func (q *queue) fail(err error, hung bool) (orphans []*op, reason error, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if first = q.failure == nil; first {
		q.failure = err
	}
	// Otherwise the committer is alive and answers these itself, with the error of their batch.
	if hung {
		orphans, q.inflight = q.inflight, nil
	}
	orphans = append(orphans[:len(orphans):len(orphans)], q.pending...)
	q.pending = nil
	q.uncountLocked(orphans)
	return orphans, q.failure, first
}

// refuseWrites sets whether writes get ErrBusy for now.
func (q *queue) refuseWrites(crowded bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refusing = crowded
}

func (q *queue) reason() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failure
}

// close refuses further operations.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.filled.Broadcast()
}

func (q *queue) load() (ops int, bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending) + len(q.inflight), q.bytes
}
