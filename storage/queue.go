package storage

import (
	"cmp"
	"slices"
	"sync"

	"cartwheel/internal/base/sender"
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// Put is a client write, to which the store assigns a new dot.
type Put struct {
	Key Key
	// Write is owned by the store after the call. Its slices become part of the object and must not
	// be modified. The store sets its Time.
	Write vclock.Write
	// Update, if not nil, is an operation on a data type, which the store applies in place of Write.
	// The put can then also fail with an error of package crdt, or with ErrReadFirst.
	Update *crdt.Update
	// Base, if not nil, is the result of a quorum read, which the store merges before it applies
	// Write or Update. It is the zero Object if that read has failed.
	Base *vclock.Object
	// InBase says that Write or Update has already been applied to Base, although Base may no longer show that.
	InBase bool
	// Since is set for a repeat whose other attempts cannot have been stored before that time, in Unix milliseconds. The
	// caller must have ruled out that Base includes such an attempt unnoticed, and the store does the same for its record.
	Since int64
	// Sender may be nil. If it has left when the put is about to get its dot, the put fails with [sender.ErrLeft].
	Sender sender.Sender
	// Minted, if not nil, is called once with the resulting object, after the dot is assigned and
	// before the object is durable. The coordinator sends the object to the other replicas at that
	// point, so that all replicas write concurrently. It must not count the local write as stored
	// yet.
	//
	// For a retry with a known request id, no dot is assigned and Minted gets the current object,
	// because the first attempt may not have reached every replica. Minted is not called if the put
	// is rejected. It runs on the committer's goroutine, so it delays every write on this node.
	Minted func(vclock.Object)
	// Done is called exactly once, either with the resulting object when it is durable, or with an
	// error.
	Done func(vclock.Object, error)
}

// Merge is an object from another replica, which the store merges into its record.
type Merge struct {
	Key Key
	// Object must not be modified. The store holds it until Done is called, or longer after ErrHung.
	Object vclock.Object
	// Sync makes the merge durable on disk even with Durability OS.
	Sync bool
	// Cold keeps the record out of the cache. Background repair sets it, so that it does not evict
	// the records that clients use.
	// The read of the stored record also yields to clients (see repairreads.go).
	Cold bool
	// Recovery lets the merge use a part of the free-space reserve. It is for objects that this node must
	// have before it can serve their partition, or before a membership change can go on.
	Recovery bool
	// Unlogged keeps the merge out of the change log. It is for a copy of a change that another node has logged.
	Unlogged bool
	// Done is called exactly once, with nil when everything in Object is durable in this store.
	Done func(error)
}

// Drop deletes one record if it has not changed since the caller read it.
type Drop struct {
	Key Key
	// Digest is the digest that the object must have to be deleted. A digest of 0 deletes only a
	// corrupt record, whose bytes are then quarantined.
	Digest uint64
	// Unlogged keeps the drop out of the change log. It is for a record that has moved to other nodes.
	Unlogged bool
	// LogsHint adds the drop of a hint to the change log, with the version 0. No other change of a hint is logged.
	LogsHint bool
	// WasJustRead says that the record's pages are in memory, so the store need not load them in advance.
	WasJustRead bool
	// Done is called exactly once. dropped is true when the deletion is durable, or if there was no
	// record. It is false if the object has a different digest and was kept, and on an error. The
	// error wraps ErrCorrupt if the record is corrupt and Digest is not 0. Other errors are those
	// of a Put. After ErrFenced without ErrNoSpace, the outcome is unknown.
	Done func(dropped bool, err error)
}

type opKind uint8

const (
	opPut opKind = iota
	opMerge
	opDrop
	opCancelDuplicates
	opSnapshot // takes a snapshot between two batches, for a Scan
	opReapEpoch
	opVote
	opFloor
	opAwait  // completes after all earlier operations, and delays no later one
	opIngest // installs tables in a batch of its own
)

// op is an operation in the write queue. The fields after the callbacks belong to the committer's
// goroutine.
type op struct {
	kind      opKind
	key       Key
	size      int64          // bytes that count toward the queue's limit
	write     vclock.Write   // for opPut
	update    *crdt.Update   // for opPut, in place of write
	base      *vclock.Object // for opPut
	inBase    bool           // for opPut
	since     int64          // for opPut
	sender    sender.Sender  // for opPut
	object    vclock.Object  // for opMerge and opCancelDuplicates
	digest    uint64         // for opDrop
	reapEpoch uint64         // for opReapEpoch
	vote      *voteOp        // for opVote
	floor     uint64         // for opFloor
	ingestion *ingestion     // for opIngest
	sync      bool           // for opMerge
	cold      bool           // for opMerge and opCancelDuplicates
	recovery  bool           // for opMerge
	unlogged  bool           // for opMerge, opCancelDuplicates and opDrop
	logsHint  bool           // for opDrop
	claim     claim

	minted       func(vclock.Object)
	donePut      func(vclock.Object, error)
	doneMerge    func(error)
	doneDrop     func(bool, error)
	onSnapshot   func(at uint64)     // for opSnapshot
	doneSnapshot func(uint64, error) // receives the snapshot, and must release it

	result     vclock.Object // for opPut
	dropped    bool
	isFinished bool // marks the operation for queue.removeInflight
	isWarm     bool // the record has been read recently (see parking.go)
	batchRead  batchRead
	snapshotTS uint64 // for opSnapshot: the snapshot that it holds, or 0
	err        error
}

// hasRecord reports whether o reads or changes the record of its key.
func (o *op) hasRecord() bool {
	switch o.kind {
	case opSnapshot, opReapEpoch, opFloor, opAwait, opIngest:
		return false
	}
	return true
}

// notifyMinted passes the put's new object to its Put.Minted callback, if there is one, to announce
// that the dot has been assigned.
func (o *op) notifyMinted() {
	if o.minted != nil {
		o.minted(o.result)
	}
}

// complete calls the operation's Done callback with the result or error that the committer has
// stored in o.
func (o *op) complete() {
	if o.err != nil {
		o.fail(o.err)
		return
	}
	switch o.kind {
	case opPut:
		o.donePut(o.result, nil)
	case opMerge, opCancelDuplicates, opReapEpoch, opFloor, opAwait, opIngest:
		o.doneMerge(nil)
	case opVote:
		o.vote.Done(o.vote.result, nil)
	case opDrop:
		o.doneDrop(o.dropped, nil)
	case opSnapshot:
		o.doneSnapshot(o.snapshotTS, nil)
	}
}

// fail calls the operation's Done callback with err, ignoring any stored result.
func (o *op) fail(err error) {
	switch o.kind {
	case opPut:
		o.donePut(vclock.Object{}, err)
	case opMerge, opCancelDuplicates, opReapEpoch, opFloor, opAwait, opIngest:
		o.doneMerge(err)
	case opVote:
		o.vote.Done(VoteResult{}, err)
	case opDrop:
		o.doneDrop(false, err)
	case opSnapshot:
		o.doneSnapshot(0, err)
	}
}

// opOverheadBytes estimates the memory of an operation without its values: the op itself, closures
// and slices.
const opOverheadBytes = 512

// writeSize estimates the memory of a queued put, in bytes.
func writeSize(w *vclock.Write) int64 {
	n := opOverheadBytes + len(w.Value) + len(w.ContentType) + 32*len(w.Context)
	for _, p := range w.Meta {
		n += len(p.Name) + len(p.Value) + 32
	}
	return int64(n)
}

// queue is the FIFO of operations between the callers and the committer. Normally the committer
// completes the operations. When the store fails, markFailed completes them with the error.
//
//	push ──> pending ──> inflight ──> completed by the committer (removeInflight)
//	            │            │
//	            │            └──────> released by the watchdog, but still in inflight (startHang)
//	            └───────────────────> failed when the store fails or hangs (fail, startHang)
//
// An operation is removed from both lists or marked as released, under the lock, before its callback
// runs. It therefore completes exactly once, even if a commit that has hung finally returns.
type queue struct {
	mu       sync.Mutex
	hasWork  sync.Cond    // signaled on new operations, writer events and close
	pending  []*op        // accepted operations, oldest first
	inflight []*op        // taken by the committer and not yet completed, oldest first
	events   writerEvents // events that the committer has not received yet
	failure  error        // set once; no operation is accepted afterwards
	hang     error        // set while the disk hangs; no operation is accepted meanwhile
	closed   bool
	stalled  bool // set while compactions are far behind; writes are then rejected

	maxOps int
	// Large operations count apart, so that they cannot crowd out the small ones.
	small, large allowance
}

// allowance limits the size of the pending and in-flight operations of one class.
type allowance struct{ used, limit int64 }

// limitFor returns the limit that applies to o. A rejected put is stored nowhere, but a rejected merge
// leaves a write on only some replicas. Merges therefore get a higher limit.
func (a allowance) limitFor(o *op) int64 {
	if o.kind == opMerge {
		return 2 * a.limit
	}
	return a.limit
}

// admits reports whether o may be queued. The last operation may exceed the limit, because a busy
// queue would otherwise never have space for a very large object.
func (a allowance) admits(o *op) bool { return a.used < a.limitFor(o) }

func newQueue(maxOps int, maxSmallBytes, maxLargeBytes int64) *queue {
	q := &queue{maxOps: maxOps, small: allowance{limit: maxSmallBytes}, large: allowance{limit: maxLargeBytes}}
	q.hasWork.L = &q.mu
	return q
}

// push appends o to the queue without blocking. It returns ErrClosed, the store's failure or hang, or
// ErrBusy if it cannot accept o.
func (q *queue) push(o *op) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.pending) + len(q.inflight)
	switch {
	case q.closed:
		return ErrClosed
	case q.failure != nil:
		return q.failure
	case q.hang != nil:
		return q.hang
	case o.kind == opSnapshot, o.kind == opAwait:
		// Always accept a snapshot or a wait. It writes nothing, and its caller blocks, which limits the
		// number of such operations. If it were rejected, the caller could not wait for the writes
		// in a full queue.
	case q.stalled, n >= q.maxOps, !q.allowanceOf(o).admits(o):
		return ErrBusy
	}
	q.pending = append(q.pending, o)
	q.allowanceOf(o).used += o.size
	// If more operations are pending, the committer has already been woken, or takes none until the
	// batch writer calls notify.
	if len(q.pending) == 1 {
		q.hasWork.Signal()
	}
	return nil
}

