package antientropy_test

import (
	"context"
	"fmt"
	"log"
	"sync"
	"time"

	"cartwheel/antientropy"
	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Replica b has missed a write, and nothing tells it so. The roots of the two Merkle trees differ,
// so a session finds the key and repairs b.
func Example() {
	r, err := ring.New(ring.Document{Cluster: "shop", Version: 1, Partitions: 1, N: 2, Tokens: 1, Members: []ring.Member{
		{UUID: "a", Name: "a", Weight: 1, Status: ring.StatusMember},
		{UUID: "b", Name: "b", Weight: 1, Status: ring.StatusMember},
	}})
	if err != nil {
		log.Fatal(err)
	}
	a, b := new(replica), new(replica)
	a.connect(r, 0, b)
	b.connect(r, 1, a)
	a.object = new(vclock.Record).Put(vclock.Write{Value: []byte("milk")}, vclock.NewActors(1)).Object
	fmt.Println("equal before:", a.object.Equal(b.object))

	ctx, stop := context.WithTimeout(context.Background(), 2*time.Minute)
	var running sync.WaitGroup
	running.Go(func() { a.manager.Run(ctx) })
	running.Go(func() { b.manager.Run(ctx) })
	for b.manager.ComparedSince().IsZero() && ctx.Err() == nil {
		time.Sleep(time.Millisecond) // A Manager does not signal the end of a session.
	}
	stop()
	running.Wait()
	fmt.Println("equal after:", a.object.Equal(b.object))
	// Output:
	// equal before: false
	// equal after: true
}

// A replica stores one key in memory, and calls its peer directly, without a throttle.
type replica struct {
	manager *antientropy.Manager
	peer    *replica
	mu      sync.Mutex
	object  vclock.Object
}

func (r *replica) connect(members *ring.Ring, self int, peer *replica) {
	view := &cluster.View{Ring: members, Self: self, Alive: []bool{true, true}, Levels: []int{2}}
	m, err := antientropy.New(antientropy.Config{
		View: func() *cluster.View { return view }, N: func(string) int { return 2 },
		Store: r, Sender: r, Throttle: r, Pause: time.Millisecond,
		Call: func(_ context.Context, _ string, kind cluster.Kind, request []byte) ([]byte, error) {
			return peer.manager.Serve(members.Members()[self].UUID, kind, request)
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	r.manager, r.peer = m, peer
}

func (r *replica) Scan(_ uint16, after string, onSnapshot func(), visit func(string, vclock.Object, error) bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if onSnapshot != nil {
		onSnapshot()
	}
	if name := (ring.Key{Bucket: "carts", Key: "ada"}).Name(); name > after {
		visit(name, r.object, nil)
	}
	return nil
}

func (r *replica) Get(uint16, string) (vclock.Object, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.object, nil
}

func (r *replica) Merge(partition uint16, name string, o vclock.Object, done func(error)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var before uint64
	if !r.object.Missing() {
		before = r.object.Digest()
	}
	r.object, _ = vclock.Merge(r.object, o)
	r.manager.Update(partition, name, before, r.object.Digest(), false)
	done(nil)
}

func (r *replica) Send(_ context.Context, _ string, items []cluster.Item) (acked []bool, _ error) {
	for _, item := range items {
		r.peer.Merge(item.Partition, item.Name, item.Object, func(err error) { acked = append(acked, err == nil) })
	}
	return acked, nil
}

func (*replica) Wait(ctx context.Context, _ int) error { return ctx.Err() }
func (*replica) Move(ctx context.Context, _ int) error { return ctx.Err() }
