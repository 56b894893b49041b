package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// gapTrial replicates the writes of one key between three stores, through a network that reorders and loses messages.
type gapTrial struct {
	t       *testing.T
	rng     *rand.Rand
	millis  *atomic.Int64
	stores  [3]*Store
	key     Key
	isTyped bool

	writes   []trialWrite
	messages []trialMessage
}

type trialWrite struct {
	id     vclock.RequestID
	dot    vclock.Dot
	millis int64
}

type trialMessage struct {
	to     int
	object vclock.Object
}

func newGapTrial(t *testing.T, seed uint64, generation int) *gapTrial {
	g := &gapTrial{t: t, rng: rand.New(rand.NewPCG(seed, 0)), millis: new(atomic.Int64)}
	g.millis.Store(time.Now().UnixMilli())

	for i := range g.stores {
		s := openForUpdates(t, func(c *Config) {
			c.Run = uint64(2 * (i + 1))
			c.Now = func() time.Time { return time.UnixMilli(g.millis.Load()) }
		})
		s.openedAt = s.openedAt.Add(-time.Hour)
		s.recentWrites.limit = generation
		s.updateHistory = crdt.NewHistory(generation)
		g.stores[i] = s
	}
	return g
}

func (g *gapTrial) useNewKey(name string, isTyped bool) {
	g.key, g.isTyped = key(name), isTyped
	g.writes, g.messages = nil, nil
}

// write stores a write at one replica, and sends it to the others that the function reaches.
func (g *gapTrial) write(at int, reaches func(to int) bool) {
	s := g.stores[at]
	id := vclock.RequestID{1, byte(len(g.writes)), byte(len(g.writes) >> 8)}
	millis := g.millis.Add(3)
	before := mustGet(g.t, s, g.key)

	var o vclock.Object
	if g.isTyped {
		o = mustUpdate(g.t, s, g.key, &crdt.Update{Operation: crdt.Increment(1), RequestID: id})
	} else {
		o = mustPut(g.t, s, g.key, vclock.Write{RequestID: id, Context: before.Context()})
	}
	g.writes = append(g.writes, trialWrite{id, o.Siblings[0].Dot, millis})

	for to := range g.stores {
		if to != at && reaches(to) {
			g.messages = append(g.messages, trialMessage{to, o})
		}
	}
}

// deliver merges random messages until only the given number is left.
func (g *gapTrial) deliver(left int, isCold bool) {
	for len(g.messages) > left {
		i := g.rng.IntN(len(g.messages))
		m := g.messages[i]
		g.messages = slices.Delete(g.messages, i, i+1)

		done := make(chan error, 1)
		g.stores[m.to].Merge(Merge{Key: g.key, Object: m.object, Cold: isCold, Done: func(err error) { done <- err }})
		if err := <-done; err != nil {
			g.t.Fatal(err)
		}
	}
}

// checkLaw returns how many writes a replica includes without knowing their ids. It must admit each of them.
func (g *gapTrial) checkLaw() (unknown int) {
	for i, s := range g.stores {
		o := mustGet(g.t, s, g.key)
		for n, w := range g.writes {
			if !o.Clock.Covers(w.dot) {
				continue
			}

			keyShows := o.HasRequest(w.id) || o.Replaced(w.id)
			memoryShows := s.AppliedRecently(g.key, w.id, o)
			if memoryShows && n%8 != 0 { // Decoding a ledger is slow, so the key's claim is checked for a sample.
				continue
			}

			keyClaims := o.RemembersWritesSince(w.millis)
			if g.isTyped {
				keyShows, keyClaims = crdt.HasRequest(o, w.id), crdt.RemembersUpdatesSince(o, w.millis)
			}
			if keyClaims && !keyShows {
				g.t.Fatalf("%s: the key at replica %d claims to remember write %d", g.key.Name, i, n)
			}

			if !memoryShows && !o.HasRequest(w.id) {
				unknown++
				if !s.MayHaveForgotten(g.key, w.millis) {
					g.t.Fatalf("%s: replica %d does not admit that it lacks the id of write %d", g.key.Name, i, n)
				}
			}
		}
	}
	return unknown
}