// allowanceOf returns the allowance toward which o counts.
func (q *queue) allowanceOf(o *op) *allowance {
	if valuesize.IsLarge(o.size) {
		return &q.large
	}
	return &q.small
}

// releaseBytesLocked subtracts ops, which are leaving the queue, from its byte count.
func (q *queue) releaseBytesLocked(ops []*op) {
	for _, o := range ops {
		q.allowanceOf(o).used -= o.size
	}
}

// writerEvents are the other goroutines' notifications to the committer.
type writerEvents struct {
	done   bool // the batch is durable or has failed
	ready  bool // the batch writer can take another batch
	staged bool // the blob writer has finished its records
	loaded bool // the record of a parked operation has been read
}

// waitForWork blocks until there are operations or writer events, and returns them. It moves up to
// n operations to inflight. idle says that the committer has no unfinished operations. If idle is
// set and the queue is closed and empty, waitForWork returns with open set to false. Only the
// committer calls it.
func (q *queue) waitForWork(n int, idle bool) (ops []*op, events writerEvents, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		switch {
		// Check for events first, so that a durable batch is acknowledged before more operations
		// are applied.
		case q.events != writerEvents{}:
			events, q.events = q.events, writerEvents{}
			return q.takeLocked(n), events, true
		case n > 0 && len(q.pending) > 0:
			return q.takeLocked(n), writerEvents{}, true
		case q.closed && idle && len(q.pending) == 0:
			return nil, writerEvents{}, false
		}
		q.hasWork.Wait()
	}
}

