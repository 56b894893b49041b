package httpapi

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/health"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// fakeCluster is an in-memory cluster with a ring of three members and bucket properties. Its
// coordinator assigns dots and merges objects like the real one. A function field that is set
// replaces the corresponding method.
type fakeCluster struct {
	mu         sync.Mutex
	records    map[string]vclock.Record
	requestIDs map[string][]vclock.RequestID // by key, as replicas remember them
	ids        *vclock.Actors
	clock      vclock.HybridClock
	gets       []quorum.GetRequest // all requests received
	puts       []quorum.PutRequest
	deletes    []quorum.DeleteRequest

	get       func(quorum.GetRequest) (quorum.GetResult, error)
	put       func(quorum.PutRequest) (quorum.PutResult, error)
	delete    func(quorum.DeleteRequest) (quorum.DeleteResult, error)
	apply     func(props.Change) error
	empty     func() (bool, error)
	explain   func() ([]quorum.OwnerReplica, error)
	list      func(context.Context, listing.Query, func([]string) error) error
	table     *props.Table
	ring      *ring.Ring
	sampled   atomic.Int64 // the number of calls of Samples
	status    Status
	repair    Repair
	latencies quorum.Latencies
	peers     map[string]func(question []byte) []byte // the status handlers of the members, by UUID
	changes   Changes                                 // may be nil
	config    Config                                  // of the API that was last created
	panicked  bool                                    // the API has recovered from a panic
}

const clusterUUID = "6ba7b810-9dad-41d1-80b4-00c04fd430c8"

