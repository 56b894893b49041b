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
	"cartwheel/internal/model/crdt"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A node with a stale store asks the other owners about each value that is old enough to have been
// reaped. A value that they do not know was either reaped, or has never left this node. The two
// cases cannot be told apart, so the node quarantines the value for an operator.

const (
	revalidateRetryDelay = 500 * time.Millisecond // the delay after a failed attempt
	queryTimeout         = 3 * time.Second        // for a query to all members
	revalidatePageBytes  = 4 << 20                // limits the objects of a page
)

// revalidateLoop fetches missed epochs, and revalidates the store whenever it is stale, until ctx
// is done.
func (r *Reaper) revalidateLoop(ctx context.Context) {
	var s *revalidation
	for wait := time.Duration(0); sleepOrWake(ctx, wait, r.cfg.Epochs.wake); {
		wait = r.cfg.Interval
		stale := r.cfg.Epochs.CheckStore() != nil
		err := r.fetchEpochs(ctx)
		if !stale {
			continue // If the fetch failed, the next iteration repeats it.
		}
		state, storeEpoch := r.cfg.Epochs.snapshot()
		owners := ownersVersionOf(r.cfg.View())
		if s == nil || s.state.Corruptions != state.Corruptions || s.state.lastReaped != state.lastReaped ||
			s.storeEpoch != storeEpoch || s.owners != owners {
			s = &revalidation{Reaper: r, state: state, storeEpoch: storeEpoch, owners: owners}
		}
		if err == nil {
			err = s.run(ctx)
		}
		if wait = revalidateRetryDelay; err == nil {
			s = nil
		}
		if ctx.Err() == nil {
			r.recordOutcome(err, slog.LevelWarn, "cannot check the stale data directory for deleted values yet; "+
				"the node will retry, and does not serve the affected records in the meantime")
		}
	}
}

// revalidation is one pass over all records that may be stale. After a failure, it resumes at the
// same partition.
type revalidation struct {
	*Reaper
	state      epochState
	storeEpoch uint64        // the epoch that is recorded in the store
	owners     ownersVersion // the ring and n_vals, which must not change during the pass
	hintsDone  bool
	resumeAt   int // the next partition to revalidate
}

// run revalidates the hints and then the affected partitions. If it succeeds, it marks the store as
// current, unless new corruption was found in the meantime.
func (s *revalidation) run(ctx context.Context) error {
	if s.state.Rewound > 0 || s.cfg.Epochs.CheckStore() == nil {
		return nil // The epochs have to be fetched first, or the store is not stale.
	}
	if !s.hintsDone {
		if err := s.revalidateHints(ctx); err != nil {
			return err
		}
		s.hintsDone = true
	}
	for ; s.resumeAt < s.cfg.View().Ring.Partitions(); s.resumeAt++ {
		if key := (storage.Key{Partition: uint16(s.resumeAt)}); s.state.Reaped[key.Partition] > s.validThrough(key) {
			if err := s.revalidateRange(ctx, storage.Scan{Partition: key.Partition}); err != nil {
				return err
			}
		}
	}
	// An anti-entropy session may have read a value before it was quarantined.
	if err := s.waitForInFlight(ctx); err != nil {
		return err
	}
	err := s.cfg.Epochs.updateState(func(state *epochState) { state.Adopted = true })
	if err == nil {
		err = s.raiseStoreEpoch(s.state.lastReaped)
	}
	if err != nil || s.state.Corruptions == 0 {
		return err
	}
	return s.cfg.Epochs.updateState(func(state *epochState) {
		if state.Corruptions == s.state.Corruptions {
			state.Corruptions, state.CorruptPartitions = 0, nil
		}
	})
}

// revalidateHints confirms the owners and revalidates all hints. Hints come first, because some of
// them are delivered to this node's own replicas. It also reports a rollback if the store has
// missed a round.
func (s *revalidation) revalidateHints(ctx context.Context) error {
	if err := s.confirmOwners(ctx); err != nil {
		return err
	}
	if err := s.flushInFlight(ctx); err != nil {
		return err
	}
	for _, h := range s.cfg.Store.Hints() {
		if err := s.revalidateRange(ctx, storage.Scan{Hint: h.Owner, AllPartitions: true}); err != nil {
			return err
		}
	}
	if s.storeEpoch < s.state.lastReaped {
		s.cfg.Local.ReportRollback()
	}
	return s.flushInFlight(ctx)
}

