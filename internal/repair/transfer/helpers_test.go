package transfer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// object returns an object with a value of the given size, written by actor number i.
func object(i, size int) vclock.Object {
	ids := vclock.NewActors(uint64(i) + 1)
	return vclock.Record{}.Put(vclock.Write{Value: make([]byte, size), ContentType: "text/plain"}, ids).Object
}

// item returns key number i with its object, ready to be sent.
func item(i, size int) cluster.Item {
	name := ring.Key{Type: "default", Bucket: "b", Key: fmt.Sprintf("key%d", i)}.Name()
	return cluster.Item{Partition: currentView.Ring.Partition(name), N: 3, Name: name, Object: object(i, size)}
}

func itemsOf(n, size int) []cluster.Item {
	items := make([]cluster.Item, n)
	for i := range items {
		items[i] = item(i, size)
	}
	return items
}

// memStore is an in-memory Store. It completes merges after delay, and fails those for which refuse
// returns an error.
type memStore struct {
	delay  time.Duration
	refuse func(name string) error

	mu      sync.Mutex
	objects map[string]vclock.Object
	merges  int
	held    []func(error) // the merges that are still pending because hold is set
	hold    bool
}

func (m *memStore) Merge(_ uint16, name string, o vclock.Object, done func(error)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.merges++
	if m.refuse != nil {
		if err := m.refuse(name); err != nil {
			go done(err)
			return
		}
	}
	if m.objects == nil {
		m.objects = make(map[string]vclock.Object)
	}
	m.objects[name], _ = vclock.Merge(m.objects[name], o)
	switch {
	case m.hold:
		m.held = append(m.held, done)
	case m.delay > 0:
		time.AfterFunc(m.delay, func() { done(nil) })
	default:
		done(nil)
	}
}

func (m *memStore) has(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.objects[name]
	return ok
}

func (m *memStore) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.objects)
}

// viewOf returns the view of a single-member cluster with the given ring version.
func viewOf(version uint64) *cluster.View {
	d := ring.Document{
		Cluster: "c", Version: version, Partitions: 1024, N: 1, Tokens: 1,
		Members: []ring.Member{{UUID: "b", Name: "b", Weight: 1, Status: ring.StatusMember}},
	}
	if version > 1 {
		d.Parent = d.Hash()
	}
	r, err := ring.New(d)
	if err != nil {
		panic(err)
	}
	return &cluster.View{Ring: r}
}

var currentView = viewOf(7)

func noPause(int) time.Duration { return 0 }

func newTestReceiver(m *memStore, v *cluster.View) *Receiver {
	return NewReceiver(ReceiverConfig{View: func() *cluster.View { return v }, Store: m, Pause: noPause})
}

func noWait(ctx context.Context, _ int) error { return ctx.Err() }

// serveAndWait passes a batch to r, and waits for the response.
func serveAndWait(ctx context.Context, r *Receiver, payload []byte) ([]byte, error) {
	type result struct {
		b   []byte
		err error
	}
	done := make(chan result, 1)
	r.Serve(payload, r.cfg.Store.Merge, func(b []byte, err error) { done <- result{b, err} })
	select {
	case res := <-done:
		return res.b, res.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// senderTo returns a Sender with ring version 7 that sends all batches to r.
func senderTo(r *Receiver) *Sender {
	return NewSender(SenderConfig{
		Call: func(ctx context.Context, _ string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if kind != cluster.KindTransfer {
				return nil, errors.New("wrong kind")
			}
			return serveAndWait(ctx, r, payload)
		},
		Version: func() uint64 { return 7 }, Wait: noWait,
	})
}
