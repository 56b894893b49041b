package hintedhandoff_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/hintedhandoff"
	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/repair/transfer"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// sortedHintStore stores the hints for one owner, sorted by name.
type sortedHintStore struct {
	mu    sync.Mutex
	hints []hintedhandoff.Hint
	gone  map[string]bool
}

func (s *sortedHintStore) Hints() []hintedhandoff.Count {
	s.mu.Lock()
	defer s.mu.Unlock()
	return []hintedhandoff.Count{{Owner: "b", Hints: int64(len(s.hints) - len(s.gone))}}
}

func (s *sortedHintStore) Scan(_ string, _ uint16, name string, visit func(hintedhandoff.Hint) bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, found := slices.BinarySearchFunc(s.hints, name, func(h hintedhandoff.Hint, name string) int {
		if h.Name < name {
			return -1
		} else if h.Name > name {
			return 1
		}
		return 0
	})
	if found {
		at++
	}
	for _, h := range s.hints[at:] {
		if !s.gone[h.Name] && !visit(h) {
			break
		}
	}
	return nil
}

func (s *sortedHintStore) Drop(_ string, _ uint16, name string, _ uint64, done func(bool, error)) {
	s.mu.Lock()
	s.gone[name] = true
	s.mu.Unlock()
	time.AfterFunc(5*time.Millisecond, func() { done(true, nil) })
}

// countingStore is the owner's store. It only counts the merged objects.
type countingStore struct {
	mu     sync.Mutex
	stored int
}

func (o *countingStore) Merge(_ uint16, _ string, _ vclock.Object, done func(error)) {
	time.AfterFunc(5*time.Millisecond, func() {
		o.mu.Lock()
		o.stored++
		o.mu.Unlock()
		done(nil)
	})
}

// Even when both nodes are throttled to the minimum rate, 60,000 hints of 1 KiB arrive in under a
// minute over a link with a 20 ms round trip. They must not arrive faster than that rate allows.
func TestHandoffProceedsAtMinimumRate(t *testing.T) {
	longtest.Heavy(t)
	const hints = 60000
	synctest.Test(t, func(t *testing.T) {
		r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 1, Tokens: 64,
			Members: []ring.Member{{UUID: "b", Name: "b", Weight: 1, Status: ring.StatusMember}}})
		if err != nil {
			t.Fatal(err)
		}
		object := vclock.Record{}.Put(vclock.Write{Value: make([]byte, 1024)}, vclock.NewActors(1)).Object
		s := &sortedHintStore{gone: map[string]bool{}}
		for i := range hints {
			name := ring.Key{Type: "default", Bucket: "b", Key: fmt.Sprintf("%06d", i)}.Name()
			s.hints = append(s.hints, hintedhandoff.Hint{Partition: r.Partition(name), Name: name, Object: object})
		}
		floor := throttle.Config{Floor: 1500, Ceiling: 1500}
		owner := &countingStore{}
		receiver := transfer.NewReceiver(transfer.ReceiverConfig{
			View: func() *cluster.View { return &cluster.View{Ring: r} }, Store: owner, Pause: throttle.New(floor).ChargeReceived,
		})
		call := func(_ context.Context, _ string, _ cluster.Kind, payload []byte) ([]byte, error) {
			type answer struct {
				b   []byte
				err error
			}
			time.Sleep(10 * time.Millisecond)
			answers := make(chan answer, 1)
			receiver.Serve(payload, owner.Merge, func(b []byte, err error) { answers <- answer{b, err} })
			a := <-answers
			time.Sleep(10 * time.Millisecond)
			return a.b, a.err
		}
		sender := transfer.NewSender(transfer.SenderConfig{Call: call, Version: r.Version, Wait: throttle.New(floor).Wait})
		h := hintedhandoff.New(hintedhandoff.Config{
			Store: s, Sender: sender, Merge: nil,
			View: func() *cluster.View {
				return &cluster.View{Ring: r, Self: -1, Alive: []bool{true}}
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		began := time.Now()
		go func() { ended <- h.Run(ctx) }()
		for h.Stats().Delivered < hints && time.Since(began) < 2*time.Minute {
			time.Sleep(100 * time.Millisecond)
		}
		took := time.Since(began)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		t.Logf("%d hints in %v, %+v, %+v", hints, took, sender.Stats(), receiver.Stats())
		if took > 55*time.Second || took < 39*time.Second || owner.stored != hints {
			t.Errorf("%d hints took %v at 1500 per second, %d were stored", hints, took, owner.stored)
		}
	})
}
