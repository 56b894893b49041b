package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// The type has the property "changes", so all its buckets share one log.
var testScope = props.Scope{Type: "t", Bucket: "b"}

var errUnreachable = errors.New("the member is unreachable")

func uuidOf(member int) string { return fmt.Sprintf("%08x-0000-4000-8000-000000000000", member) }

// newRing returns a ring with the given members, after edit has changed its document.
func newRing(t *testing.T, version uint64, members []int, edit func(*ring.Document)) *ring.Ring {
	t.Helper()
	doc := ring.Document{Cluster: "c", Version: version, Parent: strings.Repeat("ab", 32), Partitions: 8, N: 3, Tokens: 16}
	for _, i := range members {
		doc.Members = append(doc.Members, ring.Member{UUID: uuidOf(i), Name: fmt.Sprint("n", i), Weight: 1, Status: ring.StatusMember})
	}
	if edit != nil {
		edit(&doc)
	}
	r, err := ring.New(doc)
	must(t, err)
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// testCluster is three services with real stores, in a synctest bubble. A test writes to each store itself, so it decides
// which replicas have a write. All watchers use the first node.
type testCluster struct {
	scan.Lister // The feed calls only List.

	t     *testing.T
	table *props.Table
	nodes []*testNode
	ring  atomic.Pointer[ring.Ring]

	handlers sync.WaitGroup
	polls    atomic.Int64 // the polls that members are serving
	reads    atomic.Int64 // the quorum reads so far
	// chooseReplicas returns the members that a quorum read uses, or none if the read fails. The default is the first two.
	chooseReplicas atomic.Pointer[func(key string) []int]
}

type testNode struct {
	*Service
	store        *storage.Store
	isDown       atomic.Bool
	isRecovering atomic.Bool
	comparedAt   atomic.Pointer[time.Time]
}

func (n *testNode) IfCurrent(read func() error) error { return read() }
func (n *testNode) IsAnyUnavailable() bool            { return n.isRecovering.Load() }
func (n *testNode) MayHaveLostData(uint16) bool       { return n.isRecovering.Load() }
func (n *testNode) ComparedSince() time.Time          { return *n.comparedAt.Load() }

// testBufferBytes is small, so that a few values fill a stream's buffer.
const testBufferBytes = 2 << 20

// runCluster runs a test, and then checks that the closed watchers have released everything.
func runCluster(t *testing.T, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		table, err := props.NewTable(props.Config{Node: uuidOf(0), Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		must(t, err)
		enable, err := props.ParseTypeChange(testScope.Type, []byte(`{"props":{"changes":"24h"}}`))
		must(t, err)
		_, err = table.Apply(enable)
		must(t, err)
		c := &testCluster{t: t, table: table}
		c.ring.Store(newRing(t, 2, []int{0, 1, 2}, nil))
		c.readFrom(func(string) []int { return []int{0, 1} })
		for i := range 3 {
			c.addNode(i, table)
		}
		t.Cleanup(func() {
			synctest.Wait()
			if s := c.nodes[0]; len(s.streamSlots) != 0 || len(s.mu.topics) != 0 || s.mu.watchers != 0 {
				t.Errorf("%d streams, %d topics and %d watchers are left", len(s.streamSlots), len(s.mu.topics), s.mu.watchers)
			}
			for _, n := range c.nodes {
				n.Close()
			}
			c.handlers.Wait()
		})
		test(t, c)
	})
}

func (c *testCluster) addNode(index int, table *props.Table) {
	store, err := storage.Open(storage.Config{Dir: c.t.TempDir(), MemTableBytes: 1 << 20, Durability: storage.OS})
	must(c.t, err)
	c.t.Cleanup(func() { must(c.t, store.Close()) })
	n := &testNode{store: store}
	n.comparedAt.Store(new(time.Time))
	n.Service = New(Config{
		ExpectResponse: func(context.Context, string) {},

		View: func() *cluster.View {
			r := c.ring.Load()
			self, isMember := r.Index(uuidOf(index))
			if !isMember {
				self = -1
			}
			return &cluster.View{Ring: r, Self: self, Alive: slices.Repeat([]bool{true}, len(r.Members()))}
		},
		Call: c.call, Props: table.Set, Store: store, Replicas: n, Grace: new(cluster.Grace), Get: c.get, Lister: c,
		Now: time.Now, BufferBytes: testBufferBytes, Logger: slog.New(slog.DiscardHandler),
	})
	must(c.t, store.SyncDerived())
	c.nodes = append(c.nodes, n)
}

// call delivers a request. As on the real network, the handler goes on when the caller stops waiting.
func (c *testCluster) call(ctx context.Context, member string, kind cluster.Kind, payload []byte) (response []byte, err error) {
	n := c.nodes[slices.Index([]string{uuidOf(0), uuidOf(1), uuidOf(2)}, member)]
	if n.isDown.Load() {
		return nil, errUnreachable
	}
	var result struct {
		response []byte
		err      error
	}
	done := make(chan struct{})
	c.handlers.Go(func() {
		defer close(done)
		if kind == pollEndpoint.Kind {
			c.polls.Add(1)
			defer c.polls.Add(-1)
			result.response, result.err = serve(pollEndpoint, n.servePoll, payload)
		} else {
			result.response, result.err = serve(replicaEndpoint, n.serveReplicas, payload)
		}
	})
	select {
	case <-done:
		if n.isDown.Load() {
			return nil, errUnreachable
		}
		return result.response, result.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func serve[Req, Resp any](e rpc.Endpoint[Req, Resp], handler func(context.Context, string, Req) (Resp, error), payload []byte) ([]byte, error) {
	req, err := e.Request.Decode(payload)
	if err != nil {
		return nil, err
	}
	resp, err := handler(context.Background(), "", req)
	if err != nil {
		return nil, err
	}
	return e.Response.Encode(resp)
}

func (c *testCluster) readFrom(choose func(key string) []int) { c.chooseReplicas.Store(&choose) }

// failReadsOf makes the quorum reads of one key fail, and the others succeed.
func (c *testCluster) failReadsOf(failing string) {
	c.readFrom(func(key string) []int {
		if key == failing {
			return nil
		}
		return []int{0, 1}
	})
}

// get is a quorum read without read repair.
func (c *testCluster) get(_ context.Context, req quorum.GetRequest) (result quorum.GetResult, err error) {
	c.reads.Add(1)
	members := (*c.chooseReplicas.Load())(req.Key.Key)
	if len(members) == 0 {
		return result, quorum.ErrTimeout
	}
	for i, m := range members {
		o, err := c.nodes[m].store.Get(c.storageKey(req.Key.Bucket, req.Key.Key))
		if err != nil {
			return result, err
		}
		result.Unanimous = i == 0 || result.Unanimous && o.Equal(result.Object)
		result.Object, _ = vclock.MergeOrLater(result.Object, o)
	}
	return result, nil
}

// List lists those of the keys "a" to "z" that the first node has.
func (c *testCluster) List(_ context.Context, q scan.Query, visit func([]string) error) error {
	for _, key := range strings.Split("abcdefghijklmnopqrstuvwxyz", "") {
		o, err := c.nodes[0].store.Get(c.storageKey(q.Bucket, key))
		if err == nil && !o.Missing() && key >= q.Start && strings.HasPrefix(key, q.Prefix) {
			err = visit([]string{key})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Rows returns no objects, so each key is read.
func (c *testCluster) Rows(ctx context.Context, q scan.Query, visit func([]scan.Row) error) error {
	return c.List(ctx, q, func(keys []string) error { return visit([]scan.Row{{Key: keys[0]}}) })
}

func (c *testCluster) storageKey(bucket, key string) storage.Key {
	name := ring.Key{Type: testScope.Type, Bucket: bucket, Key: key}.Name()
	return storage.Key{Partition: c.ring.Load().Partition(name), Name: name}
}

var testActor = vclock.Actor{Run: 1, Epoch: 1}

// object returns the version of a key that replaces all lower versions.
func object(version uint64, valueBytes int) vclock.Object {
	dot := vclock.Dot{Actor: testActor, Counter: version}
	return vclock.Object{Clock: vclock.Clock{dot}, Siblings: []vclock.Sibling{{Dot: dot, Value: make([]byte, valueBytes)}}}
}

// merge stores an object at the given members, or at all members if none is given.
func (c *testCluster) merge(m storage.Merge, members ...int) {
	c.t.Helper()
	if len(members) == 0 {
		members = []int{0, 1, 2}
	}
	time.Sleep(time.Microsecond)
	for _, i := range members {
		done := make(chan error, 1)
		m.Done = func(err error) { done <- err }
		c.nodes[i].store.Merge(m)
		must(c.t, <-done)
	}
}

func (c *testCluster) put(key string, version uint64, members ...int) {
	c.t.Helper()
	c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, key), Object: object(version, 1)}, members...)
}

// putLarge writes keys with values of 50 KB, and returns their versions. Three such events fill an update.
func (c *testCluster) putLarge(prefix string, count int) versions {
	c.t.Helper()
	written := versions{}
	for i := range count {
		key := fmt.Sprint(prefix, i)
		c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, key), Object: object(1, 50_000)}, 0, 1)
		written[key] = 1
	}
	return written
}

