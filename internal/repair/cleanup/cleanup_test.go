package cleanup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// world is one node with records of one partition, and the other members as it sees them. The node is
// the third of those that could own the partition, and has a key with n = 3 and others with n = 2.
type world struct {
	t    *testing.T
	ring *ring.Ring
	self int
	h    *Handover

	mu       sync.Mutex // guards the rest
	records  map[string]vclock.Record
	damaged  map[string]bool
	actors   *vclock.Actors
	alive    []bool
	n        int                       // of strays
	taken    map[int]map[string]uint64 // digests of what members have, by member
	sent     int                       // items
	fail     func(member int, name string) error
	sending  func()                                      // called before a batch is taken
	same     func(member int) (map[string]uint64, error) // digests of what the member has, if it can say that
	last     map[string]uint64                           // digests of the records that were deleted last
	steps    int                                         // calls of Scan, Has, Send and Drop
	at       func(step int)                              // called before each of them, if set
	disagree error
	doubted  int // member; -1 none
}

const (
	partition = 3
	owned     = "owned"
)

var errUnreadable = errors.New("corrupt")

func newCluster(t *testing.T, strays ...string) *world {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i := range 4 {
		d.Members = append(d.Members, ring.Member{UUID: fmt.Sprintf("node-%d", i), Name: fmt.Sprint("n", i),
			Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	c := &world{t: t, ring: r, self: r.Preference(partition)[2], records: map[string]vclock.Record{},
		damaged: map[string]bool{},
		actors:  vclock.NewActors(7), alive: []bool{true, true, true, true}, n: 2,
		taken: map[int]map[string]uint64{}, last: map[string]uint64{}, doubted: -1}
	for _, name := range append(strays, owned) {
		c.put(name, "v")
	}
	c.h = New(Config{View: c.view, Found: c.found, Store: c, Agree: c.agree, Sender: c, Has: c.compare,
		Read: func(ctx context.Context, n int) error { return ctx.Err() }})
	return c
}

// run runs the handover for some time in a bubble.
func (c *world) run(d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	if err := New(c.h.cfg).Run(ctx); err != nil {
		c.t.Error(err)
	}
}

// step counts a call.
func (c *world) step() {
	if c.steps++; c.at != nil {
		c.at(c.steps)
	}
}

func (c *world) put(name, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records[name] = c.records[name].Put(vclock.Write{Value: []byte(value)}, c.actors)
}

func (c *world) nOf(name string) int {
	if name == owned {
		return 3
	}
	return c.n
}

func (c *world) view() *cluster.View {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.n
	return &cluster.View{Ring: c.ring, Self: c.self, Placement: uint64(n), Alive: slices.Clone(c.alive),
		N: func(name string) int {
			if name == owned {
				return 3
			}
			return n
		}}
}

func (c *world) found() []Found {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := Found{Partition: partition}
	for name, r := range c.records {
		if !c.ring.Owns(c.self, partition, c.nOf(name)) {
			f.Records++
			f.Sum ^= r.Object.Digest()
		}
	}
	if f.Records == 0 {
		return nil
	}
	return []Found{f}
}

func (c *world) agree(context.Context, *cluster.View) (func(int, uint16) bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	doubted := c.doubted
	return func(member int, _ uint16) bool { return member == doubted }, c.disagree
}

func (c *world) compare(_ context.Context, owner string, items []cluster.Item) ([]bool, error) {
	c.step()
	c.mu.Lock()
	defer c.mu.Unlock()
	has := make([]bool, len(items))
	if c.same == nil {
		return has, nil
	}
	m, _ := c.ring.Index(owner)
	theirs, err := c.same(m)
	for i, it := range items {
		has[i] = theirs[it.Name] == it.Object.Digest()
	}
	return has, err
}

func (c *world) Scan(p uint16, after string, visit func(Record) bool) error {
	c.step()
	c.mu.Lock()
	records, damaged := maps.Clone(c.records), maps.Clone(c.damaged)
	c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		r := Record{Name: name, Object: records[name].Object}
		if damaged[name] {
			r = Record{Name: name, Err: errUnreadable}
		}
		if name > after && !visit(r) {
			break
		}
	}
	return nil
}

func (c *world) Drop(p uint16, name string, digest uint64, done func(bool, error)) {
	c.step()
	c.mu.Lock()
	defer c.mu.Unlock()
	is := c.records[name].Object.Digest()
	if c.damaged[name] {
		is = 0
	}
	if is == digest {
		c.last[name] = is
		delete(c.records, name)
	}
	done(is == digest, nil)
}

func (c *world) Send(_ context.Context, member string, items []cluster.Item) ([]bool, error) {
	c.step()
	if c.sending != nil {
		c.sending()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m, _ := c.ring.Index(member)
	acked := make([]bool, len(items))
	var failed error
	for i, it := range items {
		c.sent++
		if !c.ring.Owns(m, it.Partition, it.N) {
			c.t.Errorf("%s was sent to member %d, who does not own it", it.Name, m)
		}
		if c.fail != nil && c.fail(m, it.Name) != nil {
			failed = c.fail(m, it.Name)
			continue
		}
		if c.taken[m] == nil {
			c.taken[m] = map[string]uint64{}
		}
		c.taken[m][it.Name], acked[i] = it.Object.Digest(), true
	}
	return acked, failed
}

// wantSent compares how many objects were sent so far.
func (c *world) wantSent(n int) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sent != n {
		c.t.Errorf("%d objects sent, want %d", c.sent, n)
	}
}

// check compares what is left on the node, and what the two owners have at least.
func (c *world) check(left []string, taken ...string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if have := slices.Sorted(maps.Keys(c.records)); !slices.Equal(have, append(left, owned)) {
		c.t.Errorf("the node has %q, want %q and its own", have, left)
	}
	for _, m := range c.ring.Preference(partition)[:2] {
		for _, name := range taken {
			if c.alive[m] && c.taken[m][name] == 0 {
				c.t.Errorf("member %d lacks %s", m, name)
			}
		}
	}
}

// change gives the cluster another ring.
func (c *world) change(f func(*ring.Document)) {
	d := c.ring.Document()
	f(&d)
	r, err := ring.New(d)
	if err != nil {
		c.t.Error(err)
		return
	}
	c.ring = r
}

// A member that has left hands over all that it has, and nobody waits for one that was given up.
func TestMemberThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		dead := c.ring.Preference(partition)[0]
		c.alive[dead] = false
		c.change(func(d *ring.Document) { d.Members[c.self].Status, d.Members[dead].Dead = ring.StatusLeft, true })
		c.run(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.records) != 0 || len(c.taken[dead]) != 0 {
			t.Errorf("it still has %d records, the dead got %d", len(c.records), len(c.taken[dead]))
		}
		for _, m := range c.ring.Holders(partition, 3) {
			if c.taken[m][owned] == 0 {
				t.Errorf("member %d lacks what only the former owner had", m)
			}
		}
	})
}