func TestStoreAdmitsEveryWriteWhoseIDItLacks(t *testing.T) {
	type faults struct {
		generation int
		lossRate   float64
		outage     int // the third replica misses this many writes
		isCold     bool
		pause      time.Duration
	}
	cases := map[string]faults{
		"lost messages":     {generation: 10_000, lossRate: 0.1},
		"an outage":         {generation: 10_000, outage: 280},
		"a small memory":    {generation: 20},
		"background repair": {generation: 10_000, isCold: true},
		"a long pause":      {generation: 10_000, pause: 2 * retryWindow},
	}

	for name, test := range cases {
		t.Run(name, func(t *testing.T) {
			g, unknown := newGapTrial(t, 1, test.generation), 0
			for _, isTyped := range []bool{false, true} {
				g.useNewKey(fmt.Sprint("typed=", isTyped), isTyped)

				for step := range 320 {
					isOutage := step >= 10 && step < 10+test.outage
					at := g.rng.IntN(len(g.stores))
					if isOutage {
						at %= 2
					}

					g.write(at, func(to int) bool { return g.rng.Float64() >= test.lossRate && (to != 2 || !isOutage) })
					g.deliver(3, test.isCold)
					if step == 100 {
						g.millis.Add(test.pause.Milliseconds())
					}
					if step%40 == 39 {
						unknown += g.checkLaw()
					}
				}
			}

			if unknown == 0 {
				t.Error("no replica has missed an id")
			}
		})
	}
}

func TestOvertakenMessagesLeaveNoGap(t *testing.T) {
	g := newGapTrial(t, 2, 10_000)
	for _, isTyped := range []bool{false, true} {
		g.useNewKey(fmt.Sprint("typed=", isTyped), isTyped)
		for range 100 {
			g.write(g.rng.IntN(len(g.stores)), func(int) bool { return true })
			g.deliver(4, false)
		}
		g.deliver(0, false)

		for i, s := range g.stores {
			if s.MayHaveForgotten(g.key, g.writes[0].millis) {
				t.Errorf("%s: replica %d has a gap", g.key.Name, i)
			}
		}
	}
}

func TestStoreVouchesForNothingBeforeItsStart(t *testing.T) {
	now := time.Now()
	s := openForUpdates(t, func(c *Config) { c.Now = func() time.Time { return now } })

	if !s.MayHaveForgotten(key("k"), now.UnixMilli()-retryWindow.Milliseconds()/2) || s.MayHaveForgotten(key("k"), now.UnixMilli()+1) {
		t.Error("the memory must begin at the start")
	}
}

func TestAwaitedWritesBecomeLastingGapsAtTheLimit(t *testing.T) {
	var g gaps
	first := vclock.Sibling{Dot: vclock.Dot{Counter: 1}}
	g.await(1, first.Dot, 100)
	for i := range maxAwaited {
		g.await(2, vclock.Dot{Counter: uint64(i)}, 50)
	}
	g.fill(1, []vclock.Sibling{first})

	if len(g.awaited) > maxAwaited || !g.hasGapSince(1, 100) || g.hasGapSince(1, 101) || g.hasGapSince(3, 1) {
		t.Errorf("%d writes are awaited, and the gap lasts until %d", len(g.awaited), g.until[1])
	}
}

func TestRepeatIsRefusedByARecordThatMayHideItsWrite(t *testing.T) {
	g := newGapTrial(t, 3, 10_000)
	for _, isTyped := range []bool{false, true} {
		g.useNewKey(fmt.Sprint("typed=", isTyped), isTyped)
		for range 300 {
			g.write(0, func(int) bool { return false })
		}
		s, first := g.stores[1], g.writes[0]
		latest := mustGet(t, g.stores[0], g.key)
		mustMerge(t, s, g.key, latest)

		repeat := func(since int64, base *vclock.Object) error {
			p := Put{Key: g.key, Write: vclock.Write{RequestID: first.id}, Since: since, Base: base}
			if isTyped {
				p.Update = &crdt.Update{Operation: crdt.Increment(1), RequestID: first.id}
			}
			first.id[15]++

			done := make(chan error, 1)
			p.Done = func(_ vclock.Object, err error) { done <- err }
			s.Put(p)
			return <-done
		}

		if err := repeat(first.millis, &vclock.Object{}); !errors.Is(err, errMayHideAttempt) || !mustGet(t, s, g.key).Equal(latest) {
			t.Errorf("%s: the repeat of a buried write has returned %v", g.key.Name, err)
		}
		if err := repeat(first.millis, &latest); err != nil {
			t.Errorf("%s: the read has vouched for the whole record, but the repeat has returned %v", g.key.Name, err)
		}
		if err := repeat(g.writes[295].millis, nil); err != nil {
			t.Errorf("%s: the key remembers the latest writes, but the repeat has returned %v", g.key.Name, err)
		}
	}
}

// A merge can bring the clock of a write without any new sibling, if that write was replaced by a value that the store has.
func TestClockWithoutANewSiblingIsAGap(t *testing.T) {
	g := newGapTrial(t, 4, 10_000)
	g.useNewKey("plain", false)
	g.write(0, func(int) bool { return false })

	s := g.stores[0]
	o := mustGet(t, s, g.key)
	o.Clock = o.Clock.Join(vclock.Clock{{Actor: vclock.Actor{Run: 99, Epoch: 1}, Counter: 1}})
	mustMerge(t, s, g.key, o)

	if !s.MayHaveForgotten(g.key, g.writes[0].millis) {
		t.Error("the store vouches for a write that it has never seen")
	}
}
