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
	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
)

// Send can return these errors in addition to those of the call. Match them with errors.Is.
var (
	// ErrBusy means that the member rejected a batch several times in a row because it was
	// overloaded.
	ErrBusy = errors.New("transfer: the member is busy")
	// ErrRing means that the member rejected a batch because of the sender's ring version.
	ErrRing = errors.New("transfer: the member has a different ring version")
)

// SenderConfig configures a Sender. All fields are required.
type SenderConfig struct {
	Call cluster.Call
	// Version returns the version of this node's ring.
	Version func() uint64
	// Wait blocks until n more objects may be sent. An error aborts the Send.
	Wait func(ctx context.Context, n int) error
}

// SenderStats holds the counters of a Sender since it was created.
type SenderStats struct {
	Acked  uint64 // items that the receivers stored
	Bytes  uint64 // the total size of the accepted batches
	Failed uint64 // calls without a valid response
}

// Sender sends items to members. It is safe for concurrent use.
type Sender struct {
	cfg   SenderConfig
	stats struct{ acked, bytes, failed atomic.Uint64 }

	inFlight cluster.InFlight // batches in flight, by ring version

	mu          sync.Mutex
	pausedUntil map[string]time.Time // when each paused member may receive the next batch
}

// NewSender returns a Sender.
func NewSender(cfg SenderConfig) *Sender {
	return &Sender{cfg: cfg, pausedUntil: make(map[string]time.Time)}
}

// callTimeout limits one call, in addition to the transfer time of its batch.
const callTimeout = 10 * time.Second

// maxBusyAttempts is the number of times that a batch is sent to a busy member before Send fails.
const maxBusyAttempts = 8

// Send sends the items to a member in sequential batches. Each batch waits for the local throttle,
// and for any pause that the member has requested. acked[i] is true if the member has confirmed
// that it stored items[i].
//
// The error is nil if and only if all items are acknowledged. A *[cluster.RefusedError] means that
// the member responded to all batches, but did not store all items. After any other error (the
// call's, ctx's, [ErrBusy], [ErrRing] or [ErrMalformed]), the failed batch and all later ones are
// unacknowledged, although the member may have stored the failed batch.
func (s *Sender) Send(ctx context.Context, member string, items []cluster.Item) (acked []bool, err error) {
	return s.SendAs(ctx, member, items, func() cluster.Kind { return cluster.KindTransfer })
}

// SendAs is like Send, but calls kind for the message kind of each batch, after it has chosen the batch's ring version.
func (s *Sender) SendAs(ctx context.Context, member string, items []cluster.Item, kind func() cluster.Kind) (acked []bool, err error) {
	acked = make([]bool, len(items))
	var partial *cluster.RefusedError
	for from := 0; from < len(items); {
		n, size := nextBatch(items[from:])
		resp, err := s.sendBatch(ctx, member, items[from:from+n], size, kind)
		if err != nil {
			return acked, fmt.Errorf("send %d objects to member %s: %w", n, member, err)
		}
		partial = resp.recordAcks(acked[from:from+n], member, partial)
		from += n
	}
	if partial != nil {
		return acked, partial // A nil *RefusedError would be a non-nil error.
	}
	return acked, nil
}

// countStored returns the number of items that the receiver has stored.
func (resp response) countStored() uint64 {
	n := uint64(0)
	for _, item := range resp.items {
		if item == itemStored {
			n++
		}
	}
	return n
}

// recordAcks sets acked for each item of the batch. It counts the items that were not stored in
// partial, which it allocates if necessary and returns.
func (resp response) recordAcks(acked []bool, member string, partial *cluster.RefusedError) *cluster.RefusedError {
	for i, o := range resp.items {
		acked[i] = o == itemStored
		if acked[i] {
			continue
		}
		if partial == nil {
			partial = &cluster.RefusedError{Member: member, Text: resp.text}
		}
		if o == itemRefused {
			partial.Refused++
		} else {
			partial.Failed++
		}
	}
	return partial
}

// sendBatch waits for the throttle and for the member's pause, and sends one batch, whose encoded
// size is at most size. It records the next pause that the member requests, and retries while the
// member is busy, up to maxBusyAttempts.
func (s *Sender) sendBatch(ctx context.Context, member string, items []cluster.Item, size int, kind func() cluster.Kind) (response, error) {
	if err := s.cfg.Wait(ctx, throttle.Cost(len(items), size)); err != nil {
		return response{}, err
	}
	version := s.startBatch()
	defer s.inFlight.End(version)
	payload := encodeBatch(version, items, size)
	for attempt := 1; ; attempt++ {
		if err := s.awaitPause(ctx, member); err != nil {
			return response{}, err
		}
		resp, err := s.callMember(ctx, member, kind(), payload, len(items))
		if err != nil {
			s.stats.failed.Add(1)
			return response{}, err
		}
		if resp.status == batchBusy {
			// Add jitter, so that rejected senders do not all retry at the same time.
			resp.pause += rand.N(resp.pause + time.Millisecond)
		}
		s.extendPause(member, resp.pause)
		switch {
		case resp.status == batchWrongRing:
			return response{}, fmt.Errorf("%w: %d, %s", ErrRing, resp.version, resp.text)
		case resp.status == batchAccepted:
			s.stats.bytes.Add(uint64(len(payload)))
			s.stats.acked.Add(resp.countStored())
			return resp, nil
		case attempt == maxBusyAttempts:
			return response{}, fmt.Errorf("%w: %s", ErrBusy, resp.text)
		}
	}
}

// startBatch registers a batch as in flight, and returns the ring version under which it must be
// sent. The caller must call s.inFlight.End with that version.
func (s *Sender) startBatch() uint64 {
	for {
		version := s.cfg.Version()
		if s.inFlight.Begin(version); s.cfg.Version() == version {
			return version
		}
		s.inFlight.End(version) // The ring has changed in the meantime. See [cluster.InFlight].
	}
}

// Drained reports whether all batches that started under a ring older than version have finished.
// version must be the current ring version.
func (s *Sender) Drained(version uint64) bool { return s.inFlight.Drained(version) }

// callMember makes one attempt to send an encoded batch of the given number of items, and decodes
// the response.
func (s *Sender) callMember(ctx context.Context, member string, kind cluster.Kind, payload []byte, items int) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout+valuesize.TransferTime(int64(len(payload))))
	defer cancel()
	b, err := s.cfg.Call(ctx, member, kind, payload)
	if err != nil {
		return response{}, err
	}
	return decodeResponse(b, items)
}

// extendPause records that the member must not receive a batch for at least d.
func (s *Sender) extendPause(member string, d time.Duration) {
	if d <= 0 {
		return
	}
	until := time.Now().Add(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	if until.After(s.pausedUntil[member]) {
		s.pausedUntil[member] = until
	}
}

// awaitPause blocks until the member's pause is over, including any extension during the wait.
func (s *Sender) awaitPause(ctx context.Context, member string) error {
	for {
		s.mu.Lock()
		left := time.Until(s.pausedUntil[member])
		if left <= 0 {
			delete(s.pausedUntil, member)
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

// Stats returns a snapshot of the counters.
func (s *Sender) Stats() SenderStats {
	return SenderStats{Acked: s.stats.acked.Load(), Bytes: s.stats.bytes.Load(), Failed: s.stats.failed.Load()}
}