// takePending moves up to n pending operations to inflight and returns them. Unlike waitForWork, it
// does not block.
func (q *queue) takePending(n int) []*op {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.takeLocked(n)
}

// takeLocked moves up to n operations from pending to inflight, and returns them.
func (q *queue) takeLocked(n int) []*op {
	n = max(0, min(n, len(q.pending)))
	ops := slices.Clone(q.pending[:n])
	clear(q.pending[:n]) // The array stays in use and would keep the operations in memory.
	q.pending = q.pending[n:]
	q.inflight = append(q.inflight, ops...)
	return ops
}

// notify passes the events n to the committer, and wakes the committer.
func (q *queue) notify(n writerEvents) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.events.done = q.events.done || n.done
	q.events.ready = q.events.ready || n.ready
	q.events.staged = q.events.staged || n.staged
	q.events.loaded = q.events.loaded || n.loaded
	q.hasWork.Signal()
}

// removeInflight removes ops from inflight, after which the watchdog cannot release them.
func (q *queue) removeInflight(ops []*op) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.releaseBytesLocked(ops)
	for _, o := range ops {
		o.isFinished = true
	}
	q.inflight = slices.DeleteFunc(q.inflight, func(o *op) bool { return o.isFinished })
}

// hasOlderThan reports whether an operation that was queued before o has yet to complete. The committer must have taken o.
func (q *queue) hasOlderThan(o *op) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.inflight) > 0 && q.inflight[0] != o
}

