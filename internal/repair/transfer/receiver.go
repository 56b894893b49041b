package transfer

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// Store stores the items that arrive.
type Store interface {
	// Merge merges o into this node's copy of the key. It must not block. done is called once, from
	// any goroutine, with nil when everything in o is durable here.
	Merge(partition uint16, name string, o vclock.Object, done func(error))
}

// ReceiverConfig connects and bounds a Receiver. View, Store and Pause are required.
type ReceiverConfig struct {
	View  func() *cluster.View // nil before there is a ring
	Store Store
	// Pause counts n objects as received and returns how long their sender is to wait. It must not
	// block. Pause(0) returns how long senders have to wait already.
	Pause      func(n int) time.Duration
	MaxBatches int   // merged at once; 32
	MaxBytes   int64 // payload of these batches; 64 MiB
}

// ReceiverStats count what a Receiver did since it was made.
type ReceiverStats struct {
	Stored  uint64 // items
	Refused uint64 // items that this node does not own
	Failed  uint64 // items that the store refused
	Busy    uint64 // batches turned away because too much was under way
	Ring    uint64 // batches turned away because they were of another ring version
}

// Receiver serves batches. It is safe for concurrent use.
type Receiver struct {
	cfg   ReceiverConfig
	stats struct{ stored, refused, failed, busy, ring atomic.Uint64 }

	mu      sync.Mutex
	batches int
	bytes   int64
}

// NewReceiver returns a Receiver.
func NewReceiver(cfg ReceiverConfig) *Receiver {
	if cfg.MaxBatches <= 0 {
		cfg.MaxBatches = 32
	}
	if cfg.MaxBytes <= 0 {
		cfg.MaxBytes = 64 << 20
	}
	return &Receiver{cfg: cfg}
}

const (
	// maxOwed is how long senders may have to wait before new batches are refused. It is below the
	// longest pause that a throttle counts, so the account stays exact.
	maxOwed = 3 * time.Second
	// fullPause is the least wait of a sender whose batch was refused because too much was under
	// way.
	fullPause = 100 * time.Millisecond
)

// Serve answers one batch. reply is called exactly once, possibly before Serve returns, with the
// answer or with an error that wraps [ErrMalformed]. Until then payload must not change.
//
// Serve does not block, so it may run on the goroutine that reads a connection; decoding a batch
// takes 0.2 ms.
func (r *Receiver) Serve(payload []byte, reply func([]byte, error)) {
	if pause := r.admit(len(payload)); pause > 0 {
		r.stats.busy.Add(1)
		reply(answer{verdict: busy, pause: pause, text: "too many transfers are in progress"}.encode(), nil)
		return
	}
	version, items, err := decodeBatch(payload)
	if err != nil {
		r.release(len(payload))
		reply(nil, err)
		return
	}
	view := r.cfg.View()
	if view == nil || view.At(version) == nil {
		r.release(len(payload))
		r.stats.ring.Add(1)
		reply(otherRingAnswer(view, version).encode(), nil)
		return
	}
	b := &batch{r: r, size: len(payload), reply: reply, began: time.Now()}
	b.answer = answer{version: version, items: make([]outcome, len(items))}
	b.pause = r.cfg.Pause(cost(len(items), len(payload)))
	b.open.Store(int64(len(items)))
	by := view.At(version) // the ring that the sender had
	for i := range items {
		it := &items[i]
		if !view.Holds(by, it.Partition, it.Name, it.N) {
			b.record(i, refused, fmt.Errorf("this node does not own partition %d with n=%d in ring version %d",
				it.Partition, it.N, version))
			continue
		}
		r.cfg.Store.Merge(it.Partition, it.Name, it.Object, func(err error) {
			if err != nil {
				b.record(i, failed, err)
				return
			}
			b.record(i, stored, nil)
		})
	}
}

// otherRingAnswer refuses a batch of another ring version.
func otherRingAnswer(view *cluster.View, version uint64) answer {
	a := answer{verdict: otherRing, text: "this node has no ring yet"}
	if view != nil {
		a.version = view.Ring.Version()
		a.text = fmt.Sprintf("the batch uses ring version %d, but this node has version %d", version, a.version)
	}
	return a
}

// admit reserves memory for a batch of so many bytes, or returns how long its sender is to wait.
// This protects the memory and the store's queue from many senders at once. A lone batch may have
// any size.
func (r *Receiver) admit(size int) time.Duration {
	owed := r.cfg.Pause(0)
	r.mu.Lock()
	defer r.mu.Unlock()
	if owed > maxOwed || r.batches >= r.cfg.MaxBatches || r.batches > 0 && r.bytes+int64(size) > r.cfg.MaxBytes {
		return max(owed, fullPause)
	}
	r.batches++
	r.bytes += int64(size)
	return 0
}

// release gives back what admit has reserved.
func (r *Receiver) release(size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.batches--
	r.bytes -= int64(size)
}

// batch is one batch whose items are being merged. Each outcome is written once. The goroutine that
// records the last one sees them all, and replies.
type batch struct {
	r     *Receiver
	size  int
	reply func([]byte, error)
	began time.Time
	open  atomic.Int64 // items without an outcome

	textOnce sync.Once
	answer
}

// record stores the outcome of one item, and replies after the last one.
func (b *batch) record(i int, o outcome, err error) {
	b.items[i] = o
	if err != nil {
		b.textOnce.Do(func() { b.text = err.Error() })
	}
	if b.open.Add(-1) > 0 {
		return
	}
	b.r.release(b.size)
	b.r.stats.stored.Add(b.count(stored))
	b.r.stats.refused.Add(b.count(refused))
	b.r.stats.failed.Add(b.count(failed))
	b.pause -= time.Since(b.began) // the sender has waited this long already
	b.reply(b.encode(), nil)
}

// Stats returns the counters.
func (r *Receiver) Stats() ReceiverStats {
	return ReceiverStats{
		Stored: r.stats.stored.Load(), Refused: r.stats.refused.Load(), Failed: r.stats.failed.Load(),
		Busy: r.stats.busy.Load(), Ring: r.stats.ring.Load(),
	}
}
