package replica

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Store is the node's store: see package storage.
type Store interface {
	Get(storage.Key) (vclock.Object, error)
	GetCached(storage.Key) (o vclock.Object, ok bool)  // Get for an object in memory; never blocks
	CachedDigest(storage.Key) (digest uint64, ok bool) // likewise
	Put(storage.Put)
	Merge(storage.Merge)
	// Did reports whether the write is part of the object that was read under the key.
	Did(k storage.Key, id vclock.RequestID, o vclock.Object) bool
}

// maxReads bounds the reads under way. Coordinator and transport bound the requests, but when a
// request has timed out, its read may still wait for a disk that hangs. Further reads are refused
// as Busy.
const maxReads = 16384

// maxIdle bounds the goroutines that wait for the next read; their stacks take some 2 MiB. Others
// end after their read.
const maxIdle = 256

// Local is this node's replica. It is safe for concurrent use; Close waits for its reads. It
// ignores budgets: a late answer of the store is still of use, and the caller keeps the time.
type Local struct {
	store   Store
	durable bool
	unsure  func(partition uint16) bool

	jobs    chan quorum.Read // hands a read to an idle goroutine
	readers sync.WaitGroup   // the goroutines that read

	mu struct {
		sync.Mutex
		count   int // reads under way
		readers int // goroutines, idle ones included
		closed  bool
	}
	closed atomic.Bool // set before mu.closed; read without the lock
	reads  sync.WaitGroup
	end    sync.Once
}

var _ quorum.Local = (*Local)(nil)

// NewLocal returns the replica over store. durable says whether the store acknowledges writes only
// after an fsync. unsure reports whether the node may have lost data of a partition; then its own
// copies there are not read. unsure must be cheap, not block, and be safe for concurrent use.
func NewLocal(store Store, durable bool, unsure func(partition uint16) bool) *Local {
	return &Local{store: store, durable: durable, unsure: unsure, jobs: make(chan quorum.Read)}
}

func storeKey(t quorum.Target) storage.Key {
	return storage.Key{Partition: t.Partition, Name: t.Name, Hint: t.For}
}

// errUnsure refuses reads of a partition. Writes go on, as this node keeps what it merges from now
// on.
var errUnsure = errors.New("replica: this node is recovering and does not serve reads for the partition until anti-entropy has verified it")

// Read implements [quorum.Replica]. An object in memory is answered before Read returns. Any other
// read gets a goroutine: a slow disk must hold up neither a coordinator that has other replicas to
// ask, nor a connection. The goroutines are used again, since growing the stack of a new one costs
// half as much as the read.
func (l *Local) Read(q quorum.Read) {
	// Hints are never in the cache, and a partition in doubt is not read at all.
	if q.For == "" && !l.closed.Load() && !l.unsure(q.Partition) {
		// Asked again, as another read may have found damage meanwhile, and left an older version in memory.
		if r, ok := l.fromMemory(q); ok && !l.unsure(q.Partition) {
			q.Done(r)
			return
		}
	}
	if err := l.beginRead(); err != nil {
		q.Done(quorum.ReadReply{Err: refusal(err)})
		return
	}
	select {
	case l.jobs <- q:
	default: // no goroutine is idle
		l.startReader(q)
	}
}

// fromMemory answers a read of an own copy if that needs no disk.
func (l *Local) fromMemory(q quorum.Read) (quorum.ReadReply, bool) {
	k := storeKey(q.Target)
	if q.Digest && !asksDid(q) {
		if digest, ok := l.store.CachedDigest(k); ok {
			return quorum.ReadReply{Digest: digest}, true
		}
	}
	o, ok := l.store.GetCached(k)
	if !ok {
		return quorum.ReadReply{}, false
	}
	return reply(q, o, l.did(q, k, o)), true
}

// startReader starts a goroutine for q and for later reads.
func (l *Local) startReader(q quorum.Read) {
	l.mu.Lock()
	l.mu.readers++
	l.mu.Unlock()
	l.readers.Go(func() {
		l.read(q)
		for l.endRead() {
			// Close closes jobs when no read is left.
			q, open := <-l.jobs
			if !open {
				return
			}
			l.read(q)
		}
	})
}

// read reads from the store, on one of the readers' goroutines.
func (l *Local) read(q quorum.Read) {
	o, did, err := l.get(q)
	if err != nil {
		q.Done(quorum.ReadReply{Err: refusal(err)})
		return
	}
	q.Done(reply(q, o, did))
}

// did returns the answer to Read.Did for an object that was read under k.
func (l *Local) did(q quorum.Read, k storage.Key, o vclock.Object) bool {
	return asksDid(q) && l.store.Did(k, q.Did, o)
}

func reply(q quorum.Read, o vclock.Object, did bool) quorum.ReadReply {
	a := quorum.ReadReply{Object: o, Missing: o.Missing(), Did: did, Digest: o.Digest()}
	// The coordinator compares digests first. It asks for the object only if they differ.
	if q.Digest {
		a.Object = vclock.Object{}
	}
	return a
}