// fail makes the queue reject all later operations with err. It removes and returns the pending
// operations, which the caller must fail with reason. If the queue has failed before, first is false
// and reason is the earlier error.
func (q *queue) fail(err error) (orphans []*op, reason error, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if first = q.failure == nil; first {
		q.failure = err
	}
	return q.removePendingLocked(), q.failure, first
}

// removePendingLocked removes and returns the operations that the committer has not taken.
func (q *queue) removePendingLocked() []*op {
	ops := q.pending
	q.pending = nil
	q.releaseBytesLocked(ops)
	return ops
}

// startHang makes the queue reject operations with err until endHang. A queue that has failed keeps
// its error, and starts a hang only if an operation is in flight. startHang returns the waiting
// operations, which the caller must fail with reason. An operation that is being applied is left for
// the next call.
func (q *queue) startHang(err error) (released []*op, reason error, isNew bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	mayCommit := q.failure == nil || len(q.inflight) > 0
	isNew = q.hang == nil && mayCommit
	if isNew {
		q.hang = err
	}

	for _, o := range q.inflight {
		if o.claim.release() {
			released = append(released, o)
		}
	}
	released = append(released, q.removePendingLocked()...)
	return released, cmp.Or(q.failure, q.hang), isNew
}

// endHang ends a hang if no operation is in flight, and reports whether it did.
func (q *queue) endHang() bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.hang == nil || len(q.inflight) > 0 {
		return false
	}
	q.hang = nil
	return true
}

// unsettled returns the error of the current hang, or nil. isDraining reports whether the queue has
// failed, but still has operations in flight.
func (q *queue) unsettled() (isDraining bool, hang error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failure != nil && len(q.inflight) > 0, q.hang
}

// hangErr returns the error of the current hang, or nil.
func (q *queue) hangErr() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hang
}

// setStalled sets whether push rejects writes with ErrBusy because compactions are behind.
func (q *queue) setStalled(stalled bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stalled = stalled
}

// failureErr returns the error with which the queue has failed, or nil.
func (q *queue) failureErr() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.failure
}

// close rejects further operations and wakes the committer. Queued operations are still processed.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.hasWork.Broadcast()
}

// size returns the number and total size of the pending and in-flight operations, and the size of the large ones.
func (q *queue) size() (ops int, bytes, largeBytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.pending) + len(q.inflight), q.small.used + q.large.used, q.large.used
}
