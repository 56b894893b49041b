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

// fakeCluster is one node with the records of one partition, and the other members as that node
// sees them. The node is third in the partition's preference list. It owns one key with n_val 3,
// and all other keys have n_val 2, so they are misplaced.
type fakeCluster struct {
	t       *testing.T
	ring    *ring.Ring
	self    int
	cleaner *Cleaner

	mu           sync.Mutex // guards the following fields
	records      map[string]vclock.Record
	corrupt      map[string]bool
	actors       *vclock.Actors
	alive        []bool
	n            int                       // the n_val of the misplaced keys
	received     map[int]map[string]uint64 // the digests that each member has
	sent         int                       // number of items sent
	fail         func(member int, name string) error
	beforeSend   func()                                      // if set, called before each batch
	ownerDigests func(member int) (map[string]uint64, error) // if set, returns the digests that a member reports
	lastDropped  map[string]uint64                           // the digest with which each record was last deleted
	steps        int                                         // calls of Scan, hasVersions, Send and Drop
	beforeStep   func(step int)                              // if set, called before each of those calls
	confirmErr   error
	recovering   int // the member that is recovering, or -1
}

const (
	partition = 3
	owned     = "owned"
)

var errUnreadable = errors.New("corrupt")

func newCluster(t *testing.T, misplaced ...string) *fakeCluster {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i := range 4 {
		d.Members = append(d.Members, ring.Member{UUID: fmt.Sprintf("node-%d", i), Name: fmt.Sprint("n", i),
			Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	c := &fakeCluster{t: t, ring: r, self: r.Preference(partition)[2], records: map[string]vclock.Record{},
		corrupt: map[string]bool{},
		actors:  vclock.NewActors(7), alive: []bool{true, true, true, true}, n: 2,
		received: map[int]map[string]uint64{}, lastDropped: map[string]uint64{}, recovering: -1}
	for _, name := range append(misplaced, owned) {
		c.put(name, "v")
	}
	c.cleaner = New(Config{View: c.view, Misplaced: c.misplaced, Store: c, ConfirmOwners: c.confirmOwners, Sender: c, HasVersions: c.hasVersions,
		WaitToRead: func(ctx context.Context, _, _ int) error { return ctx.Err() }})
	return c
}

// runFor runs a new Cleaner for d. It must be called under synctest.
func (c *fakeCluster) runFor(d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	if err := New(c.cleaner.cfg).Run(ctx); err != nil {
		c.t.Error(err)
	}
}

// countStep counts a call, and invokes beforeStep.
func (c *fakeCluster) countStep() {
	if c.steps++; c.beforeStep != nil {
		c.beforeStep(c.steps)
	}
}

func (c *fakeCluster) put(name, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.records[name] = c.records[name].Put(vclock.Write{Value: []byte(value)}, c.actors)
}

func (c *fakeCluster) nOf(name string) int {
	if name == owned {
		return 3
	}
	return c.n
}

func (c *fakeCluster) view() *cluster.View {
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

func (c *fakeCluster) misplaced() []Misplaced {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := Misplaced{Partition: partition}
	for name, r := range c.records {
		if !c.ring.Owns(c.self, partition, c.nOf(name)) {
			f.Records++
			f.Sum ^= r.Object.Digest()
		}
	}
	if f.Records == 0 {
		return nil
	}
	return []Misplaced{f}
}

func (c *fakeCluster) confirmOwners(context.Context, *cluster.View) (func(int, uint16) bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	recovering := c.recovering
	return func(member int, _ uint16) bool { return member == recovering }, c.confirmErr
}

func (c *fakeCluster) hasVersions(_ context.Context, owner string, items []cluster.Item) ([]bool, error) {
	c.countStep()
	c.mu.Lock()
	defer c.mu.Unlock()
	has := make([]bool, len(items))
	if c.ownerDigests == nil {
		return has, nil
	}
	m, _ := c.ring.Index(owner)
	theirs, err := c.ownerDigests(m)
	for i, it := range items {
		has[i] = theirs[it.Name] == it.Object.Digest()
	}
	return has, err
}

func (c *fakeCluster) Scan(p uint16, after string, visit func(Record) bool) error {
	c.countStep()
	c.mu.Lock()
	records, corrupt := maps.Clone(c.records), maps.Clone(c.corrupt)
	c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		r := Record{Name: name, Object: records[name].Object}
		if corrupt[name] {
			r = Record{Name: name, Err: errUnreadable}
		}
		if name > after && !visit(r) {
			break
		}
	}
	return nil
}

func (c *fakeCluster) Drop(p uint16, name string, digest uint64, done func(bool, error)) {
	c.countStep()
	c.mu.Lock()
	defer c.mu.Unlock()
	is := c.records[name].Object.Digest()
	if c.corrupt[name] {
		is = 0
	}
	if is == digest {
		c.lastDropped[name] = is
		delete(c.records, name)
	}
	done(is == digest, nil)
}

func (c *fakeCluster) Send(_ context.Context, member string, items []cluster.Item) ([]bool, error) {
	c.countStep()
	if c.beforeSend != nil {
		c.beforeSend()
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
		if c.received[m] == nil {
			c.received[m] = map[string]uint64{}
		}
		c.received[m][it.Name], acked[i] = it.Object.Digest(), true
	}
	return acked, failed
}

// wantSent checks the number of objects sent so far.
func (c *fakeCluster) wantSent(n int) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sent != n {
		c.t.Errorf("%d objects sent, want %d", c.sent, n)
	}
}

// checkRecords checks that the node has only its own key and those in left, and that both owners
// have received the delivered keys if they are up.
func (c *fakeCluster) checkRecords(left []string, delivered ...string) {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if have := slices.Sorted(maps.Keys(c.records)); !slices.Equal(have, append(left, owned)) {
		c.t.Errorf("the node has %q, want %q and its own", have, left)
	}
	for _, m := range c.ring.Preference(partition)[:2] {
		for _, name := range delivered {
			if c.alive[m] && c.received[m][name] == 0 {
				c.t.Errorf("member %d lacks %s", m, name)
			}
		}
	}
}

// updateRing replaces the ring with a modified copy.
func (c *fakeCluster) updateRing(f func(*ring.Document)) {
	d := c.ring.Document()
	f(&d)
	r, err := ring.New(d)
	if err != nil {
		c.t.Error(err)
		return
	}
	c.ring = r
}

// A member that has left transfers all its records, and does not wait for a force-removed owner.
func TestMemberThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		dead := c.ring.Preference(partition)[0]
		c.alive[dead] = false
		c.updateRing(func(d *ring.Document) { d.Members[c.self].Status, d.Members[dead].Dead = ring.StatusLeft, true })
		c.runFor(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.records) != 0 || len(c.received[dead]) != 0 {
			t.Errorf("it still has %d records, the dead got %d", len(c.records), len(c.received[dead]))
		}
		for _, m := range c.ring.Holders(partition, 3) {
			if c.received[m][owned] == 0 {
				t.Errorf("member %d lacks what only the former owner had", m)
			}
		}
	})
}

