package hintactors

import (
	"encoding/binary"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// design is what a fallback node keeps of a hint that it has delivered.
type design int

const (
	keepNothing            design = iota // every hint gets a new actor, which is known to be safe
	keepLastDot                          // a Table
	keepActor                            // like a Table, but every write continues the actor
	keepRecord                           // the next write starts from the delivered hint
	keepRecordUntilReaping               // the same, but reaping discards the delivered hint
)

// cluster is the state of one key. The owners are one replica, because they converge by themselves.
// A copy of a cluster is independent, except for its table.
type cluster struct {
	t         *testing.T
	design    design
	isCounter bool

	now    time.Duration
	writes int
	dots   []vclock.Dot // all that were assigned

	owners      vclock.Record
	ownerActors vclock.Actors
	context     vclock.Clock // of the client's last read
	backup      vclock.Object

	hints    [2]vclock.Record // the fallback node's hints for two owners
	target   int              // the hint that receives writes
	snapshot [2]vclock.Record // an old copy of the hints
	actors   vclock.Actors
	table    Table
	kept     vclock.Record // the delivered hint, in the designs that have no Table
}

const lifetime = time.Hour // of the values that expire

func newCluster(t *testing.T, d design, isCounter bool) cluster {
	return cluster{t: t, design: d, isCounter: isCounter, ownerActors: *vclock.NewActors(2), actors: *vclock.NewActors(4)}
}

func (c cluster) clone() cluster {
	c.table.lastDots = maps.Clone(c.table.lastDots)
	c.dots = slices.Clip(c.dots)
	return c
}

func (c *cluster) run() uint64 { return c.actors.Last().Run }

// nextRun leaves out the adjacent run, which belongs to the tombstones of freed values.
func (c *cluster) nextRun() uint64 { return c.run() + 2 }

func (c *cluster) wallTime() time.Time { return time.Unix(1e9, 0).Add(c.now) }

// apply returns the record after a write. Write number n stores or adds 1<<n, so that the values of
// a replica form a bit set.
func (c *cluster) apply(r vclock.Record, w vclock.Write, actors *vclock.Actors) vclock.Record {
	value := int64(1) << c.writes
	c.writes++
	c.now += time.Second
	clock := vclock.HybridClock{Wall: c.wallTime}
	w.Time = clock.Now(0)

	if c.isCounter {
		r = c.applyToCounter(r, w, value, actors)
	} else {
		w.Value = []byte{byte(value)}
		r = r.Put(w, actors)
	}

	c.dots = append(c.dots, vclock.Dot{Actor: r.Actor, Counter: r.Object.Clock.Get(r.Actor)})
	return r
}

func (c *cluster) applyToCounter(r vclock.Record, w vclock.Write, amount int64, actors *vclock.Actors) vclock.Record {
	update := crdt.Update{Operation: crdt.Increment(amount), Expiry: w.Expiry}
	if w.Deleted {
		update = crdt.Update{Operation: crdt.Delete(crdt.Counter), Context: r.Object.Clock, HasContext: true}
	}
	update.Survey = crdt.Survey{Began: c.wallTime().UnixMilli(), Reach: crdt.SomeOperations} // The owners and the fallback node are apart.

	after, _, err := crdt.Apply(r, &update, crdt.Replica{Actors: actors, Time: w.Time, Now: c.wallTime(), MaxBytes: 1 << 20})
	if err != nil {
		c.t.Fatal(err)
	}
	return after
}

func (c *cluster) writeAtOwners(w vclock.Write) {
	w.Context = c.owners.Object.Clock
	c.owners = c.apply(c.owners, w, &c.ownerActors)
}

func (c *cluster) writeAtFallback(w vclock.Write) {
	hint := c.hints[c.target]
	switch {
	case c.design == keepLastDot && !c.isCounter:
		hint = c.table.Continue(hint, w.Context, c.run())
	case hint.Object.Missing():
		hint = c.kept
		c.kept = vclock.Record{}
	}
	c.hints[c.target] = c.apply(hint, w, &c.actors)
}

func (c *cluster) mergeIntoOwners(o vclock.Object) { c.owners, _ = c.owners.Merge(o) }

func (c *cluster) deliver(i int) {
	hint := c.hints[i]
	if hint.Object.Missing() {
		return
	}
	c.mergeIntoOwners(hint.Object)
	c.hints[i] = vclock.Record{}

	switch c.design {
	case keepLastDot:
		c.table.Remember(hint, c.run())
	case keepActor:
		c.kept = vclock.Record{Actor: hint.Actor, Object: vclock.Object{Clock: hint.Object.Clock}}
	case keepRecord, keepRecordUntilReaping:
		c.kept = hint
	}
}

// reap removes a dead key, unless it has a hint.
func (c *cluster) reap() {
	hasHint := !c.hints[0].Object.Missing() || !c.hints[1].Object.Missing()
	if hasHint || c.values(c.owners) != 0 {
		return
	}

	c.owners = vclock.Record{}
	if c.design == keepRecordUntilReaping {
		c.kept = vclock.Record{}
	}
}

// dropBucket deletes the live values that the owners have, or frees their expired values.
func (c *cluster) dropBucket() {
	if c.values(c.owners) != 0 {
		c.writeAtOwners(vclock.Write{Deleted: true})
	} else if freed, ok := c.owners.Object.Freed(crdt.FreedMeta); ok {
		c.mergeIntoOwners(freed)
	}
}

func (c *cluster) expire() {
	willExpire := func(s vclock.Sibling) bool { return s.Expiry > c.wallTime().UnixMilli() }
	if slices.ContainsFunc(c.owners.Object.Siblings, willExpire) {
		c.now += lifetime
	}
}

func (c *cluster) restartCleanly() {
	c.table = Table{}
	c.kept = vclock.Record{}
}

func (c *cluster) crash() {
	c.restartCleanly()
	c.actors = *vclock.NewActors(c.nextRun())
}

// values returns the writes that a read of the record shows, as a bit set.
func (c *cluster) values(r vclock.Record) (set int) {
	if c.isCounter {
		return c.total(r)
	}

	for _, s := range r.Object.Siblings {
		hasExpired := s.Expiry != 0 && s.Expiry <= c.wallTime().UnixMilli()
		if !s.Deleted && !hasExpired {
			set |= int(s.Value[0])
		}
	}
	return set
}

func (c *cluster) total(r vclock.Record) int {
	value, err := crdt.Read(crdt.Counter, r.Object, c.wallTime())
	if err != nil {
		c.t.Fatal(err)
	}

	total, err := strconv.Atoi(string(value.AppendJSON(nil)))
	if err != nil {
		c.t.Fatal(err)
	}
	return total
}

// appendState appends everything that decides the cluster's future.
func (c *cluster) appendState(b []byte) []byte {
	dots := slices.SortedFunc(maps.Values(c.table.lastDots), vclock.Dot.Compare)
	dots = append(dots, vclock.Dot{Actor: c.actors.Last()}, vclock.Dot{Actor: c.ownerActors.Last()})
	dots = append(dots, c.dots...)
	for _, r := range []vclock.Record{c.owners, c.hints[0], c.hints[1], c.snapshot[0], c.snapshot[1], c.kept} {
		dots = append(dots, vclock.Dot{Actor: r.Actor})
		b = r.Object.Append(b)
	}
	b = c.backup.Append(b)
	b = vclock.Object{Clock: c.context}.Append(b)

	b = append(b, byte(c.target), byte(len(dots)))
	for _, d := range dots {
		b = append(b, byte(d.Actor.Run), byte(d.Actor.Epoch), byte(d.Counter))
	}
	return binary.AppendVarint(b, int64(c.now))
}
