package scan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// changingCluster is a cluster in which one member joins and another leaves. Each member installs
// the next ring independently, once all members have the current one.
type changingCluster struct {
	rings   []*ring.Ring // versions 1 to 5
	servers map[string]*Server

	mu         sync.Mutex
	ringIndex  map[string]int // each member's ring as an index into rings, by UUID
	stores     [3]map[string]*fakeStore
	rootHashes map[*fakeStore][]RootHash

	hints      *fakeStore // stored on uuid-01; nil if there are none
	hintsAfter uint64     // the hints appear after this version of the ring
}

// newChangingCluster builds the rings of the change. The joining member sorts between the others,
// so the members' indices change.
func newChangingCluster(t *testing.T) *changingCluster {
	c := &changingCluster{rings: []*ring.Ring{testRing(t, 4, 16, 3)}, servers: map[string]*Server{}, ringIndex: map[string]int{}}
	doc, err := c.rings[0].Document().Begin(ring.Change{
		Join:  []ring.Member{{UUID: "uuid-00-next", Name: "next", Weight: 1}},
		Leave: []string{"uuid-02"},
	})
	for open := true; open; doc, open = doc.Advance() {
		r, ringErr := ring.New(doc)
		if err = errors.Join(err, ringErr); err != nil {
			t.Fatal(err)
		}
		c.rings = append(c.rings, r)
	}
	for _, m := range c.rings[1].Members() {
		c.ringIndex[m.UUID] = 0
		c.servers[m.UUID] = NewServer(ServerConfig{
			View: func() *cluster.View { return c.view(m.UUID) }, IsUnavailable: func(uint16) bool { return false },
			Store: changingStore{c: c, uuid: m.UUID}, PageRecords: 5,
		})
	}
	return c
}

// fill stores 300 keys on their owners, deletes every fourth key, and returns the live keys. One
// owner of each partition has missed the last writes. Future owners have only half of the keys
// until they serve reads, and former owners have none once they no longer serve reads.
func (c *changingCluster) fill(rnd *rand.Rand) (keys []string) {
	before, after := c.rings[0], c.rings[len(c.rings)-1]
	for phase := range c.stores {
		c.stores[phase] = map[string]*fakeStore{}
		for uuid := range c.ringIndex {
			c.stores[phase][uuid] = &fakeStore{parts: map[uint16][]record{}}
		}
	}
	behind := make([]string, before.Partitions())
	for p := range behind {
		behind[p] = before.Members()[rnd.IntN(4)].UUID
	}
	owns := func(r *ring.Ring, uuid string, p uint16) bool {
		i, member := r.Index(uuid)
		return member && r.Owns(i, p, 3)
	}
	for i := range 300 {
		key := fmt.Sprintf("key-%03d", i)
		live := i%4 > 0
		if live {
			keys = append(keys, key)
		}
		name := ring.Key{Bucket: "b", Key: key}.Name()
		p := before.Partition(name)
		for uuid := range c.ringIndex {
			has := record{name: name, live: live, version: 2}
			if uuid == behind[p] && i%5 == 0 {
				has.live, has.version = !live, 1
			}
			was, is := owns(before, uuid, p), owns(after, uuid, p)
			for phase, there := range []bool{was || is && i%2 == 0, was || is, is} {
				if there {
					s := c.stores[phase][uuid]
					s.parts[p] = append(s.parts[p], has)
				}
			}
		}
	}
	c.rootHashes = map[*fakeStore][]RootHash{}
	for _, stores := range c.stores {
		for _, s := range stores {
			for p := range uint16(before.Partitions()) {
				c.rootHashes[s] = append(c.rootHashes[s], s.rootHash(p))
			}
		}
	}
	return keys
}

// advance installs the next ring on a member, if all members have the current one.
func (c *changingCluster) advance(uuid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if least, _ := c.ringRange(); c.ringIndex[uuid] == least && least+1 < len(c.rings) {
		c.ringIndex[uuid]++
	}
}