// confirmOwners checks that this node knows the current ring and n_vals. A key that has no other
// owner keeps its values, so an old view with fewer owners would let deleted values through.
//
// It sends an empty page to every member. A member refuses the page if its view differs. One member
// with a current store is enough. If there is none, all members have to agree.
func (s *revalidation) confirmOwners(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	v, empty := s.cfg.View(), pageRequest{owners: s.owners}
	for p, epoch := range s.state.Reaped {
		if epoch > s.state.Reaped[empty.partition] {
			empty.partition = p
		}
	}
	var confirmed atomic.Bool
	errs := forEachMember(v, func(i int) error {
		if i == v.Self || v.Ring.Members()[i].Dead {
			return nil
		}
		response, err := s.callMember(ctx, v, i, cluster.KindReapClocks, empty.encode())
		if r := wire.Read(response, errMalformed); err == nil && r.Bool() {
			confirmed.Store(true)
			cancel() // Do not wait for members that are down.
		}
		return err
	})
	if confirmed.Load() {
		return nil
	}
	return cmp.Or(errs...)
}

// flushInFlight waits until every object that is now in this node's memory has been stored or
// discarded.
func (s *revalidation) flushInFlight(ctx context.Context) error {
	if err := s.waitForInFlight(ctx); err != nil {
		return err
	}
	return s.raiseStoreEpoch(0)
}

// validThrough returns the epoch up to which the record with this key is known to reflect all
// rounds. That is 0 if corruption may have reverted the record.
func (s *revalidation) validThrough(k storage.Key) uint64 {
	if s.state.CorruptPartitions[k.Partition] || k.Hint != "" && s.state.Corruptions > 0 {
		return 0
	}
	return s.storeEpoch
}

// mayHaveBeenReaped reports whether a sibling is old enough to have been reaped in a round that the
// store has missed. A version that this process assigned is new regardless of its timestamp, unless
// the process has taken part in a round. Actors that continue from an earlier process have another
// run than the store, and get no exception, so they continue only if the clock has passed all epochs.
func (s *revalidation) mayHaveBeenReaped(k storage.Key, v *vclock.Sibling) bool {
	epoch := s.state.Reaped[k.Partition]
	return epoch > s.validThrough(k) && uint64(writeTime(v)) <= epoch && (v.Dot.Actor.Run != s.cfg.Store.Run() || s.hasPromised.Load())
}

// revalidateRange revalidates the records of a scan that have a value which may have been reaped.
// It works in pages of one partition and one n_val.
func (s *revalidation) revalidateRange(ctx context.Context, scan storage.Scan) error {
	for more := true; more; {
		var items []storage.Item
		v, size := s.cfg.View(), 0
		if ownersVersionOf(v) != s.owners {
			return errors.New("the ring or an n_val has changed")
		}
		more = false
		err := s.scanThrottled(ctx, scan, func(i storage.Item) bool {
			if !slices.ContainsFunc(i.Object.Siblings, func(v vclock.Sibling) bool { return !v.Deleted && s.mayHaveBeenReaped(i.Key, &v) }) {
				return true
			}
			more = len(items) > 0 && (len(items) == pageRecords || size > revalidatePageBytes ||
				i.Key.Partition != items[0].Key.Partition || v.N(i.Key.Name) != v.N(items[0].Key.Name))
			if !more {
				items, size = append(items, i), size+i.Object.Size()
			}
			return !more
		})
		if err != nil || len(items) == 0 {
			return err
		}
		if err := s.revalidatePage(ctx, v, items); err != nil {
			return err
		}
		scan.After = items[len(items)-1].Key
	}
	return nil
}

// peerClocks holds the other owners' vector clocks for the keys of a page. A witness is an owner
// whose store is current and has seen a round that this store has missed.
type peerClocks struct {
	clocks   []vclock.Clock // per key, the join of all witnesses' clocks; nil if there is no witness
	complete bool           // at least one witness is not recovering the partition
	callErr  error          // the error of an owner that did not respond
}

// fetchPeerClocks requests the clocks of the items from their other owners. The items must have the
// same partition and n_val. An owner that does not respond causes an error, unless another owner
// has a current store and is not recovering the partition.
func (s *revalidation) fetchPeerClocks(ctx context.Context, v *cluster.View, items []storage.Item) (peers peerClocks, err error) {
	first := items[0].Key
	p := pageRequest{owners: ownersVersionOf(v), partition: first.Partition, since: s.validThrough(first)}
	for _, i := range items {
		p.records = append(p.records, record{name: i.Key.Name, digest: i.Object.Digest()})
	}
	// Only the owners that serve reads are certain to have the keys.
	for _, m := range v.Ring.ReadOwners(first.Partition, v.N(first.Name)) {
		if m == v.Self || v.Ring.Members()[m].Dead {
			continue
		}
		response, err := s.callMember(ctx, v, m, cluster.KindReapClocks, p.encode())
		if err != nil {
			peers.callErr = err
			continue
		}
		r := wire.Read(response, errMalformed)
		if witness, inSync := r.Bool(), r.Bool(); witness {
			peers.complete = peers.complete || inSync
			peers.clocks = append(peers.clocks, make([]vclock.Clock, len(items)-len(peers.clocks))...)
			for i := range items {
				peers.clocks[i] = peers.clocks[i].Join(cluster.ReadObject(&r, r.Bytes()).Clock)
			}
		}
		if err := r.End(); err != nil {
			return peerClocks{}, err
		}
	}
	if !peers.complete {
		return peers, peers.callErr
	}
	return peers, nil
}

