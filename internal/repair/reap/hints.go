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

// A hint may hold an older value of its key, so it must keep that key from being reaped. It need
// not block any other key. The difference matters when a disk is full: hints for the full member
// cannot be delivered until it has space, and it may get space only by reaping.
//
// A leader that sets stepRequest.ByKey therefore gets a count of hints instead of an objection.
// After the promise step, it asks the members with hints about each record. A key is reaped only if
// no member has a hint for it, and no member has dropped any hint since the look step. Together
// these prove that the key had no hint during that whole time.

// hintCount returns the number of hints that this node stores.
func (r *Reaper) hintCount() (n int64) {
	for _, h := range r.cfg.Store.Hints() {
		n += h.Count
	}
	return n
}

// findHintedKeys returns the indices of the request's names for which this node has a hint. A
// corrupt hint counts too.
func (r *Reaper) findHintedKeys(s stepRequest) (indices []int, err error) {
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

// excludeHinted removes the records for which any member has a hint from the search results.
// promised holds the members' votes in the promise step. It returns an error if no record is left.
func (rnd *round) excludeHinted(ctx context.Context, results []*searchResult, promised []vote) error {
	for member, v := range promised {
		if v.Hints == 0 {
			continue
		}
		left := 0
		for _, f := range results {
			if err := rnd.excludeHintedOn(ctx, f, member, v); err != nil {
				return err
			}
			left += len(f.records)
		}
		if left == 0 {
			return fmt.Errorf("member %s has undelivered hints (%d)", rnd.view.Ring.Members()[member].Name, v.Hints)
		}
	}
	return nil
}

// excludeHintedOn asks one member which records of f it has hints for, at the rate that the
// throttle allows. It moves those records from f.records to f.postponed, where they wait for a
// later round. It fails if the member refuses to reap, or has restarted or
// dropped a hint or misplaced record since promised, its vote in stepPromise.
func (rnd *round) excludeHintedOn(ctx context.Context, f *searchResult, member int, promised vote) error {
	var kept []record
	for records := range slices.Chunk(f.records, pageRecords) {
		if err := rnd.cfg.Wait(ctx, len(records)/readsPerMove); err != nil {
			return err
		}
		s := stepRequest{Step: stepHints, ByKey: true, Partitions: []uint16{f.partition}}
		for _, rec := range records {
			s.Names = append(s.Names, []byte(rec.name))
		}
		var v vote
		if err := rnd.callJSON(ctx, rnd.view, member, cluster.KindReapStep, s, &v); err != nil {
			return err
		}
		if v.Objection != "" || v.Run != promised.Run || v.HandedOff != promised.HandedOff {
			return fmt.Errorf("member %s %s", rnd.view.Ring.Members()[member].Name,
				cmp.Or(v.Objection, "delivered hints or restarted while tombstones were being reaped; will retry"))
		}
		for i, rec := range records {
			if slices.Contains(v.Hinted, i) {
				f.postponed = append(f.postponed, rec)
			} else {
				kept = append(kept, rec)
			}
		}
	}
	f.records = kept
	return nil
}
