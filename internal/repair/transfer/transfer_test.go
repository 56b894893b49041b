package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

func TestSendStoresAndAcknowledges(t *testing.T) {
	m := &memStore{}
	s := senderTo(newTestReceiver(m, currentView))
	call, batches := s.cfg.Call, 0
	s.cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
		batches++
		return call(ctx, member, kind, payload)
	}
	items := itemsOf(600, 100)
	acked, err := s.Send(t.Context(), "b", items)
	if err != nil || slices.Contains(acked, false) || len(acked) != 600 {
		t.Fatalf("%v, %d acknowledged", err, len(acked))
	}
	for i := range items {
		if !m.objects[items[i].Name].Equal(items[i].Object) {
			t.Fatalf("item %d did not arrive as it was", i)
		}
	}
	if st := s.Stats(); batches != 3 || st != (SenderStats{Acked: 600, Bytes: st.Bytes}) || st.Bytes == 0 {
		t.Errorf("%d batches, %+v", batches, st)
	}
	if acked, err := s.Send(t.Context(), "b", nil); err != nil || len(acked) != 0 {
		t.Errorf("nothing to send: %v, %v", acked, err)
	}
}

// Within one batch, some items are stored, some are refused, and some fail.
func TestPartiallyStoredBatch(t *testing.T) {
	m := &memStore{refuse: func(name string) error {
		if strings.HasSuffix(name, "5") {
			return errors.New("disk on fire")
		}
		return nil
	}}
	r := newTestReceiver(m, currentView)
	items := itemsOf(301, 10)
	for _, i := range []int{2, 3, 300} {
		items[i].Partition ^= 1 // The partition no longer matches the name.
	}
	acked, err := senderTo(r).Send(t.Context(), "b", items)
	var partial *cluster.RefusedError
	if !errors.As(err, &partial) || partial.Refused != 3 || partial.Failed != 30 || partial.Member != "b" {
		t.Fatalf("%v: %+v", err, partial)
	}
	for i, ok := range acked {
		if ok != m.has(items[i].Name) {
			t.Errorf("item %d: acknowledged %v, stored %v", i, ok, !ok)
		}
	}
	if st := r.Stats(); st != (ReceiverStats{Stored: 268}) {
		t.Errorf("%+v", st)
	}
}

func TestWrongRingVersionIsRejected(t *testing.T) {
	for name, v := range map[string]*cluster.View{"newer": viewOf(8), "older": viewOf(6), "none": nil} {
		m := &memStore{}
		acked, err := senderTo(newTestReceiver(m, v)).Send(t.Context(), "b", itemsOf(3, 10))
		if !errors.Is(err, ErrRing) || slices.Contains(acked, true) || m.merges != 0 {
			t.Errorf("%s: %v, %v, %d merges", name, acked, err, m.merges)
		}
	}
}

// The sender may still have the previous ring. The receiver accepts the keys that it owned in that
// ring, even if it has left since, because a late hint may be the only copy of a write.
func TestPreviousRingIsAccepted(t *testing.T) {
	d := currentView.Ring.Document()
	d.Version++
	d.Members[0].Status = ring.StatusLeft
	d.Members = append(d.Members, ring.Member{UUID: "c", Name: "c", Weight: 1, Status: ring.StatusMember})
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	v := cluster.View{Ring: r, Before: currentView.Ring}
	m := &memStore{}
	s := senderTo(newTestReceiver(m, &v))
	if _, err := s.Send(t.Context(), "b", itemsOf(3, 10)); err != nil || m.count() != 3 {
		t.Errorf("%v, %d items are stored", err, m.count())
	}
	if !s.Drained(8) {
		t.Error("Drained is false although no batch is in flight")
	}
	s.inFlight.Begin(7)
	if s.Drained(8) || !s.Drained(7) {
		t.Error("Drained is wrong while a batch of the previous ring is in flight")
	}
}