// trim deletes all entries of a member's log.
func (c *testCluster) trim(member int) {
	c.t.Helper()
	_, err := c.nodes[member].store.TrimChangeLog(props.Scope{Type: testScope.Type}.NamePrefix(), time.Now().Add(time.Hour), 0)
	must(c.t, err)
}

func (c *testCluster) setRing(r *ring.Ring) {
	c.ring.Store(r)
	for _, n := range c.nodes {
		n.RingChanged()
	}
}

// streams returns the number of streams that have a reader.
func (c *testCluster) streams() int {
	synctest.Wait()
	return len(c.nodes[0].streamSlots)
}

// versions holds the version of each key.
type versions map[string]uint64

// client is a watcher that keeps a mirror of the bucket.
type client struct {
	*Watcher
	t        *testing.T
	mirror   versions
	events   int
	cursor   string
	waiting  string
	caughtUp int
}

func (c *testCluster) tryWatch(o Options) (*client, error) {
	o.Type, o.Bucket = testScope.Type, testScope.Bucket
	w, err := c.nodes[0].Watch(c.t.Context(), o)
	if err != nil {
		return nil, err
	}
	c.t.Cleanup(w.Close)
	return &client{Watcher: w, t: c.t, mirror: versions{}}, nil
}

func (c *testCluster) watch(since string) *client {
	c.t.Helper()
	w, err := c.tryWatch(Options{Since: since})
	must(c.t, err)
	return w
}

