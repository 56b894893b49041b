package scan

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// record is one replica of an object.
type record struct {
	name    string
	live    bool
	corrupt bool
	version byte // a read returns the replica with the highest version
}

// fakeStore holds a member's records by partition, sorted by name.
type fakeStore struct {
	parts   map[uint16][]record
	broken  map[uint16]bool // partitions whose walk fails
	blocked chan struct{}   // if not nil, walks wait for it
	size    int64           // size of each value
	expiry  time.Time       // if not zero, when Live starts to hide all values
	skew    time.Duration   // how far the member's clock is ahead

	walkTime time.Duration // how long Names takes

	beforeSeek func(name string) // may be nil
	isCold     bool              // whether walkers preload

	mu      sync.Mutex
	visited int // records that walkers have visited
	read    int // records that walkers have read
	seeks   int
}

func (s *fakeStore) Names(read func(Walker) error) error {
	time.Sleep(s.walkTime)
	if s.blocked != nil {
		<-s.blocked
	}
	return read(&fakeWalker{s: s, now: time.Now().Add(s.skew)})
}

type fakeWalker struct {
	s    *fakeStore
	part uint16
	at   int
	err  error
	now  time.Time

	prefix string
}

func (w *fakeWalker) Seek(partition uint16, name string) bool {
	if w.s.beforeSeek != nil {
		w.s.beforeSeek(name)
	}
	w.s.mu.Lock()
	w.s.seeks++
	w.s.mu.Unlock()
	w.part = partition
	if w.s.broken[partition] {
		w.err = errors.New("the walk stopped at a corrupt block")
		return false
	}
	w.at, _ = slices.BinarySearchFunc(w.s.parts[partition], max(name, w.prefix),
		func(r record, name string) int { return strings.Compare(r.name, name) })
	return w.visit()
}

func (w *fakeWalker) Next() bool {
	w.at++
	return w.visit()
}

func (w *fakeWalker) visit() bool {
	w.s.mu.Lock()
	w.s.visited++
	w.s.mu.Unlock()
	return w.at < len(w.s.parts[w.part]) && strings.HasPrefix(w.record().name, w.prefix)
}

func (w *fakeWalker) record() record { return w.s.parts[w.part][w.at] }
func (w *fakeWalker) Err() error     { return w.err }
func (w *fakeWalker) Name() []byte   { return []byte(w.record().name) }
func (w *fakeWalker) Bytes() int64   { return int64(len(w.record().name)) + w.s.size }

func (w *fakeWalker) SetPrefix(prefix string) { w.prefix = prefix }

func (w *fakeWalker) Preload(upcoming []uint16, try func(Walker, uint16)) {
	if w.s.isCold {
		try(&fakeWalker{s: w.s, prefix: w.prefix}, upcoming[0])
	}
}

func (w *fakeWalker) SetNow(now time.Time) { w.now = now }

func (w *fakeWalker) Live() (bool, error) {
	w.s.mu.Lock()
	w.s.read++
	w.s.mu.Unlock()
	if w.record().corrupt {
		return false, errors.New("bad checksum")
	}
	return w.record().live && (w.s.expiry.IsZero() || w.now.Before(w.s.expiry)), nil
}

func (w *fakeWalker) Object() (vclock.Object, error) {
	if w.record().corrupt {
		return vclock.Object{}, errors.New("bad checksum")
	}
	return w.record().object(), nil
}

func (w *fakeWalker) AppendObject(dst []byte) ([]byte, error) {
	o, err := w.Object()
	return o.Append(dst), err
}

// object returns an object that replaces those of lower versions. Of equal versions, the live one wins.
func (r record) object() vclock.Object {
	writes := 2*int(r.version) + 1
	w := vclock.Write{Time: 1, Deleted: !r.live}
	if r.live {
		writes++
		w.Value = fmt.Appendf(nil, "%s/%d", r.name, r.version)
	}

	var stored vclock.Record
	actors := vclock.NewActors(1)
	for range writes {
		w.Context = stored.Object.Context()
		stored = stored.Put(w, actors)
	}
	return stored.Object
}

// memberStore implements Store for a member of a fakeCluster.
type memberStore struct{ *member }

func (m memberStore) Walk(hintsFor string, read func(Walker) error) error {
	switch {
	case hintsFor == "":
		return m.store.Names(read)
	case m.old:
		return ErrMalformed
	}
	return m.hints[hintsFor].Names(read)
}

func (m memberStore) HintOwners() []string { return slices.Sorted(maps.Keys(m.hints)) }

