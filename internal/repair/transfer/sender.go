package transfer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
)

// The errors of a Send, besides those of the call itself. Match them with errors.Is.
var (
	// ErrBusy means that the member refused the batch several times in a row, as it had too much to
	// do.
	ErrBusy = errors.New("transfer: the member is busy")
	// ErrRing means that the member's ring has another version than the sender's.
	ErrRing = errors.New("transfer: the member has a different ring version")
)

// SenderConfig connects a Sender. All fields but Timeout are required.
type SenderConfig struct {
	Call cluster.Call
	// Version returns the version of this node's ring.
	Version func() uint64
	// Wait blocks until n more objects may be sent. An error ends the Send.
	Wait func(ctx context.Context, n int) error
	// Timeout bounds one call, which gets one more second per MiB; 10 s.
	Timeout time.Duration
}

// SenderStats count what a Sender did since it was made.
type SenderStats struct {
	Batches uint64 // that were answered, busy ones not counted
	Acked   uint64 // items that the receivers stored
	Bytes   uint64 // of those batches
	Busy    uint64 // batches that were refused for now
	Failed  uint64 // calls without a usable answer
}

// Sender sends items to members. It is safe for concurrent use.
type Sender struct {
	cfg   SenderConfig
	stats struct{ batches, acked, bytes, busy, failed atomic.Uint64 }

	open cluster.UnderWay // batches

	mu     sync.Mutex
	paused map[string]time.Time // when each paused member may get the next batch
}

// NewSender returns a Sender.
func NewSender(cfg SenderConfig) *Sender {
	if cfg.Timeout <= 0 {
		cfg.Timeout = 10 * time.Second
	}
	return &Sender{cfg: cfg, paused: make(map[string]time.Time)}
}

// maxBusy is how often a batch is offered to a busy member before the Send fails.
const maxBusy = 8

// Send sends the items to the member in batches, one after the other, each when the member's pause
// is over and the sender's pace allows it. acked has an entry for each item: true if the member has
// answered that its store has the item.
//
// The error is nil if and only if all items are acknowledged. A *[cluster.RefusedError] means that
// all were answered but not all stored. After any other error (the call's, [ErrBusy], [ErrRing],
// [ErrMalformed], ctx's) the items of the failed batch and those after it are not acknowledged; the
// member may have stored the ones of the failed batch nevertheless.
func (s *Sender) Send(ctx context.Context, member string, items []cluster.Item) (acked []bool, err error) {
	acked = make([]bool, len(items))
	var partial *cluster.RefusedError
	for from := 0; from < len(items); {
		n, size := nextBatch(items[from:])
		a, err := s.sendBatch(ctx, member, items[from:from+n], size)
		if err != nil {
			return acked, fmt.Errorf("send %d objects to member %s: %w", n, member, err)
		}
		partial = a.addTo(acked[from:from+n], member, partial)
		from += n
	}
	if partial != nil {
		return acked, partial // never a nil pointer: as an error that would not be nil
	}
	return acked, nil
}

// count returns how many items ended as o.
func (a answer) count(o outcome) uint64 {
	n := uint64(0)
	for _, item := range a.items {
		if item == o {
			n++
		}
	}
	return n
}

// addTo marks the acknowledged items and counts the others in partial.
func (a answer) addTo(acked []bool, member string, partial *cluster.RefusedError) *cluster.RefusedError {
	for i, o := range a.items {
		acked[i] = o == stored
		if acked[i] {
			continue
		}
		if partial == nil {
			partial = &cluster.RefusedError{Member: member, Text: a.text}
		}
		if o == refused {
			partial.Refused++
		} else {
			partial.Failed++
		}
	}
	return partial
}

// sendBatch sends one batch, again and again while the member is busy.
func (s *Sender) sendBatch(ctx context.Context, member string, items []cluster.Item, size int) (answer, error) {
	if err := s.cfg.Wait(ctx, cost(len(items), size)); err != nil {
		return answer{}, err
	}
	version := s.begin()
	defer s.open.End(version)
	payload := encodeBatch(version, items, size)
	for try := 1; ; try++ {
		if err := s.awaitPause(ctx, member); err != nil {
			return answer{}, err
		}
		a, err := s.call(ctx, member, payload, len(items))
		if err != nil {
			s.stats.failed.Add(1)
			return answer{}, err
		}
		if a.verdict == busy {
			// Random, so that the refused senders do not all come back at the same time.
			a.pause += rand.N(a.pause + time.Millisecond)
		}
		s.pause(member, a.pause)
		switch {
		case a.verdict == otherRing:
			return answer{}, fmt.Errorf("%w: %d, %s", ErrRing, a.version, a.text)
		case a.verdict == accepted:
			s.stats.batches.Add(1)
			s.stats.bytes.Add(uint64(len(payload)))
			s.stats.acked.Add(a.count(stored))
			return a, nil
		case try == maxBusy:
			return answer{}, fmt.Errorf("%w: %s", ErrBusy, a.text)
		}
		s.stats.busy.Add(1)
	}
}

// begin counts a batch and returns the ring version that it is sent under.
func (s *Sender) begin() uint64 {
	for {
		version := s.cfg.Version()
		if s.open.Begin(version); s.cfg.Version() == version {
			return version
		}
		s.open.End(version) // the ring has changed meanwhile, see [cluster.UnderWay]
	}
}

// Drained reports whether no batch is on its way that began under an older ring than that of this version, which is
// the present one.
func (s *Sender) Drained(version uint64) bool { return s.open.Drained(version) }

func (s *Sender) call(ctx context.Context, member string, payload []byte, items int) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout+time.Duration(len(payload)>>20)*time.Second)
	defer cancel()
	b, err := s.cfg.Call(ctx, member, cluster.KindItems, payload)
	if err != nil {
		return answer{}, err
	}
	return decodeAnswer(b, items)
}

// pause notes that the member wants nothing for this long.
func (s *Sender) pause(member string, d time.Duration) {
	if d <= 0 {
		return
	}
	until := time.Now().Add(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	if until.After(s.paused[member]) {
		s.paused[member] = until
	}
}

// awaitPause waits until the member's pause is over, also when it is prolonged meanwhile.
func (s *Sender) awaitPause(ctx context.Context, member string) error {
	for {
		s.mu.Lock()
		left := time.Until(s.paused[member])
		if left <= 0 {
			delete(s.paused, member)
		}
		s.mu.Unlock()
		if left <= 0 {
			return ctx.Err()
		}
		if err := timeutil.Sleep(ctx, left); err != nil {
			return err
		}
	}
}

// Stats returns the counters.
func (s *Sender) Stats() SenderStats {
	return SenderStats{
		Batches: s.stats.batches.Load(), Acked: s.stats.acked.Load(), Bytes: s.stats.bytes.Load(),
		Busy: s.stats.busy.Load(), Failed: s.stats.failed.Load(),
	}
}
