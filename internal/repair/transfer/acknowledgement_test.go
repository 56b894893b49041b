package transfer

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

var errDisk = errors.New("the disk has failed")

func TestResponseWaitsForEveryMergeInAnyOrder(t *testing.T) {
	m := &memStore{hold: true}
	var responses [][]byte
	newTestReceiver(m, currentView).Serve(encodeBatch(7, itemsOf(3, 1), 0), m.Merge, func(b []byte, _ error) {
		responses = append(responses, b)
	})

	m.held[2](nil)
	m.held[1](nil)
	if len(responses) > 0 {
		t.Fatal("the receiver has responded while a merge is pending")
	}

	m.held[0](errDisk)
	got, err := decodeResponse(responses[0], 3)
	if err != nil || !slices.Equal(got.items, []outcome{itemFailed, itemStored, itemStored}) || got.text != errDisk.Error() {
		t.Errorf("the response is %+v, %v", got, err)
	}
}

func TestSendFailsIfOnlyAnEarlierBatchWasIncomplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := itemsOf(MaxBatchItems+1, 1)
		items[0].Partition ^= 1
		acked, err := senderTo(newTestReceiver(&memStore{}, currentView)).Send(t.Context(), "b", items)
		if err == nil || acked[0] || !acked[MaxBatchItems] {
			t.Errorf("the error is %v; the first item is acknowledged: %t, and the last: %t", err, acked[0], acked[MaxBatchItems])
		}
	})
}

func TestReceiverAcknowledgesOnlyKeysThatItOwnsUnderTheirNVal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := currentView.Ring.Document()
		d.Members = append(d.Members, ring.Member{UUID: "c", Name: "c", Weight: 1, Status: ring.StatusMember})
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		items := []cluster.Item{item(0, 1), item(0, 1)}
		items[0].N = 1
		secondOwner := &cluster.View{Ring: r, Self: r.Preference(items[0].Partition)[1]}

		m := &memStore{}
		acked, err := senderTo(newTestReceiver(m, secondOwner)).Send(t.Context(), "b", items)
		if err == nil || !slices.Equal(acked, []bool{false, true}) || m.merges != 1 {
			t.Errorf("got %v, %v after %d merges", acked, err, m.merges)
		}
	})
}

func TestBatchesWithAWrongRingDoNotExhaustTheReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestReceiver(&memStore{}, viewOf(8))
		for range r.cfg.MaxBatches + 1 {
			if _, err := senderTo(r).Send(t.Context(), "b", itemsOf(1, 1)); !errors.Is(err, ErrRing) {
				t.Fatalf("got %v, want %v", err, ErrRing)
			}
		}
	})
}

// A membership change goes on once the batches of the older rings have drained.
func TestBatchIsInFlightUnderTheRingThatItCarries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := senderTo(newTestReceiver(&memStore{}, currentView))
		version := uint64(5)
		s.cfg.Version = func() uint64 { // The ring changes from 6 to 7 while the batch starts.
			version = min(version+1, 7)
			return version
		}
		call := s.cfg.Call
		s.cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if !s.Drained(7) || s.Drained(8) {
				t.Error("the batch does not count as in flight under ring 7 alone")
			}
			return call(ctx, member, kind, payload)
		}

		if _, err := s.Send(t.Context(), "b", itemsOf(1, 1)); err != nil || !s.Drained(8) {
			t.Errorf("the error is %v, and the batch has drained: %t", err, s.Drained(8))
		}
	})
}

func TestEachKindHasItsOwnMergeAndIsGuardedAgainstStaleStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, server := newTestReceiver(&memStore{}, currentView), rpc.NewServer(rpc.ServerConfig{})
		r.Register(server, cluster.KindTransfer)
		r.RegisterWith(server, cluster.KindRestoreTransfer, func(_ uint16, _ string, _ vclock.Object, done func(error)) { done(errDisk) })
		s := senderTo(r)
		s.cfg.Call = server.CallLocal

		for kind, want := range map[cluster.Kind]bool{cluster.KindTransfer: true, cluster.KindRestoreTransfer: false} {
			acked, err := s.SendAs(t.Context(), "b", itemsOf(1, 1), func() cluster.Kind { return kind })
			if acked[0] != want {
				t.Errorf("kind %d: got %v, %v, want %t", kind, acked, err, want)
			}
			if _, data, _ := server.Lookup(kind); data != rpc.SendsObjects {
				t.Errorf("a stale store may send batches of kind %d", kind)
			}
		}
	})
}