// get returns the node's own copy. When the node stands in for an owner, get merges the hints for
// all owners of the key: if several are away, the newest write may be in the hint for any of them.
func (l *Local) get(q quorum.Read) (o vclock.Object, did bool, err error) {
	if q.For == "" {
		if l.unsure(q.Partition) {
			return vclock.Object{}, false, errUnsure
		}
		k := storeKey(q.Target)
		o, err = l.store.Get(k)
		// Asked again, as this very read may have found the damage.
		if l.unsure(q.Partition) {
			return vclock.Object{}, false, errUnsure
		}
		return o, l.did(q, k, o), err
	}
	for _, owner := range q.Owners {
		k := storage.Key{Partition: q.Partition, Name: q.Name, Hint: owner}
		hint, err := l.store.Get(k)
		if err != nil {
			return vclock.Object{}, false, err
		}
		o, _ = vclock.MergeOrLater(o, hint)
		did = did || l.did(q, k, hint)
	}
	return o, did, nil
}

// beginRead counts a read, or refuses it.
func (l *Local) beginRead() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return storage.ErrClosed
	case l.mu.count == maxReads:
		return fmt.Errorf("%w: %d reads are in flight", storage.ErrBusy, maxReads)
	}
	l.mu.count++
	l.reads.Add(1)
	return nil
}

// endRead ends a read. It reports whether the goroutine is to wait for another one.
func (l *Local) endRead() bool {
	l.mu.Lock()
	l.mu.count--
	// This goroutine is idle now, and counted among them.
	stay := l.mu.readers-l.mu.count <= maxIdle
	if !stay {
		l.mu.readers--
	}
	l.mu.Unlock()
	l.reads.Done()
	return stay
}

// Merge implements [quorum.Replica].
func (l *Local) Merge(m quorum.Merge) {
	l.store.Merge(storage.Merge{Key: storeKey(m.Target), Object: m.Object, Done: func(err error) {
		m.Done(l.reply(err))
	}})
}

// Mint implements [quorum.Local]. If the store knows the request id, it mints nothing and returns
// the object as it is. If the id belongs to another write, Mint refuses this one.
//
// Example of another write: a client sends "a" with id 7 and later "b" with id 7. Without this
// check the second one would be taken for a retry, and "b" would be acknowledged and lost.
func (l *Local) Mint(m quorum.Mint) {
	l.store.Put(storage.Put{Key: storeKey(m.Target), Write: m.Write,
		Minted: func(o vclock.Object) {
			if !o.Contradicts(&m.Write) {
				m.Minted(o)
			}
		},
		Done: func(o vclock.Object, err error) {
			if err == nil && o.Contradicts(&m.Write) {
				m.Done(o, quorum.WriteReply{Err: errOtherWrite})
				return
			}
			m.Done(o, l.reply(err))
		}})
}

var errOtherWrite = &quorum.RefusedError{
	Reason: quorum.OtherWrite, Text: "replica: the request id was already used for a different write to this key",
}

// Forward implements [quorum.Replica]. A coordinator forwards only because its own replica
// cannot take the write, so this one refuses.
func (l *Local) Forward(f quorum.Forward) {
	f.Done(quorum.PutResult{}, &quorum.RefusedError{
		Reason: quorum.WrongRing, Text: "replica: a node cannot forward a write to itself",
	})
}

// Close refuses further reads and waits for those under way. It may be called again. Writes end
// when the store is closed.
func (l *Local) Close() {
	l.closed.Store(true)
	l.mu.Lock()
	l.mu.closed = true
	l.mu.Unlock()
	// Until then a read may still be handed over through jobs.
	l.reads.Wait()
	l.end.Do(func() { close(l.jobs) })
	l.readers.Wait()
}

func (l *Local) reply(err error) quorum.WriteReply {
	if err != nil {
		return quorum.WriteReply{Err: refusal(err)}
	}
	return quorum.WriteReply{Durable: l.durable}
}

// refusal translates an error of the store for the coordinator.
func refusal(err error) error {
	reason := quorum.Failed
	var large *storage.TooLargeError
	var many *storage.TooManySiblingsError
	switch {
	case errors.As(err, &large):
		reason = quorum.TooLarge
	case errors.As(err, &many):
		reason = quorum.TooManySiblings
	case errors.Is(err, storage.ErrFenced), errors.Is(err, storage.ErrClosed):
		reason = quorum.StorageDown
	case errors.Is(err, storage.ErrBusy):
		reason = quorum.Busy
	case errors.Is(err, storage.ErrCorrupt):
		reason = quorum.Corrupt
	case errors.Is(err, storage.ErrHintsFull):
		reason = quorum.HintsFull
	case errors.Is(err, errUnsure):
		reason = quorum.Unsure
	}
	return &quorum.RefusedError{Reason: reason, Text: err.Error()}
}
