package listing

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// elastic is a cluster in which one member joins and another one leaves. Each member takes the next ring by itself, when
// all have the present one.
type elastic struct {
	rings   []*ring.Ring // of versions 1 to 5
	servers map[string]*Server

	mu     sync.Mutex
	at     map[string]int // by uuid: the ring that the member has, as an index
	stores [3]map[string]*fakeStore
	sums   map[*fakeStore][]Sum

	hints      *fakeStore // stored on uuid-01; nil if there are none
	hintsAfter uint64     // the hints appear after this version of the ring
}

// newElastic makes the rings. The one who joins comes between the others, so the indices of members change.
func newElastic(t *testing.T) *elastic {
	c := &elastic{rings: []*ring.Ring{testRing(t, 4, 16, 3)}, servers: map[string]*Server{}, at: map[string]int{}}
	doc, err := c.rings[0].Document().Begin(ring.Change{
		Join:  []ring.Member{{UUID: "uuid-00-next", Name: "next", Weight: 1}},
		Leave: []string{"uuid-02"},
	})
	for open := true; open; doc, open = doc.Advance() {
		r, wrong := ring.New(doc)
		if err = errors.Join(err, wrong); err != nil {
			t.Fatal(err)
		}
		c.rings = append(c.rings, r)
	}
	for _, m := range c.rings[1].Members() {
		c.at[m.UUID] = 0
		c.servers[m.UUID] = NewServer(ServerConfig{
			View: func() *cluster.View { return c.view(m.UUID) }, Unsure: func(uint16) bool { return false },
			Store: elasticStore{c, m.UUID}, PageRecords: 5,
			Hints: func(_ string, read func(Walker) error) error { return c.hints.Names(false, read) },
		})
	}
	return c
}