// When all owners were given up, nobody else may have the record.
func TestLastCopyStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.change(func(d *ring.Document) {
			for _, m := range c.ring.Preference(partition)[:2] {
				d.Members[m].Dead = true
			}
		})
		c.run(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.records) != 3 {
			t.Errorf("%d records are left of 3", len(c.records))
		}
	})
}

// An owner who has a record already is not sent it. What comes or changes after the comparison, as a late hint does, was in
// no comparison and stays.
func TestOwnersHaveStraysAlready(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		hints := 2
		c.same = func(member int) (map[string]uint64, error) {
			all := maps.Clone(c.taken[member])
			if hints > 0 && member == c.ring.Preference(partition)[1] {
				hints--
				c.records["a"] = c.records["a"].Put(vclock.Write{Value: []byte("late")}, c.actors)
				c.records["late"] = c.records["late"].Put(vclock.Write{Value: []byte("late")}, c.actors)
			}
			return all, nil
		}
		for _, m := range c.ring.Preference(partition)[:2] {
			c.taken[m] = map[string]uint64{}
			for name, r := range c.records {
				c.taken[m][name] = r.Object.Digest()
			}
		}
		c.run(time.Minute)
		c.check(nil, "late")
		if c.sent == 0 || c.sent > 8 {
			t.Errorf("%d records sent, and two came late or changed, twice", c.sent)
		}
		for _, m := range c.ring.Preference(partition)[:2] {
			if c.taken[m]["a"] != c.last["a"] || c.taken[m]["late"] != c.last["late"] {
				t.Errorf("member %d lacks the last write", m)
			}
		}
	})
}

// A write was acknowledged by a hint alone. Its holder is one ring behind, and delivers it to an owner who has left since.
// Whenever the hint comes, the write is at all owners before it goes from there.
func TestLateHint(t *testing.T) {
	for _, name := range []string{"a", "late"} {
		for late, after := 1, false; !after; late++ {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "a", "b")
				c.change(func(d *ring.Document) { d.Members[c.self].Status = ring.StatusLeft })
				c.same = func(member int) (map[string]uint64, error) { return maps.Clone(c.taken[member]), nil }
				var want uint64
				hint := func() {
					c.put(name, "hinted")
					want = c.records[name].Object.Digest()
				}
				c.at = func(step int) {
					if step == late {
						hint()
					}
				}
				c.run(time.Minute)
				if after = want == 0; after {
					if late < 10 || len(c.records) != 0 {
						t.Errorf("only %d steps, and %d records are left", late, len(c.records))
					}
					hint() // after all have gone
					c.run(time.Minute)
				}
				if len(c.records) != 0 {
					t.Errorf("step %d: it still has %d records", late, len(c.records))
				}
				for _, m := range c.ring.Holders(partition, c.nOf(name)) {
					if c.taken[m][name] != want {
						t.Errorf("step %d: member %d lacks %s", late, m, name)
					}
				}
			})
		}
	}
}

