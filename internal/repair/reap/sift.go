package reap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// An outdated node asks the other owners about each value that is old enough to have been reaped. A value that they have
// never heard of was reaped, or has never left this node. Nobody can tell which, so the node sets it aside for an operator.

const (
	siftAgain = 500 * time.Millisecond // after an attempt that failed
	askWithin = 3 * time.Second        // for the numbers of a member
	siftBytes = 4 << 20                // bounds the objects of a page
)

// keepCurrent sifts whenever the store is outdated, until ctx ends.
func (r *Reaper) keepCurrent(ctx context.Context) {
	var s *sifting
	for wait := time.Duration(0); pause(ctx, wait, r.cfg.Ledger.wake); {
		wait = r.cfg.Every
		outdated := r.cfg.Ledger.Outdated() != nil
		err := r.fetchNumbers(ctx)
		if !outdated {
			continue // numbers that are missing are asked for again
		}
		e, promised := r.cfg.Ledger.read()
		owners := ownersOf(r.cfg.View())
		if s == nil || s.entries.Damage != e.Damage || s.entries.Reaped.latest() != e.Reaped.latest() || s.promised != promised || s.owners != owners {
			s = &sifting{Reaper: r, entries: e, promised: promised, owners: owners}
		}
		if err == nil {
			err = s.run(ctx)
		}
		if wait = siftAgain; err == nil {
			s = nil
		}
		if ctx.Err() == nil {
			r.report(err, slog.LevelWarn, "cannot check the stale data directory for deleted values yet; "+
				"the node will retry, and does not serve the affected records in the meantime")
		}
	}
}

// sifting is a walk over all records that may be outdated. After a failure it goes on at the partition where it was.
type sifting struct {
	*Reaper
	entries  entries
	promised uint64 // the number in the store
	owners   owners // the ring and n_vals by which all records are judged
	begun    bool   // the hints are done
	next     int    // partition
}

func (s *sifting) run(ctx context.Context) error {
	if s.entries.Rewound > 0 || s.cfg.Ledger.Outdated() == nil {
		return nil // the numbers have to be fetched first, or nothing was ever reaped
	}
	if !s.begun {
		if err := s.begin(ctx); err != nil {
			return err
		}
		s.begun = true
	}
	for ; s.next < s.cfg.View().Ring.Partitions(); s.next++ {
		if key := (storage.Key{Partition: uint16(s.next)}); s.entries.Reaped[key.Partition] > s.since(key) {
			if err := s.siftRange(ctx, storage.Scan{Partition: key.Partition}); err != nil {
				return err
			}
		}
	}
	// An exchange may have read a value before it was set aside.
	if err := s.drain(ctx); err != nil {
		return err
	}
	err := s.cfg.Ledger.change(func(e *entries) { e.Adopted = true })
	if err == nil {
		err = s.promise(s.entries.Reaped.latest())
	}
	if err != nil || s.entries.Damage == 0 {
		return err
	}
	return s.cfg.Ledger.change(func(e *entries) {
		if e.Damage == s.entries.Damage {
			e.Damage, e.Damaged = 0, nil
		}
	})
}

// begin sifts the hints. They come first, since some are delivered to this node's own records.
func (s *sifting) begin(ctx context.Context) error {
	if err := s.confirmOwners(ctx); err != nil {
		return err
	}
	if err := s.settle(ctx); err != nil {
		return err
	}
	for _, h := range s.cfg.Store.Hints() {
		if err := s.siftRange(ctx, storage.Scan{Hint: h.Owner, AllPartitions: true}); err != nil {
			return err
		}
	}
	if s.promised < s.entries.Reaped.latest() {
		s.cfg.Copies.RolledBack()
	}
	return s.settle(ctx)
}

// confirmOwners makes sure that this node knows the current ring and n_vals. A key that has no other
// owner keeps its values, so an old view with fewer owners would let deleted values through.
//
// It sends an empty page to every member. A member refuses the page if its view differs. One member
// with a current store is enough; if there is none, all members have to agree.
func (s *sifting) confirmOwners(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	v, empty := s.cfg.View(), page{owners: s.owners}
	for p, number := range s.entries.Reaped {
		if number > s.entries.Reaped[empty.partition] {
			empty.partition = p
		}
	}
	var confirmed atomic.Bool
	errs := eachMember(v, func(i int) error {
		if i == v.Self || v.Ring.Members()[i].Dead {
			return nil
		}
		answer, err := s.ask(ctx, v, i, cluster.KindReapWitness, empty.encode())
		if r := wire.Read(answer, errMalformed); err == nil && r.Bool() {
			confirmed.Store(true)
			cancel() // do not wait for members that are down
		}
		return err
	})
	if confirmed.Load() {
		return nil
	}
	return cmp.Or(errs...)
}

// settle waits until every object that is in this node's memory now is stored or forgotten.
func (s *sifting) settle(ctx context.Context) error {
	if err := s.drain(ctx); err != nil {
		return err
	}
	return s.promise(0)
}

// since returns the number up to which a record is known to have seen all rounds.
func (s *sifting) since(k storage.Key) uint64 {
	if s.entries.Damaged[k.Partition] || k.Hint != "" && s.entries.Damage > 0 {
		return 0
	}
	return s.promised
}

// old reports whether a sibling may have been reaped. What this process has minted is new whatever its clock says, unless
// it has taken part in a round.
func (s *sifting) old(k storage.Key, v *vclock.Sibling) bool {
	number := s.entries.Reaped[k.Partition]
	return number > s.since(k) && uint64(written(v)) <= number && (v.Dot.Actor.Run != s.cfg.Store.Run() || s.tookPart.Load())
}