// If all owners were force-removed, this node may have the only copy of a record, and keeps it.
func TestLastCopyStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.updateRing(func(d *ring.Document) {
			for _, m := range c.ring.Preference(partition)[:2] {
				d.Members[m].Dead = true
			}
		})
		c.runFor(time.Minute)
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.records) != 3 {
			t.Errorf("%d records are left of 3", len(c.records))
		}
	})
}

// A record is not sent to an owner that already has it. A record that arrives or changes after the
// comparison, as with a late hint, is not deleted in that pass.
func TestRecordsThatOwnersHaveAreNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		hints := 2
		c.ownerDigests = func(member int) (map[string]uint64, error) {
			all := maps.Clone(c.received[member])
			if hints > 0 && member == c.ring.Preference(partition)[1] {
				hints--
				c.records["a"] = c.records["a"].Put(vclock.Write{Value: []byte("late")}, c.actors)
				c.records["late"] = c.records["late"].Put(vclock.Write{Value: []byte("late")}, c.actors)
			}
			return all, nil
		}
		for _, m := range c.ring.Preference(partition)[:2] {
			c.received[m] = map[string]uint64{}
			for name, r := range c.records {
				c.received[m][name] = r.Object.Digest()
			}
		}
		c.runFor(time.Minute)
		c.checkRecords(nil, "late")
		if c.sent == 0 || c.sent > 8 {
			t.Errorf("%d records sent, and two came late or changed, twice", c.sent)
		}
		for _, m := range c.ring.Preference(partition)[:2] {
			if c.received[m]["a"] != c.lastDropped["a"] || c.received[m]["late"] != c.lastDropped["late"] {
				t.Errorf("member %d lacks the last write", m)
			}
		}
	})
}

// A write was acknowledged with only a hint. The fallback node has an outdated ring, and delivers
// the hint to a former owner that has left. Whenever the hint arrives, the write must reach all
// owners before the former owner deletes it.
func TestLateHint(t *testing.T) {
	for _, name := range []string{"a", "late"} {
		for late, after := 1, false; !after; late++ {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "a", "b")
				c.updateRing(func(d *ring.Document) { d.Members[c.self].Status = ring.StatusLeft })
				c.ownerDigests = func(member int) (map[string]uint64, error) { return maps.Clone(c.received[member]), nil }
				var want uint64
				hint := func() {
					c.put(name, "hinted")
					want = c.records[name].Object.Digest()
				}
				c.beforeStep = func(step int) {
					if step == late {
						hint()
					}
				}
				c.runFor(time.Minute)
				if after = want == 0; after {
					if late < 10 || len(c.records) != 0 {
						t.Errorf("only %d steps, and %d records are left", late, len(c.records))
					}
					hint() // The hint arrives after all records have been deleted.
					c.runFor(time.Minute)
				}
				if len(c.records) != 0 {
					t.Errorf("step %d: it still has %d records", late, len(c.records))
				}
				for _, m := range c.ring.Holders(partition, c.nOf(name)) {
					if c.received[m][name] != want {
						t.Errorf("step %d: member %d lacks %s", late, m, name)
					}
				}
			})
		}
	}
}