// revalidatePage quarantines the old values that no witness (see peerClocks) knows, removes them
// from the store, and marks their partition as recovering. If the values are hints that corruption
// may have reverted, it also reports data loss. Without a witness, it keeps all values, because
// this node is the only owner, or all owners were restored from old copies.
func (s *revalidation) revalidatePage(ctx context.Context, v *cluster.View, items []storage.Item) error {
	peers, err := s.fetchPeerClocks(ctx, v, items)
	if err != nil || peers.clocks == nil {
		return err
	}
	var toQuarantine []cluster.Item
	var removals []removal
	for i, item := range items {
		unknown, rest := s.splitUnknown(item, peers.clocks[i])
		if len(unknown) == 0 {
			continue
		}
		// The clock of the remaining object says that the removed values were replaced. It would
		// also delete them on an owner that did not respond.
		if !rest.Missing() && peers.callErr != nil {
			return peers.callErr
		}
		object := vclock.Object{Clock: item.Object.Clock, Siblings: unknown}
		toQuarantine = append(toQuarantine, cluster.Item{Partition: item.Key.Partition, Name: item.Key.Name, Object: object})
		removals = append(removals, removal{item, rest})
	}
	if len(toQuarantine) == 0 {
		return nil
	}
	if items[0].Key.Hint != "" && s.state.Corruptions > 0 {
		s.cfg.Local.ReportLostHints(s.state.lastReaped)
	}
	if err := s.cfg.Quarantine(toQuarantine); err != nil {
		return fmt.Errorf("quarantine values: %w", err)
	}
	// Mark the partition before the removal in case of a crash. Mark it again afterwards, because a
	// session that finished in between must not count.
	s.cfg.Local.MarkRecovering(toQuarantine[0].Partition)
	defer s.cfg.Local.MarkRecovering(toQuarantine[0].Partition)
	return cmp.Or(runParallel(len(removals), func(i int) error { return s.applyRemoval(removals[i]) })...)
}

// splitUnknown splits a record's siblings. unknown holds the values that may have been deleted and
// reaped: they are old enough for that, and known, the other owners' clock, does not cover them.
// rest holds the other siblings. Its clock is empty if the whole record may be dropped, because the
// other owners have everything in rest that matters.
//
// If the record stays, so does a state of a data type whose earlier operations the other owners
// still know, which shows that they have not reaped the key. Without that state, the record's clock
// would remove those operations from the other owners.
func (s *revalidation) splitUnknown(i storage.Item, known vclock.Clock) (unknown []vclock.Sibling, rest vclock.Object) {
	recordStays := slices.ContainsFunc(i.Object.Siblings, func(v vclock.Sibling) bool {
		return !known.Covers(v.Dot) && !s.mayHaveBeenReaped(i.Key, &v)
	})
	for _, v := range i.Object.Siblings {
		switch {
		case known.Covers(v.Dot):
		case !s.mayHaveBeenReaped(i.Key, &v), recordStays && crdt.SharesOperations(&v, known):
			rest.Clock = i.Object.Clock
		case !v.Deleted:
			unknown = append(unknown, v)
			continue
		}
		rest.Siblings = append(rest.Siblings, v)
	}
	return unknown, rest
}

// A removal replaces a record with rest, or drops the record if rest is missing.
type removal struct {
	storage.Item
	rest vclock.Object
}

// applyRemoval applies a removal to the store and waits for it. A drop fails if the record has
// changed since it was read.
func (s *revalidation) applyRemoval(r removal) error {
	done := make(chan error, 1)
	if r.rest.Missing() {
		s.cfg.Store.Drop(storage.Drop{Key: r.Key, Digest: r.Object.Digest(), Done: func(dropped bool, err error) {
			if err == nil && !dropped {
				err = errors.New("a record was updated while the node was checking whether other nodes had deleted its values; the check will be repeated")
			}
			done <- err
		}})
	} else {
		s.cfg.Store.Merge(storage.Merge{Key: r.Key, Object: r.rest, Done: func(err error) { done <- err }})
	}
	err := <-done
	if err == nil {
		s.quarantined.Add(1)
	}
	return err
}