// fill gives the owners 300 keys, every fourth of them deleted. One owner of each partition has missed the last writes.
// The next owners have half of the keys until somebody reads them, the former ones none as soon as nobody does.
func (c *elastic) fill(rnd *rand.Rand) (keys []string) {
	before, after := c.rings[0], c.rings[len(c.rings)-1]
	for phase := range c.stores {
		c.stores[phase] = map[string]*fakeStore{}
		for uuid := range c.at {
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
		for uuid := range c.at {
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
	c.sums = map[*fakeStore][]Sum{}
	for _, stores := range c.stores {
		for _, s := range stores {
			for p := range uint16(before.Partitions()) {
				c.sums[s] = append(c.sums[s], s.sum(p))
			}
		}
	}
	return keys
}

// advance lets a member take the next ring, if all have the present one.
func (c *elastic) advance(uuid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if least, _ := c.reached(); c.at[uuid] == least && least+1 < len(c.rings) {
		c.at[uuid]++
	}
}

// reached returns the oldest and the newest ring that a member has.
func (c *elastic) reached() (least, most int) {
	least = len(c.rings)
	for _, at := range c.at {
		least, most = min(least, at), max(most, at)
	}
	return least, most
}

func (c *elastic) view(uuid string) *cluster.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.rings[c.at[uuid]]
	v := &cluster.View{Ring: r, Self: -1, Alive: present(r)}
	if i, member := r.Index(uuid); member {
		v.Self = i
	}
	if c.at[uuid] > 0 {
		v.Before = c.rings[c.at[uuid]-1]
	}
	return v
}

// store returns what a member has now.
func (c *elastic) store(uuid string) *fakeStore {
	c.mu.Lock()
	defer c.mu.Unlock()
	least, most := c.reached()
	switch {
	case c.rings[least].Stage() == ring.StageNone && least > 0:
		return c.stores[2][uuid]
	case c.rings[most].Version() > 2:
		return c.stores[1][uuid]
	}
	return c.stores[0][uuid]
}

type elasticStore struct {
	c    *elastic
	uuid string
}

func (s elasticStore) Names(settled bool, read func(Walker) error) error {
	return s.c.store(s.uuid).Names(settled, read)
}

func (c *elastic) standings(_ context.Context, v *cluster.View, _ []int) []Standing {
	list := make([]Standing, len(v.Ring.Members()))
	for i, m := range v.Ring.Members() {
		list[i].Sums = map[int][]Sum{3: c.sums[c.store(m.UUID)]}
		if c.hints != nil && v.Ring.Version() > c.hintsAfter && m.UUID == "uuid-01" {
			list[i].HintsFor = []string{"uuid-03"}
		}
	}
	return list
}

// A list lasts while owners change: it has all names, each once, and in order, whichever ring the members have as it
// begins and however often that changes until its end.
//
//test:heavy
func TestListsGoOnThroughChanges(t *testing.T) {
	t.Parallel()
	through, whole := 0, 0
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		c := newElastic(t)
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
		for range rnd.IntN(4) { // versions
			for uuid := range c.at {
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
		co := New(Config{
			View: func() *cluster.View { return c.view("uuid-00") }, PageBytes: minPageBytes, BufferBytes: 1 << (seed % 12),
			Standings: c.standings, Live: newestLives,
			Ask: func(ctx context.Context, uuid string, payload []byte) ([]byte, error) {
				q, err := decodeRequest(payload)
				if err != nil {
					return nil, err
				}
				mu.Lock()
				versions[q.version] = true
				if calls++; calls%pause == 0 {
					c.advance(uuids[rnd.IntN(len(uuids))])
				}
				mu.Unlock()
				if c.view(uuid).Ring.Version() < q.version {
					c.advance(uuid) // a node fetches a newer ring before it answers
				}
				return c.servers[uuid].Serve(ctx, payload)
			},
		})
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
	t.Attr("listings", fmt.Sprintf("%d went on under another ring, %d did not", through, whole))
	if through < 50 {
		t.Errorf("%d listings went on under another ring: the changes are not those meant", through)
	}
}

// Only the owners that reads ask answer, by the ring that the list has: who still copies does not, and who has given
// its copies up does not.
func TestServerAnswersForReaders(t *testing.T) {
	t.Parallel()
	c := newElastic(t)
	c.fill(rand.New(rand.NewPCG(1, 4)))
	for has := range c.rings {
		for uuid, s := range c.servers {
			c.at[uuid] = has
			for asked, r := range c.rings {
				for p := range uint16(r.Partitions()) {
					q := request{mode: keysInTurn, version: r.Version(), n: 3, typ: "default", bucket: "b",
						pageBytes: minPageBytes, partitions: []uint16{p}}
					a, err := ask(s, q)
					i, known := r.Index(uuid)
					reads := known && slices.Contains(r.Preference(p)[:3], i)
					near := asked == has || asked == has-1
					if err != nil || (a.verdict == answered) != near || near && (len(a.refused) == 0) != reads {
						t.Fatalf("%s has version %d, is asked by %d for partition %d: %+v, %v", uuid, has+1, asked+1, p, a, err)
					}
				}
			}
		}
	}
}

// A member may have given copies away while it made a page of them.
func TestPagesEndWithTheirRing(t *testing.T) {
	t.Parallel()
	c := newElastic(t)
	c.fill(rand.New(rand.NewPCG(1, 4)))
	i, _ := c.rings[0].Index("uuid-02")
	q := request{mode: keysInTurn, version: 1, n: 3, typ: "default", bucket: "b", pageBytes: minPageBytes}
	for p := range uint16(16) {
		if c.rings[0].Owns(i, p, 3) {
			q.partitions = append(q.partitions, p)
		}
	}
	s := c.servers["uuid-02"]
	for steps, want := range []verdict{answered, answered, refused} { // the walks begin at versions 1, 1 and 2
		s.cfg.Store = doubting{elasticStore{c, "uuid-02"}, func() {
			for uuid := range c.at {
				c.at[uuid] = steps
			}
		}}
		if a, err := ask(s, q); err != nil || a.verdict != want || len(a.refused) > 0 {
			t.Errorf("%d steps: %+v, %v", steps, a, err)
		}
	}
}