// Who cannot be compared gets everything.
func TestOwnersThatCannotBeCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		asked := 0
		c.same = func(int) (map[string]uint64, error) {
			asked++
			return nil, errors.New("refused")
		}
		c.run(time.Minute)
		c.check(nil, "a", "b", "c")
		if c.wantSent(6); asked != 2 {
			t.Errorf("asked %d times", asked)
		}
	})
}

func TestStraysGoToAllOwners(t *testing.T) {
	var names []string
	for i := range 3*pageRecords + 5 {
		names = append(names, fmt.Sprintf("k%04d", i))
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, names...)
		c.run(10 * time.Second)
		c.check(nil, names...)
		c.wantSent(2 * len(names))
	})
}

// Whatever is in the way, the owners that can be reached get the records once and the node keeps them;
// when it is gone they go.
func TestStraysStayWhile(t *testing.T) {
	names := []string{"a", "b", "c"}
	for _, test := range []struct {
		name       string
		begin, end func(c *world)
		sentAgain  bool // meanwhile
	}{
		{"an owner is away", func(c *world) { c.alive[c.ring.Preference(partition)[1]] = false },
			func(c *world) { c.alive[c.ring.Preference(partition)[1]] = true }, true},
		{"a member that owns nothing of it is away",
			func(c *world) { c.alive[c.ring.Preference(partition)[3]] = false },
			func(c *world) { c.alive[c.ring.Preference(partition)[3]] = true }, false},
		{"owners change", func(c *world) { c.change(func(d *ring.Document) { d.Stage = ring.StageCopying }) },
			func(c *world) { c.change(func(d *ring.Document) { d.Stage = ring.StageNone }) }, false},
		{"a member disagrees", func(c *world) { c.disagree = errors.New("other n_vals") },
			func(c *world) { c.disagree = nil }, false},
		{"an owner is in doubt", func(c *world) { c.doubted = c.ring.Preference(partition)[0] },
			func(c *world) { c.doubted = -1 }, false},
		{"an owner takes nothing", func(c *world) {
			c.fail = func(m int, _ string) error {
				if m == c.ring.Preference(partition)[0] {
					return errors.New("disk full")
				}
				return nil
			}
		}, func(c *world) { c.fail = nil }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, names...)
				test.begin(c)
				ctx, cancel := context.WithCancel(context.Background())
				ended := make(chan error)
				go func() { ended <- c.h.Run(ctx) }()
				time.Sleep(10 * time.Minute) // sleep-ok: in a bubble
				if !test.sentAgain {
					c.check(names, names...)
					c.wantSent(2 * len(names))
				}
				c.check(names)
				if s := c.h.Status(); s.Records != 3 || s.Waiting == "" || s.Transferred != 0 {
					t.Errorf("status %+v", s)
				}
				c.mu.Lock()
				test.end(c)
				c.mu.Unlock()
				time.Sleep(time.Minute) // sleep-ok: in a bubble
				c.check(nil, names...)
				if s := c.h.Status(); s != (Status{Transferred: 3}) {
					t.Errorf("status %+v", s)
				}
				cancel()
				if err := <-ended; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A record that changed while it was under way stays and goes again, and one that the node owns by
// the time at which it would be deleted stays for good.
func TestStraysThatChangeMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		writes := 0
		c.sending = func() {
			if writes++; writes == 1 {
				c.put("a", "newer")
			}
		}
		c.run(time.Minute)
		c.check(nil)
		c.wantSent(4) // both versions to two owners
	})
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		c.sending = func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.n = 3
		}
		c.run(time.Minute)
		c.check([]string{"a"})
	})
}

// A stray that cannot be read does not stay for ever, and does not go before all owners can be asked.
func TestUnreadableStray(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.damaged["a"] = true
		c.alive[c.ring.Preference(partition)[0]] = false
		c.run(time.Minute)
		c.check([]string{"a", "b"})
		c.alive[c.ring.Preference(partition)[0]] = true
		c.run(time.Minute)
		c.check(nil, "b")
	})
}
