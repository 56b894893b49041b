package replica

import (
	"sync"

	"cartwheel/internal/base/sender"
	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

const (
	// maxQueuedWork limits the updates of one key in the store's queue, each of which counts with the size of the key's value.
	// Applying an update to a value of this size takes a few milliseconds.
	maxQueuedWork = 256 << 10
	// maxWaitingBytes limits the memory of the updates at the gate. Further updates that would have to wait are refused.
	maxWaitingBytes       = 16 << 20
	waitingUpdateOverhead = 1 << 10
)

// updateGate keeps the updates of one key from filling the store's queue. The cost of an update depends on the size of the
// whole value, and one goroutine applies all writes, so a burst on a large set would delay every other key.
type updateGate struct {
	submit func(quorum.Mint)

	mu           sync.Mutex
	keys         map[storage.Key]*gatedKey // the keys with updates in the store's queue
	waitingBytes int64
}

type gatedKey struct {
	queued     int // the updates that the store has neither applied nor refused
	valueBytes int // the size of the value after the latest update
	waiting    []quorum.Mint
}

func (k *gatedKey) hasRoom() bool { return k.queued == 0 || (k.queued+1)*k.valueBytes <= maxQueuedWork }

func waitingBytes(m *quorum.Mint) int64 {
	n := waitingUpdateOverhead + m.Update.Size()
	if m.Base != nil {
		n += int64(m.Base.Size())
	}
	return n
}

// enter submits an update, now or when the earlier updates of its key have been applied. It does not block.
func (g *updateGate) enter(m quorum.Mint) {
	key, size := storeKey(m.Target), waitingBytes(&m)
	g.mu.Lock()
	k := g.keys[key]
	if k == nil {
		k = &gatedKey{valueBytes: maxQueuedWork}
		g.keys[key] = k
	} else if mustWait := len(k.waiting) > 0 || !k.hasRoom(); mustWait && g.waitingBytes > 0 && g.waitingBytes+size > maxWaitingBytes {
		g.mu.Unlock()
		m.Done(vclock.Object{}, quorum.WriteReply{Err: toRefusedError(storage.ErrBusy)})
		return
	}
	k.waiting = append(k.waiting, m)
	g.waitingBytes += size
	g.admitAndUnlock(key, k)
}

// admitAndUnlock submits the waiting updates for which the key has room, and drops those whose senders have left.
func (g *updateGate) admitAndUnlock(key storage.Key, k *gatedKey) {
	for len(k.waiting) > 0 && k.hasRoom() {
		m, hasWaited := k.waiting[0], k.queued > 0 || len(k.waiting) > 1
		k.waiting[0], k.waiting = quorum.Mint{}, k.waiting[1:]
		g.waitingBytes -= waitingBytes(&m)
		k.queued++
		g.mu.Unlock()
		isAbandoned := hasWaited && sender.HasLeft(m.Sender)
		if isAbandoned {
			m.Done(vclock.Object{}, quorum.WriteReply{Err: toRefusedError(sender.ErrLeft)})
		} else {
			g.submit(g.withRelease(key, k, m))
		}
		if g.mu.Lock(); isAbandoned {
			k.queued--
		}
	}
	if k.queued == 0 && g.keys[key] == k {
		delete(g.keys, key)
	}
	g.mu.Unlock()
}

// withRelease returns m with callbacks that make room for the next update. An applied update does so before it is durable,
// so that the next update can share its sync.
func (g *updateGate) withRelease(key storage.Key, k *gatedKey, m quorum.Mint) quorum.Mint {
	minted, done, isReleased := m.Minted, m.Done, false
	release := func(o vclock.Object) {
		g.mu.Lock()
		if !isReleased {
			isReleased = true
			if k.queued--; !o.Missing() {
				k.valueBytes = int(o.ValueBytes())
			}
		}
		g.admitAndUnlock(key, k)
	}
	m.Minted = func(o vclock.Object) { minted(o); release(o) }
	m.Done = func(o vclock.Object, reply quorum.WriteReply) { release(o); done(o, reply) }
	return m
}