// Whatever goes wrong with the response to the second batch, only the first batch is acknowledged.
func TestUnconfirmedIsNotAcknowledged(t *testing.T) {
	gone := errors.New("gone")
	for name, corrupt := range map[string]func([]byte) ([]byte, error){
		"lost":             func([]byte) ([]byte, error) { return nil, gone },
		"empty":            func([]byte) ([]byte, error) { return nil, nil },
		"cut short":        func(b []byte) ([]byte, error) { return b[:len(b)-1], nil },
		"too long":         func(b []byte) ([]byte, error) { return append(b, 0), nil },
		"for fewer items":  func([]byte) ([]byte, error) { return response{items: make([]outcome, 43)}.encode(), nil },
		"for more items":   func([]byte) ([]byte, error) { return response{items: make([]outcome, 45)}.encode(), nil },
		"unknown outcome":  func(b []byte) ([]byte, error) { b[5] = 99; return b, nil },
		"another protocol": func(b []byte) ([]byte, error) { b[0] = 2; return b, nil },
	} {
		m, calls := &memStore{}, 0
		r := newTestReceiver(m, currentView)
		s := senderTo(r)
		s.cfg.Call = func(ctx context.Context, _ string, _ cluster.Kind, payload []byte) ([]byte, error) {
			b, err := serveAndWait(ctx, r, payload)
			if calls++; calls == 2 {
				return corrupt(b)
			}
			return b, err
		}
		acked, err := s.Send(t.Context(), "b", itemsOf(300, 10))
		if err == nil || !errors.Is(err, gone) && !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
		for i, ok := range acked {
			if ok != (i < 256) {
				t.Fatalf("%s: item %d acknowledged: %v", name, i, ok)
			}
		}
		if calls != 2 || s.Stats().Failed != 1 {
			t.Errorf("%s: %d calls, %+v", name, calls, s.Stats())
		}
	}
}

func TestMalformedRequest(t *testing.T) {
	r := newTestReceiver(&memStore{}, currentView)
	for range 100 { // A leak of capacity per request would exhaust the receiver.
		if b, err := serveAndWait(t.Context(), r, []byte("nonsense")); b != nil || !errors.Is(err, ErrMalformed) {
			t.Fatalf("%x, %v", b, err)
		}
	}
	if _, err := senderTo(r).Send(t.Context(), "b", itemsOf(1, 1)); err != nil {
		t.Error(err)
	}
}

func TestUnresponsiveMemberTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memStore{hold: true}
		s := senderTo(newTestReceiver(m, currentView))
		start := time.Now()
		acked, err := s.Send(t.Context(), "b", itemsOf(2, 10))
		if !errors.Is(err, context.DeadlineExceeded) || slices.Contains(acked, true) ||
			time.Since(start) != 10*time.Second {
			t.Errorf("%v, %v after %v", acked, err, time.Since(start))
		}
		for _, done := range m.held { // The late response is discarded.
			done(nil)
		}
	})
}

// Batches beyond the limits are rejected without being stored, and the sender retries until they
// are accepted.
func TestReceiverIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Three rounds of this delay are shorter than a sender's retries, which last at least seven
		// pauses of 100 ms.
		m := &memStore{delay: 200 * time.Millisecond}
		r := NewReceiver(ReceiverConfig{View: func() *cluster.View { return currentView }, Store: m, Pause: noPause,
			MaxBatches: 2, MaxBytes: 4000})
		var wg sync.WaitGroup
		for i := range 5 {
			wg.Go(func() {
				// Each batch has its own Sender, so that a pause for one does not affect the
				// others.
				if _, err := senderTo(r).Send(t.Context(), "b", []cluster.Item{item(i, 1900)}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if n := m.count(); n != 2 {
			t.Errorf("%d batches in flight, but the limit is 2", n)
		}
		wg.Wait()
		if n := m.count(); n != 5 || r.Stats().Busy == 0 {
			t.Errorf("%d of 5 batches arrived, %+v", n, r.Stats())
		}
		if _, err := senderTo(r).Send(t.Context(), "b", itemsOf(1, 5000)); err != nil {
			t.Errorf("a lone batch larger than the bound: %v", err)
		}
	})
}

func TestSendFailsIfMemberStaysBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memStore{}
		r := newTestReceiver(m, currentView)
		r.cfg.Pause = func(int) time.Duration { return maxBacklog + time.Second }
		s := senderTo(r)
		start := time.Now()
		_, err := s.Send(t.Context(), "b", itemsOf(1, 1))
		if took := time.Since(start); !errors.Is(err, ErrBusy) || m.merges != 0 || took < 7*4*time.Second ||
			took > 7*9*time.Second {
			t.Errorf("%v after %v, %d merges", err, took, m.merges)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start = time.Now()
		if _, err := s.Send(ctx, "b", itemsOf(1, 1)); !errors.Is(err, context.DeadlineExceeded) ||
			time.Since(start) != time.Second {
			t.Errorf("%v after %v: a pause outlives its context", err, time.Since(start))
		}
	})
}