// ringRange returns the indices of the oldest and the newest ring that any member has.
func (c *changingCluster) ringRange() (least, most int) {
	least = len(c.rings)
	for _, at := range c.ringIndex {
		least, most = min(least, at), max(most, at)
	}
	return least, most
}

func (c *changingCluster) view(uuid string) *cluster.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.rings[c.ringIndex[uuid]]
	v := &cluster.View{Ring: r, Self: -1, Alive: allAlive(r)}
	if i, member := r.Index(uuid); member {
		v.Self = i
	}
	if c.ringIndex[uuid] > 0 {
		v.Before = c.rings[c.ringIndex[uuid]-1]
	}
	return v
}

// store returns the member's data at the current stage of the change.
func (c *changingCluster) store(uuid string) *fakeStore {
	c.mu.Lock()
	defer c.mu.Unlock()
	least, most := c.ringRange()
	switch {
	case c.rings[least].Stage() == ring.StageNone && least > 0:
		return c.stores[2][uuid]
	case c.rings[most].Version() > 2:
		return c.stores[1][uuid]
	}
	return c.stores[0][uuid]
}

type changingStore struct {
	Store
	c    *changingCluster
	uuid string
}

func (s changingStore) Walk(hintsFor string, read func(Walker) error) error {
	if hintsFor != "" {
		return s.c.hints.Names(read)
	}
	return s.c.store(s.uuid).Names(read)
}

func (c *changingCluster) replicaStates(_ context.Context, v *cluster.View, _ Question) []MemberState {
	list := make([]MemberState, len(v.Ring.Members()))
	for i, m := range v.Ring.Members() {
		list[i].RootHashes = map[int][]RootHash{3: c.rootHashes[c.store(m.UUID)]}
		if c.hints != nil && v.Ring.Version() > c.hintsAfter && m.UUID == "uuid-01" {
			list[i].Hints = map[string]PartitionSet{"uuid-03": {0xff, 0xff}}
		}
	}
	return list
}

// A listing returns every name once and in order, whichever rings the members have at its start and
// however often the rings change.
func TestListingContinuesDuringMembershipChange(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		through, whole := 0, 0
		for seed := range longtest.Sample[uint64](25, 100) {
			rnd := rand.New(rand.NewPCG(seed, 4))
			c := newChangingCluster(t)
			want := c.fill(rnd)
			if hinted := rnd.IntN(2) * rnd.IntN(40); hinted > 0 { // These keys exist only as hints.
				c.hints = &fakeStore{parts: map[uint16][]record{}}
				for _, i := range rnd.Perm(300)[:hinted] {
					k := ring.Key{Bucket: "b", Key: fmt.Sprintf("key-%03d-hinted", i)}
					c.hints.merge(c.rings[0].Partition(k.Name()), record{name: k.Name(), live: true})
					want = append(want, k.Key)
				}
				slices.Sort(want)
			}
			for range rnd.IntN(4) { // Start at a random ring version.
				for uuid := range c.ringIndex {
					c.advance(uuid)
				}
			}
			if c.hints == nil && seed%4 > 0 { // Keys are written again, as hints, after the list may have passed them.
				c.hints, c.hintsAfter = &fakeStore{parts: map[uint16][]record{}}, c.view("uuid-00").Ring.Version()
				for _, key := range want[:20] {
					name := ring.Key{Bucket: "b", Key: key}.Name()
					c.hints.merge(c.rings[0].Partition(name), record{name: name, live: true, version: 3})
				}
			}
			var mu sync.Mutex
			pause, calls, versions := 1+rnd.IntN(6), 0, map[uint64]bool{}
			uuids := []string{"uuid-00", "uuid-00-next", "uuid-01", "uuid-02", "uuid-03"}
			co := New(withoutRules(Config{
				View: func() *cluster.View { return c.view("uuid-00") }, PageBytes: minPageBytes, BufferBytes: 1 << (seed % 12),
				Survey: c.replicaStates,
				Call: func(ctx context.Context, uuid string, _ cluster.Kind, payload []byte) ([]byte, error) {
					q, err := decodeRequest(payload)
					if err != nil {
						return nil, err
					}
					mu.Lock()
					versions[q.ringVersion] = true
					if calls++; calls%pause == 0 {
						c.advance(uuids[rnd.IntN(len(uuids))])
					}
					mu.Unlock()
					if c.view(uuid).Ring.Version() < q.ringVersion {
						c.advance(uuid) // A real node fetches a newer ring before it responds.
					}
					return c.servers[uuid].Serve(ctx, payload)
				},
			}))
			q := []Query{{Bucket: "b"}, {Bucket: "b", Sorted: true}, {Bucket: "b", Limit: 200}, {}}[rnd.IntN(4)]
			if q.Limit > 0 {
				want = want[:q.Limit]
			}
			if q.Bucket == "" {
				want = []string{"b"}
			}
			got, err := list(co, q)
			if !q.Sorted && q.Limit == 0 {
				slices.Sort(got)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("seed %d: %+v: %v\n got %d names %.2000q\nwant %d names", seed, q, err, len(got), got, len(want))
			}
			if n, err := co.Count(t.Context(), q); err != nil || n != int64(len(want)) {
				t.Fatalf("seed %d: count %+v: %d, %v; want %d", seed, q, n, err, len(want))
			}
			if len(versions) > 1 {
				through++
			} else {
				whole++
			}
		}
		t.Attr("listings", fmt.Sprintf("%d continued under another ring, %d did not", through, whole))
		if through < longtest.Sample(5, 50) {
			t.Errorf("only %d listings continued under another ring", through)
		}
	})
}