// Get returns at most three objects, as if they were large.
func (m memberStore) Get(partitions []uint16, names []string, _ int, _ func()) (objects []vclock.Object, err error) {
	for i, name := range names[:min(len(names), 3)] {
		var o vclock.Object
		if at := slices.IndexFunc(m.store.parts[partitions[i]], func(r record) bool { return r.name == name }); at >= 0 {
			o = m.store.parts[partitions[i]][at].object()
		}
		objects = append(objects, o)
	}
	return objects, nil
}

// fakeTerm is the encoded term that every live record has.
const fakeTerm = "t\x00\x01"

// findHits implements ServerConfig.FindHits.
func (m *member) findHits(page *HitPage) error {
	all := slices.Concat(slices.Collect(maps.Values(m.store.parts))...)
	slices.SortFunc(all, func(a, b record) int { return strings.Compare(a.name, b.name) })

	for _, r := range all {
		key, isInBucket := strings.CutPrefix(r.name, ring.Key{Bucket: string(page.Target.Bucket)}.Name())
		if !isInBucket || fakeTerm+key < page.From {
			continue
		}
		if !page.Reach(fakeTerm+key, func(time.Time) bool { return false }) {
			break
		}
		if _, isCovered := page.Covers(r.name); isCovered && r.live {
			o := r.object()
			page.Add(fakeTerm+key, ReportedHit{Term: "t", Digest: o.Digest(), Object: o})
		}
	}
	return nil
}

// buildPage builds a page from one walker.
func buildPage(req *request, w Walker, cost budget) (response, error) {
	return newPageBuilder(req, cost, new(scratch), nil).walk(oneWalker{w: w})
}

type oneWalker struct {
	Store
	w Walker
}

func (s oneWalker) Walk(_ string, read func(Walker) error) error { return read(s.w) }

// withoutRules completes a Config for a cluster that never reaps, and whose buckets have no write quorums.
func withoutRules(cfg Config) Config {
	if cfg.Buckets == nil {
		cfg.Buckets = func(string, string, bool) []props.Properties { return nil }
	}
	if cfg.ReapEpoch == nil {
		cfg.ReapEpoch = func(uint16) uint64 { return 0 }
	}
	if cfg.HasWaitingPages == nil {
		cfg.HasWaitingPages = func() bool { return false }
	}
	return cfg
}

// rootHash hashes the records of a partition.
func (s *fakeStore) rootHash(p uint16) RootHash {
	h := fnv.New64()
	for _, r := range s.parts[p] {
		fmt.Fprintf(h, "%q %v", r.name, r)
	}
	return RootHash(h.Sum64())
}

// member is a node of a fakeCluster.
type member struct {
	index  int
	store  *fakeStore
	hints  map[string]*fakeStore // by the UUID of the owner
	old    bool                  // the member runs a version that cannot list hints
	server *Server
	state  MemberState // without root hashes; used if fakeCluster.useStates is set

	mu         sync.Mutex
	recovering map[uint16]bool
}

func (m *member) isRecovering(p uint16) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.recovering[p]
}

// fakeCluster is a set of members that call each other without a network.
type fakeCluster struct {
	ring    *ring.Ring
	members []*member
	config  Config
	server  ServerConfig

	// useStates makes listings collect replica states. Otherwise they assume that each owner is
	// complete.
	useStates bool
	nVals     []int // n_vals in use
	self      int   // index of the coordinator

	reportOrder []int // the order in which members report their state; nil is ascending

	// beforeStep, if not nil, may change the stores before each page and each member's state
	// report.
	beforeStep func()
	stores     sync.Mutex // held while beforeStep runs or a store is read, if beforeStep is set

	mu   sync.Mutex
	down map[int]bool
	// intercept, if not nil, runs before each page request. If it returns an error, the request is
	// not delivered.
	intercept      func(ctx context.Context, member int, q request) error
	interceptFetch func(member int) error
	calls          []request // all page requests so far
	callTargets    []int     // the recipient of each request in calls
}