// siftRange sifts a range, in pages of one partition and one n_val.
func (s *sifting) siftRange(ctx context.Context, scan storage.Scan) error {
	for more := true; more; {
		var items []storage.Item
		v, size := s.cfg.View(), 0
		if ownersOf(v) != s.owners {
			return errors.New("the ring or an n_val has changed")
		}
		more = false
		err := s.scan(ctx, scan, func(i storage.Item) bool {
			if !slices.ContainsFunc(i.Object.Siblings, func(v vclock.Sibling) bool { return !v.Deleted && s.old(i.Key, &v) }) {
				return true
			}
			more = len(items) > 0 && (len(items) == pageRecords || size > siftBytes ||
				i.Key.Partition != items[0].Key.Partition || v.N(i.Key.Name) != v.N(items[0].Key.Name))
			if !more {
				items, size = append(items, i), size+i.Object.Size()
			}
			return !more
		})
		if err != nil || len(items) == 0 {
			return err
		}
		if err := s.siftPage(ctx, v, items); err != nil {
			return err
		}
		scan.After = items[len(items)-1].Key
	}
	return nil
}

// testimony is what the other owners say of the keys of a page.
type testimony struct {
	clocks []vclock.Clock // of all witnesses together; nil if there is no witness
	sure   bool           // some witness lacks nothing
	silent error          // of an owner that did not answer
}

func (s *sifting) hear(ctx context.Context, v *cluster.View, items []storage.Item) (t testimony, err error) {
	first := items[0].Key
	p := page{owners: ownersOf(v), partition: first.Partition, since: s.since(first)}
	for _, i := range items {
		p.records = append(p.records, record{name: i.Key.Name, digest: i.Object.Digest()})
	}
	// Only owners that reads ask are sure to have the keys.
	for _, m := range v.Ring.Preference(first.Partition)[:v.Ring.EffectiveN(v.N(first.Name))] {
		if m == v.Self || v.Ring.Members()[m].Dead {
			continue
		}
		answer, err := s.ask(ctx, v, m, cluster.KindReapWitness, p.encode())
		if err != nil {
			t.silent = err
			continue
		}
		r := wire.Read(answer, errMalformed)
		if witness, sure := r.Bool(), r.Bool(); witness {
			t.sure, t.clocks = t.sure || sure, append(t.clocks, make([]vclock.Clock, len(items)-len(t.clocks))...)
			for i := range items {
				t.clocks[i] = t.clocks[i].Join(cluster.ReadObject(&r, r.Bytes()).Clock)
			}
		}
		if err := r.End(); err != nil {
			return testimony{}, err
		}
	}
	if !t.sure {
		return t, t.silent
	}
	return t, nil
}

// siftPage sets aside the old values that no witness knows. Without a witness this node's records are as good as any: it is
// the only owner, or all owners were put back.
func (s *sifting) siftPage(ctx context.Context, v *cluster.View, items []storage.Item) error {
	t, err := s.hear(ctx, v, items)
	if err != nil || t.clocks == nil {
		return err
	}
	var aside []cluster.Item
	var removals []removal
	for i, item := range items {
		unknown, rest := s.split(item, t.clocks[i])
		if len(unknown) == 0 {
			continue
		}
		// The clock of the rest says that the values were replaced. That would also end them at an owner that was not heard.
		if !rest.Missing() && t.silent != nil {
			return t.silent
		}
		object := vclock.Object{Clock: item.Object.Clock, Siblings: unknown}
		aside = append(aside, cluster.Item{Partition: item.Key.Partition, Name: item.Key.Name, Object: object})
		removals = append(removals, removal{item, rest})
	}
	if len(aside) == 0 {
		return nil
	}
	if items[0].Key.Hint != "" && s.entries.Damage > 0 {
		s.cfg.Copies.LoseHints(s.entries.Reaped.latest())
	}
	if err := s.cfg.SetAside(aside); err != nil {
		return fmt.Errorf("quarantine values: %w", err)
	}
	// Before, for a crash. And after: an exchange that has ended in between does not count.
	s.cfg.Copies.Recover(aside[0].Partition)
	defer s.cfg.Copies.Recover(aside[0].Partition)
	return cmp.Or(atOnce(len(removals), func(i int) error { return s.remove(removals[i]) })...)
}

// split returns the old values of a record that the clock does not know, and the object without them. That is missing if
// the whole record may go, since the witnesses have all else that is in it.
func (s *sifting) split(i storage.Item, known vclock.Clock) (unknown []vclock.Sibling, rest vclock.Object) {
	for _, v := range i.Object.Siblings {
		switch {
		case known.Covers(v.Dot):
		case !s.old(i.Key, &v):
			rest.Clock = i.Object.Clock
		case !v.Deleted:
			unknown = append(unknown, v)
			continue
		}
		rest.Siblings = append(rest.Siblings, v)
	}
	return unknown, rest
}

// removal leaves of a record only the rest.
type removal struct {
	storage.Item
	rest vclock.Object
}

func (s *sifting) remove(r removal) error {
	done := make(chan error, 1)
	if r.rest.Missing() {
		s.cfg.Store.Drop(storage.Drop{Key: r.Key, Digest: r.Object.Digest(), Done: func(dropped bool, err error) {
			if err == nil && !dropped {
				err = errors.New("a record was updated while the node was checking it for deleted values; the check will be repeated")
			}
			done <- err
		}})
	} else {
		s.cfg.Store.Merge(storage.Merge{Key: r.Key, Object: r.rest, Done: func(err error) { done <- err }})
	}
	err := <-done
	if err == nil {
		s.setAside.Add(1)
	}
	return err
}