// cursorOfNow returns a cursor for the ends of the logs, and leaves no stream behind.
func (c *testCluster) cursorOfNow() string {
	w := c.watch("now")
	defer w.Close()
	w.step()
	return w.cursor
}

func (w *client) apply(ctx context.Context) error {
	u, err := w.Next(ctx)
	for _, e := range u.Events {
		w.mirror[e.Key] = e.Object.Clock.Get(testActor)
	}
	if w.events += len(u.Events); u.Cursor != "" {
		w.cursor, w.waiting = u.Cursor, u.Waiting
	}
	if u.CaughtUp {
		w.caughtUp++
	}
	return err
}

// step applies one update.
func (w *client) step() {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
	defer cancel()
	must(w.t, w.apply(ctx))
}

// tryFollow applies updates for some time, and returns the error that has ended the feed, if any.
func (w *client) tryFollow(d time.Duration) error {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	for {
		if err := w.apply(ctx); errors.Is(err, context.DeadlineExceeded) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

// follow applies updates for a time that is longer than holdTime and shorter than retryDelay.
func (w *client) follow() *client { w.t.Helper(); return w.followFor(50 * time.Millisecond) }

func (w *client) followFor(d time.Duration) *client {
	w.t.Helper()
	must(w.t, w.tryFollow(d))
	return w
}

func (w *client) mustHave(want versions) {
	w.t.Helper()
	if !maps.Equal(w.mirror, want) {
		w.t.Fatalf("the watcher has the versions %v, want %v", w.mirror, want)
	}
}
