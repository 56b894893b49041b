package reap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/storage"
)

// A hint may hold an older value of its key, so it must keep that key from being reaped. It need not keep any other
// key. The difference matters when a disk is full: hints for the full member cannot be delivered until it has space,
// and it may get space only by reaping.
//
// A leader that sets step.ByKey therefore gets a count of hints instead of an objection. After the promise, it asks
// the members with hints about each record. A key goes only if no member has a hint for it, and no member has
// dropped any hint since the first look. Together these prove that the key had no hint during that whole time.

// hintCount returns how many hints this node has.
func (r *Reaper) hintCount() (n int64) {
	for _, h := range r.cfg.Store.Hints() {
		n += h.Count
	}
	return n
}

// hinted returns the indices of the step's names for which this node has a hint.
func (r *Reaper) hinted(s step) (indices []int, err error) {
	if len(s.Partitions) != 1 || len(s.Names) > pageRecords {
		return nil, fmt.Errorf("%w: the request has %d keys and %d partitions", errMalformed, len(s.Names), len(s.Partitions))
	}
	owners := r.cfg.Store.Hints()
	for i, name := range s.Names {
		for _, h := range owners {
			o, err := r.cfg.Store.Get(storage.Key{Hint: h.Owner, Partition: s.Partitions[0], Name: string(name)})
			if err != nil && !errors.Is(err, storage.ErrCorrupt) {
				return nil, err
			}
			if err != nil || !o.Missing() {
				indices = append(indices, i)
				break
			}
		}
	}
	return indices, nil
}

// keepUnhinted removes from all the records for which a member has a hint. promised are the members' responses to the
// promise. It returns an error if no record is left.
func (x *round) keepUnhinted(ctx context.Context, all []*found, promised []word) error {
	for member, w := range promised {
		if w.Hints == 0 {
			continue
		}
		left := 0
		for _, f := range all {
			if err := x.keepUnhintedAt(ctx, f, member, w); err != nil {
				return err
			}
			left += len(f.records)
		}
		if left == 0 {
			return fmt.Errorf("member %s has undelivered hints (%d)", x.view.Ring.Members()[member].Name, w.Hints)
		}
	}
	return nil
}

// keepUnhintedAt is keepUnhinted for one partition and one member.
func (x *round) keepUnhintedAt(ctx context.Context, f *found, member int, promised word) error {
	var kept []record
	for records := range slices.Chunk(f.records, pageRecords) {
		if err := x.cfg.Wait(ctx, len(records)/readsPerMove); err != nil {
			return err
		}
		s := step{Step: stepHints, ByKey: true, Partitions: []uint16{f.partition}}
		for _, rec := range records {
			s.Names = append(s.Names, []byte(rec.name))
		}
		var w word
		if err := x.askJSON(ctx, x.view, member, cluster.KindReapStep, s, &w); err != nil {
			return err
		}
		if w.Objection != "" || w.Run != promised.Run || w.Passed != promised.Passed {
			return fmt.Errorf("member %s %s", x.view.Ring.Members()[member].Name,
				cmp.Or(w.Objection, "delivered hints or restarted while tombstones were being reaped; will retry"))
		}
		for i, rec := range records {
			if slices.Contains(w.Hinted, i) {
				f.staying.add(rec.instants)
			} else {
				kept = append(kept, rec)
			}
		}
	}
	f.records = kept
	return nil
}