// fakeThrottle limits the objects per second of all senders together.
type fakeThrottle struct {
	mu        sync.Mutex
	rate      float64
	busyUntil time.Time // the time at which the received objects are paid off
}

func (a *fakeThrottle) Pause(n int) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); a.busyUntil.Before(now) {
		a.busyUntil = now
	}
	a.busyUntil = a.busyUntil.Add(time.Duration(float64(n) / a.rate * float64(time.Second)))
	return time.Until(a.busyUntil)
}

// Several nodes with several goroutines each send to one member. Together they keep to its rate,
// and no node is starved.
func TestPauseAppliesToAllSenders(t *testing.T) {
	longtest.Heavy(t)
	for _, nodes := range longtest.SampleOf([]int{1, 12}, 3) {
		synctest.Test(t, func(t *testing.T) {
			m := &memStore{delay: 5 * time.Millisecond}
			limiter := &fakeThrottle{rate: 2000}
			r := newTestReceiver(m, currentView)
			r.cfg.Pause = limiter.Pause
			var wg sync.WaitGroup
			sent, items := make([]atomic.Int64, nodes), itemsOf(256, 10)
			const seconds = 100 // Turns are random, so in 20 s one of twelve nodes may get none.
			ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
			defer cancel()
			for i := range nodes {
				s := senderTo(r)
				for range 4 {
					wg.Go(func() {
						for ctx.Err() == nil {
							acked, err := s.Send(ctx, "b", items)
							if err == nil {
								sent[i].Add(int64(len(acked)))
							}
						}
					})
				}
			}
			wg.Wait()
			total, least := int64(0), int64(1<<62)
			for i := range sent {
				total, least = total+sent[i].Load(), min(least, sent[i].Load())
			}
			// The total may exceed the rate by the objects admitted within maxBacklog, and by one
			// batch per goroutine.
			if high := int64(2000*seconds + 2000*3 + nodes*4*256); total > high || total < 2000*seconds*9/10 {
				t.Errorf("%d nodes: %d objects in %d s at 2000/s", nodes, total, seconds)
			}
			if least == 0 {
				t.Errorf("%d nodes: one of them sent only %d of %d", nodes, least, total)
			}
			if busy, stored := r.Stats().Busy, r.Stats().Stored/256; busy > 3*stored {
				t.Errorf("%d nodes: %d batches were rejected and %d accepted", nodes, busy, stored)
			}
		})
	}
}

func TestSenderWaitsForThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := senderTo(newTestReceiver(&memStore{}, currentView))
		var charged []int
		s.cfg.Wait = func(ctx context.Context, n int) error {
			if charged = append(charged, n); len(charged) == 3 {
				return context.Canceled
			}
			return nil
		}
		items := append(itemsOf(256, 10), item(256, 1<<20), item(257, 1<<20))
		acked, err := s.Send(t.Context(), "b", items)
		if !errors.Is(err, context.Canceled) || !slices.Equal(charged, []int{256, 257, 257}) || !acked[256] ||
			acked[257] {
			t.Errorf("%v, charged %v", err, charged)
		}
	})
}

func BenchmarkCodec(b *testing.B) {
	items := itemsOf(235, 1024)
	_, size := nextBatch(items)
	payload := encodeBatch(7, items, size)
	b.Run("encode/items=235", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(len(payload)))
		for b.Loop() {
			_, size := nextBatch(items)
			encodeBatch(7, items, size)
		}
	})
	b.Run("decode/items=235", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(len(payload)))
		for b.Loop() {
			if _, _, err := decodeBatch(payload); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkSend(b *testing.B) {
	b.ReportAllocs()
	items := itemsOf(256, 900)
	s := senderTo(newTestReceiver(&memStore{}, currentView))
	for b.Loop() {
		if _, err := s.Send(b.Context(), "b", items); err != nil {
			b.Fatal(err)
		}
	}
}