func newFakeCluster(t testing.TB) *fakeCluster {
	t.Helper()
	c := &fakeCluster{records: map[string]vclock.Record{}, requestIDs: map[string][]vclock.RequestID{}, ids: vclock.NewActors(42)}
	doc := ring.Document{Cluster: clusterUUID, Version: 17, Parent: strings.Repeat("ab", 32), Partitions: 16, N: 3, Tokens: 16}
	for _, n := range []string{"1", "2", "3"} {
		doc.Members = append(doc.Members, ring.Member{UUID: "00000000-0000-4000-8000-00000000000" + n, Name: "n" + n,
			HTTP: "127.0.0.1:80" + n, Peer: "127.0.0.1:90" + n, Weight: 1, Status: ring.StatusMember})
	}
	var err error
	if c.ring, err = ring.New(doc); err != nil {
		t.Fatal(err)
	}
	c.status = Status{Name: "n1", UUID: doc.Members[0].UUID, Settled: true,
		Members: map[string]Member{doc.Members[0].UUID: {Alive: true}, doc.Members[1].UUID: {Alive: true, StorageDown: true, HTTP: "elsewhere:1"}}}
	c.table, err = props.NewTable(props.Config{Node: c.status.UUID, Defaults: props.Defaults{AllowMult: true, N: 3},
		Save: func([]byte) error { return nil }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// newAPI returns an API over the cluster. A panic inside the API fails the test.
func (c *fakeCluster) newAPI(t testing.TB) *API {
	t.Helper()
	c.config = Config{Coordinator: c, Properties: c, Node: c, Lister: c, Changes: c.changes, Logger: slog.New(panicWatch{slog.DiscardHandler, c}), Durability: "fsync"}
	a, err := New(c.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if c.panicked {
			t.Error("the API panicked")
		}
	})
	return a
}

// reconfigure replaces a, which must be the last API that c has created, by a new API with a changed
// configuration. The stored data stays.
func (c *fakeCluster) reconfigure(t testing.TB, a *API, change func(*Config)) {
	t.Helper()
	change(&c.config)
	changed, err := New(c.config)
	if err != nil {
		t.Fatal(err)
	}
	*a = *changed
}

// panicWatch is a log handler that records when the API logs a recovered panic.
type panicWatch struct {
	slog.Handler
	c *fakeCluster
}

func (panicWatch) Enabled(context.Context, slog.Level) bool { return true }

func (w panicWatch) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "panic" {
		w.c.mu.Lock()
		defer w.c.mu.Unlock()
		w.c.panicked = true
	}
	return nil
}

func (c *fakeCluster) receipt(o quorum.Options, durable int) quorum.Receipt {
	return quorum.Receipt{Replicas: 2, Primaries: 2, Durable: durable, N: min(o.N, 3), Ring: 17, Lossy: o.Lossy}
}

// checkOptions rejects the options that the real coordinator rejects before it sends anything.
func checkOptions(o quorum.Options, levels map[string]quorum.Level) error {
	for name, l := range levels {
		if int(l) > o.N {
			return &quorum.LevelError{Level: name, Value: int(l), N: o.N}
		}
	}
	if o.Timeout <= 0 {
		return quorum.ErrTimeout
	}
	return nil
}

func (c *fakeCluster) Get(_ context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gets = append(c.gets, r)
	if c.get != nil {
		return c.get(r)
	}
	if err := checkOptions(r.Options, map[string]quorum.Level{"r": r.R, "pr": r.PR, "node_confirms": r.NodeConfirms}); err != nil {
		return quorum.GetResult{}, err
	}
	return quorum.GetResult{Object: c.records[r.Key.Name()].Object, Did: slices.Contains(c.requestIDs[r.Key.Name()], r.RequestID), Receipt: c.receipt(r.Options, 0)}, nil
}

func (c *fakeCluster) Put(_ context.Context, r quorum.PutRequest) (quorum.PutResult, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.puts = append(c.puts, r)
	if c.put != nil {
		return c.put(r)
	}
	if err := checkOptions(r.Options, map[string]quorum.Level{"w": r.W, "pw": r.PW, "dw": r.DW, "node_confirms": r.NodeConfirms}); err != nil {
		return quorum.PutResult{}, err
	}
	if r.Update != nil {
		return c.applyUpdate(r)
	}
	record := c.records[r.Key.Name()]
	if r.RequestID == (vclock.RequestID{}) || !slices.Contains(c.requestIDs[r.Key.Name()], r.RequestID) {
		if r.RequestID != (vclock.RequestID{}) {
			c.requestIDs[r.Key.Name()] = append(c.requestIDs[r.Key.Name()], r.RequestID)
		}
		record = record.Put(vclock.Write{Context: r.Context, TakeLocal: r.Lossy, RequestID: r.RequestID, Expiry: r.Expiry,
			Time: c.clock.Now(record.Object.LatestTime()), Deleted: r.Deleted, ContentType: r.ContentType, Meta: r.Meta, Value: r.Value}, c.ids)
		c.records[r.Key.Name()] = record
	}
	return quorum.PutResult{Object: record.Object, Receipt: c.receipt(r.Options, 2)}, nil
}

func (c *fakeCluster) Delete(ctx context.Context, r quorum.DeleteRequest) (quorum.DeleteResult, error) {
	if c.delete != nil {
		return c.delete(r)
	}
	c.mu.Lock()
	c.deletes = append(c.deletes, r)
	object := c.records[r.Key.Name()].Object
	c.mu.Unlock()
	if r.DataType != crdt.None {
		return c.deleteTyped(ctx, r, object)
	}
	if !r.HasContext {
		if shown := object.Shown(); len(shown) == 0 || shown[0].Deleted {
			return quorum.DeleteResult{NotFound: true, Object: object, Receipt: c.receipt(r.Options, 0)}, nil
		}
		r.Context = object.Clock
	}
	done, err := c.Put(ctx, quorum.PutRequest{Key: r.Key, Context: r.Context, RequestID: r.RequestID, Deleted: true, Options: r.Options})
	return quorum.DeleteResult{Receipt: done.Receipt}, err
}

func (c *fakeCluster) Set() *props.Set { return c.table.Set() }

func (c *fakeCluster) Apply(_ context.Context, change props.Change) error {
	if c.apply != nil {
		return c.apply(change)
	}
	_, err := c.table.Apply(change)
	return err
}

func (c *fakeCluster) BucketEmpty(_ context.Context, typ, bucket string) (bool, error) {
	if c.empty != nil {
		return c.empty()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.records {
		if k, err := ring.ParseName(name); err != nil || k.Type == typ && (bucket == "" || k.Bucket == bucket) {
			return false, err
		}
	}
	return true, nil
}

func (c *fakeCluster) Ring() *ring.Ring { return c.ring }

func (c *fakeCluster) Status() Status { return c.status }

func (c *fakeCluster) Repair() Repair { return c.repair }

func (c *fakeCluster) Verdict(context.Context) health.Summary {
	return health.Summary{State: health.Healthy, Text: "all is well", Findings: []health.Finding{}}
}

func (c *fakeCluster) Outlook(ring.Key, quorum.Options, quorum.Options, []quorum.OwnerReplica) (r, w quorum.DryRun, err error) {
	return quorum.DryRun{OK: true, Asked: []int{0, 1}}, quorum.DryRun{Level: "W", Got: 1, Want: 2}, nil
}

func (c *fakeCluster) Ask(_ context.Context, questions map[string][]byte) map[string][]byte {
	answers := map[string][]byte{}
	for uuid, q := range questions {
		if response, ok := c.peers[uuid]; ok {
			answers[uuid] = response(q)
		}
	}
	return answers
}

func (c *fakeCluster) Samples() []Sample {
	c.sampled.Add(1)
	return []Sample{{Name: "malformed_frames_total", Help: "h", Value: 7}, {Name: "free_bytes", Help: "h", Value: 9, Gauge: true}}
}

func (c *fakeCluster) Explain(_ context.Context, key ring.Key, n int) ([]quorum.OwnerReplica, error) {
	if c.explain != nil {
		return c.explain()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var copies []quorum.OwnerReplica
	for _, m := range c.ring.Preference(c.ring.Partition(key.Name()))[:c.ring.EffectiveN(n)] {
		copies = append(copies, quorum.OwnerReplica{Member: m, Object: c.records[key.Name()].Object})
	}
	return copies, nil
}

// storeDirectly stores a value without using the API.
func (c *fakeCluster) storeDirectly(key ring.Key, w vclock.Write) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w.Time == 0 {
		w.Time = vclock.TimeOf(time.Now())
	}
	c.records[key.Name()] = c.records[key.Name()].Put(w, c.ids)
}

// do sends one request to the API without a network. headers are name, value pairs.
func do(h http.Handler, method, target, body string, headers ...string) *http.Response {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	if body == "" {
		r.Body, r.ContentLength = http.NoBody, 0
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	response := w.Result()
	// net/http sets the length of short bodies, but a recorder does not.
	bodiless := method == http.MethodHead || w.Code == http.StatusNoContent || w.Code == http.StatusNotModified
	if n := w.Body.Len(); !bodiless && !w.Flushed && n <= autoContentLengthBytes && response.Header["Content-Length"] == nil {
		response.Header.Set("Content-Length", strconv.Itoa(n))
	}
	return response
}

// The real coordinator must implement the interface.
var _ Coordinator = (*quorum.Coordinator)(nil)

// readText returns the body of a response.
func readText(t testing.TB, r *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// wantResponse fails the test unless the response has the status and the body. The body "-" matches
// any body.
func wantResponse(t testing.TB, r *http.Response, status int, body string) *http.Response {
	t.Helper()
	got := readText(t, r)
	if r.StatusCode != status || body != "-" && got != body {
		t.Fatalf("got %d %q, want %d %q", r.StatusCode, got, status, body)
	}
	return r
}