// An owner that does not report its versions is sent all records.
func TestOwnersThatCannotBeCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b", "c")
		requests := 0
		c.ownerDigests = func(int) (map[string]uint64, error) {
			requests++
			return nil, errors.New("refused")
		}
		c.runFor(time.Minute)
		c.checkRecords(nil, "a", "b", "c")
		if c.wantSent(6); requests != 2 {
			t.Errorf("asked %d times", requests)
		}
	})
}

func TestMisplacedRecordsGoToAllOwners(t *testing.T) {
	var names []string
	for i := range 3*pageRecords + 5 {
		names = append(names, fmt.Sprintf("k%04d", i))
	}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, names...)
		c.runFor(10 * time.Second)
		c.checkRecords(nil, names...)
		c.wantSent(2 * len(names))
	})
}

// While deletion is blocked for any reason, the reachable owners receive the records and the node
// keeps them. The records are deleted once the obstacle is gone.
func TestRecordsAreKeptWhileDeletionIsUnsafe(t *testing.T) {
	names := []string{"a", "b", "c"}
	for _, test := range []struct {
		name       string
		begin, end func(c *fakeCluster)
		sentAgain  bool // the records may be sent repeatedly while blocked
	}{
		{"an owner is down", func(c *fakeCluster) { c.alive[c.ring.Preference(partition)[1]] = false },
			func(c *fakeCluster) { c.alive[c.ring.Preference(partition)[1]] = true }, true},
		{"a member that is not an owner is down",
			func(c *fakeCluster) { c.alive[c.ring.Preference(partition)[3]] = false },
			func(c *fakeCluster) { c.alive[c.ring.Preference(partition)[3]] = true }, false},
		{"owners change", func(c *fakeCluster) { c.updateRing(func(d *ring.Document) { d.Stage = ring.StageCopying }) },
			func(c *fakeCluster) { c.updateRing(func(d *ring.Document) { d.Stage = ring.StageNone }) }, false},
		{"a member disagrees", func(c *fakeCluster) { c.confirmErr = errors.New("other n_vals") },
			func(c *fakeCluster) { c.confirmErr = nil }, false},
		{"an owner is recovering", func(c *fakeCluster) { c.recovering = c.ring.Preference(partition)[0] },
			func(c *fakeCluster) { c.recovering = -1 }, false},
		{"an owner refuses all records", func(c *fakeCluster) {
			c.fail = func(m int, _ string) error {
				if m == c.ring.Preference(partition)[0] {
					return errors.New("disk full")
				}
				return nil
			}
		}, func(c *fakeCluster) { c.fail = nil }, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, names...)
				test.begin(c)
				ctx, cancel := context.WithCancel(context.Background())
				ended := make(chan error)
				go func() { ended <- c.cleaner.Run(ctx) }()
				time.Sleep(10 * time.Minute)
				if !test.sentAgain {
					c.checkRecords(names, names...)
					c.wantSent(2 * len(names))
				}
				c.checkRecords(names)
				if s := c.cleaner.Status(); s.Records != 3 || s.Waiting == "" || s.Transferred != 0 {
					t.Errorf("status %+v", s)
				}
				c.mu.Lock()
				test.end(c)
				c.mu.Unlock()
				time.Sleep(time.Minute)
				c.checkRecords(nil, names...)
				if s := c.cleaner.Status(); s != (Status{Transferred: 3}) {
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

// A record that changes during its transfer is kept and sent again. A record that the node owns
// again by the time of its deletion is kept permanently.
func TestChangesDuringTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		writes := 0
		c.beforeSend = func() {
			if writes++; writes == 1 {
				c.put("a", "newer")
			}
		}
		c.runFor(time.Minute)
		c.checkRecords(nil)
		c.wantSent(4) // both versions to two owners
	})
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		c.beforeSend = func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.n = 3
		}
		c.runFor(time.Minute)
		c.checkRecords([]string{"a"})
	})
}

// An unreadable misplaced record is deleted, but only once all members are reachable.
func TestUnreadableMisplacedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.corrupt["a"] = true
		c.alive[c.ring.Preference(partition)[0]] = false
		c.runFor(time.Minute)
		c.checkRecords([]string{"a", "b"})
		c.alive[c.ring.Preference(partition)[0]] = true
		c.runFor(time.Minute)
		c.checkRecords(nil, "b")
	})
}

func TestScanIsChargedForItsBytes(t *testing.T) {
	for _, size := range []int{readStepBytes / 2, 2 * readStepBytes} {
		synctest.Test(t, func(t *testing.T) {
			c, charged := newCluster(t, "a"), 0
			c.put(owned, string(make([]byte, size)))
			c.cleaner.cfg.WaitToRead = func(_ context.Context, _, bytes int) error { charged += bytes; return nil }
			if c.runFor(time.Minute); charged < size {
				t.Errorf("a scan over %d bytes was charged for %d", size, charged)
			}
		})
	}
}