// A member serves a partition only if it serves reads under the request's ring. A member that is
// still receiving the partition refuses, and so does a member that has handed it over.
func TestOnlyReadOwnersServePages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t)
		c.fill(rand.New(rand.NewPCG(1, 4)))
		for has := range c.rings {
			for uuid, s := range c.servers {
				c.ringIndex[uuid] = has
				for asked, r := range c.rings {
					for p := range uint16(r.Partitions()) {
						q := request{mode: keysSequential, ringVersion: r.Version(), nVal: 3, typ: "default", bucket: "b",
							pageBytes: minPageBytes, partitions: []uint16{p}}
						a, err := serveRequest(s, q)
						i, known := r.Index(uuid)
						reads := known && slices.Contains(r.Preference(p)[:3], i)
						near := asked == has || asked == has-1
						if err != nil || (a.status == statusOK) != near || near && (len(a.refused) == 0) != reads {
							t.Fatalf("%s has version %d, got a request with version %d for partition %d: %+v, %v", uuid, has+1, asked+1, p, a, err)
						}
					}
				}
			}
		}
	})
}

// A member may delete a partition that has moved while it is building a page from that partition.
func TestPageIsRefusedIfRingExpiresDuringWalk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newChangingCluster(t)
		c.fill(rand.New(rand.NewPCG(1, 4)))
		i, _ := c.rings[0].Index("uuid-02")
		q := request{mode: keysSequential, ringVersion: 1, nVal: 3, typ: "default", bucket: "b", pageBytes: minPageBytes}
		for p := range uint16(16) {
			if c.rings[0].Owns(i, p, 3) {
				q.partitions = append(q.partitions, p)
			}
		}
		s := c.servers["uuid-02"]
		for steps, want := range []status{statusOK, statusOK, statusRefused} { // The walks start at ring versions 1, 1 and 2.
			s.cfg.Store = hookedStore{changingStore{c: c, uuid: "uuid-02"}, func() {
				for uuid := range c.ringIndex {
					c.ringIndex[uuid] = steps
				}
			}}
			if a, err := serveRequest(s, q); err != nil || a.status != want || len(a.refused) > 0 {
				t.Errorf("%d steps: %+v, %v", steps, a, err)
			}
		}
	})
}