func testRing(t testing.TB, members, partitions, n int) *ring.Ring {
	t.Helper()
	d := ring.Document{Cluster: "c", Version: 1, Partitions: partitions, N: n, Tokens: 8}
	for i := range members {
		d.Members = append(d.Members, ring.Member{UUID: fmt.Sprintf("uuid-%02d", i), Name: fmt.Sprint("n", i),
			Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func newCluster(t testing.TB, members, partitions, n int) *fakeCluster {
	c := &fakeCluster{ring: testRing(t, members, partitions, n), down: map[int]bool{}}
	for i := range members {
		c.members = append(c.members, &member{
			index: i, recovering: map[uint16]bool{}, hints: map[string]*fakeStore{},
			store: &fakeStore{parts: map[uint16][]record{}, broken: map[uint16]bool{}},
		})
	}
	return c
}

// newCoordinator creates the members' servers, and returns a coordinator on the member c.self.
func (c *fakeCluster) newCoordinator() *Coordinator {
	for _, m := range c.members {
		sc := c.server
		sc.View = func() *cluster.View { return &cluster.View{Ring: c.ring, Self: m.index} }
		sc.IsUnavailable, sc.Store, sc.FindHits = m.isRecovering, memberStore{m}, m.findHits
		m.server = NewServer(sc)
	}
	cfg := c.config
	cfg.View, cfg.Call, cfg.Survey = c.view, c.call, equalReplicas
	cfg.HasWaitingPages = c.members[c.self].server.HasWaitingPages
	if c.useStates {
		cfg.Survey = c.replicaStates
	}
	return New(withoutRules(cfg))
}

// equalReplicas reports that all members have the same root hashes, and no hints.
func equalReplicas(_ context.Context, v *cluster.View, q Question) []MemberState {
	hashes := map[int][]RootHash{}
	for _, n := range q.NVals {
		hashes[n] = make([]RootHash, v.Ring.Partitions())
	}
	return slices.Repeat([]MemberState{{RootHashes: hashes}}, len(v.Ring.Members()))
}

// step calls beforeStep, and keeps the stores unchanged until release is called.
func (c *fakeCluster) step() (release func()) {
	if c.beforeStep == nil {
		return func() {}
	}
	c.stores.Lock()
	c.beforeStep()
	return c.stores.Unlock
}

func (c *fakeCluster) replicaStates(_ context.Context, v *cluster.View, q Question) []MemberState {
	list := make([]MemberState, len(c.members))
	for i := range c.members {
		if c.reportOrder != nil {
			i = c.reportOrder[i]
		}
		m := c.members[i]
		if list[i] = m.state; v.Usable(i) && !m.state.Unresponsive {
			c.report(m, q.NVals, &list[i])
		}
	}
	return list
}

// report adds a member's hint owners and root hashes to its state.
func (c *fakeCluster) report(m *member, nVals []int, s *MemberState) {
	defer c.step()()
	s.Hints = map[string]PartitionSet{}
	for _, owner := range slices.Sorted(maps.Keys(m.hints)) {
		if len(m.hints[owner].parts) > 0 {
			s.Hints[owner] = setOf(slices.Collect(maps.Keys(m.hints[owner].parts)))
		}
	}
	s.RootHashes = map[int][]RootHash{}
	for _, n := range nVals {
		sums := make([]RootHash, c.ring.Partitions())
		for p := range sums {
			sums[p] = m.store.rootHash(uint16(p))
			if m.isRecovering(uint16(p)) {
				sums[p] = HashRecovering
			}
		}
		s.RootHashes[n] = sums
	}
}

// allAlive returns a View.Alive in which every member is up.
func allAlive(r *ring.Ring) []bool { return slices.Repeat([]bool{true}, len(r.Members())) }

func (c *fakeCluster) view() *cluster.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	away := maps.Clone(c.down)
	return &cluster.View{Ring: c.ring, Self: c.self, Levels: c.nVals, Alive: allAlive(c.ring),
		Answers: func(m int) bool { return !away[m] }}
}

func (c *fakeCluster) call(ctx context.Context, uuid string, kind cluster.Kind, payload []byte) ([]byte, error) {
	i, ok := c.ring.Index(uuid)
	if !ok {
		return nil, errors.New("no such member")
	}
	switch kind {
	case cluster.KindRangeIdle:
		idle, err := c.members[i].server.IdleTime(payload)
		return fmt.Append(nil, int64(idle)), err
	case cluster.KindRangeFetch:
		return c.fetch(ctx, i, payload)
	}
	q, err := decodeRequest(payload)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.calls, c.callTargets = append(c.calls, q), append(c.callTargets, i)
	ask := c.intercept
	c.mu.Unlock()
	if ask != nil {
		if err := ask(ctx, i, q); err != nil {
			return nil, err
		}
	}
	defer c.step()()
	return c.members[i].server.Serve(ctx, payload)
}

func (c *fakeCluster) fetch(ctx context.Context, member int, payload []byte) ([]byte, error) {
	req, err := fetchEndpoint.Request.Decode(payload)
	if err == nil && c.interceptFetch != nil {
		err = c.interceptFetch(member)
	}
	if err != nil {
		return nil, err
	}

	objects, err := c.members[member].server.serveFetch(ctx, "", req)
	return appendObjects(objects, nil), err
}

// requestCount returns the number of page requests so far.
func (c *fakeCluster) requestCount() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls)
}

// put stores a key on all its owners for the n_val n.
func (c *fakeCluster) put(k ring.Key, n int, live bool) {
	name := k.Name()
	p := c.ring.Partition(name)
	for _, m := range c.ring.Preference(p)[:c.ring.EffectiveN(n)] {
		s := c.members[m].store
		at, found := slices.BinarySearchFunc(s.parts[p], name,
			func(r record, name string) int { return strings.Compare(r.name, name) })
		if found {
			s.parts[p][at] = record{name: name, live: live}
		} else {
			s.parts[p] = slices.Insert(s.parts[p], at, record{name: name, live: live})
		}
	}
}

// oracle computes the expected listing by scanning every record of every member.
func (c *fakeCluster) oracle(q Query) []string {
	found := map[string]bool{}
	for _, m := range c.members {
		for _, list := range m.store.parts {
			for _, r := range list {
				k, err := ring.ParseName(r.name)
				if err != nil {
					panic(err)
				}
				name := k.Key
				if q.Bucket == "" {
					name = k.Bucket
				} else if k.Bucket != q.Bucket {
					continue
				}
				typ := q.Type
				if typ == "" {
					typ = ring.DefaultType
				}
				if k.Type == typ && r.live && strings.HasPrefix(name, q.Prefix) && name >= q.Start {
					found[name] = true
				}
			}
		}
	}
	names := slices.Sorted(maps.Keys(found))
	if q.Limit > 0 {
		names = names[:min(len(names), q.Limit)]
	}
	return names
}

// list runs a listing and returns its names.
func list(c *Coordinator, q Query) (names []string, err error) {
	err = c.List(context.Background(), q, func(batch []string) error {
		if len(batch) == 0 || len(batch) > maxBatchNames {
			return fmt.Errorf("a batch of %d names", len(batch))
		}
		names = append(names, batch...)
		return nil
	})
	return names, err
}

// checkListing compares the results of List and Count with the oracle.
func checkListing(t testing.TB, c *fakeCluster, co *Coordinator, q Query) {
	t.Helper()
	got, err := list(co, q)
	if err != nil {
		t.Errorf("%+v: %v", q, err)
		return
	}
	if !q.Sorted && q.Limit == 0 {
		slices.Sort(got)
	}
	want := c.oracle(q)
	if !slices.Equal(got, want) {
		t.Errorf("%+v:\n got %d names %.2000q\nwant %d names %.2000q", q, len(got), got, len(want), want)
	}
	if n, err := co.Count(context.Background(), q); err != nil || n != int64(len(want)) {
		t.Errorf("count %+v: %d, %v; want %d", q, n, err, len(want))
	}
}

// randomName draws from a few bytes, including boundary values, so that names are often prefixes of
// each other.
func randomName(rnd *rand.Rand, most int) string {
	b := make([]byte, 1+rnd.IntN(most))
	for i := range b {
		b[i] = []byte{0, 1, 'a', 'b', 0x7f, 0x80, 0xff}[rnd.IntN(7)]
	}
	return string(b)
}

// fill puts random objects into a cluster and returns the buckets.
func (c *fakeCluster) fill(rnd *rand.Rand, objects int) (names []string) {
	for range 1 + rnd.IntN(12) {
		names = append(names, randomName(rnd, 4))
	}
	names = append(names, strings.Repeat("x", 127+rnd.IntN(3)), "dead")
	for range objects {
		k := ring.Key{Type: []string{"", "t"}[rnd.IntN(2)], Bucket: names[rnd.IntN(len(names))],
			Key: randomName(rnd, 6)}
		c.put(k, 0, k.Bucket != "dead" && rnd.IntN(4) > 0)
	}
	return names
}

func randomQuery(rnd *rand.Rand, buckets []string) Query {
	q := Query{Type: []string{"", "default", "t", "none"}[rnd.IntN(4)], Sorted: rnd.IntN(2) == 0}
	if rnd.IntN(3) > 0 {
		q.Bucket = buckets[rnd.IntN(len(buckets))]
	}
	if rnd.IntN(3) == 0 {
		q.Prefix = randomName(rnd, 2)
	}
	if rnd.IntN(3) == 0 {
		q.Start = randomName(rnd, 3)
	}
	if rnd.IntN(3) == 0 {
		q.Limit = 1 + rnd.IntN(20)
	}
	return q
}
