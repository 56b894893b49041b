package reap

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/model/register"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Serve handles a member's request. The variable endpoints lists the kinds. Serve may wait for the
// disk, for other nodes and for the grace period, so the caller must not hold Config.Grace.
func (r *Reaper) Serve(ctx context.Context, kind cluster.Kind, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	view := r.cfg.View()
	if view == nil {
		return nil, errors.New("reap: this node has no ring yet")
	}
	switch kind {
	case cluster.KindReapStep:
		return r.serveStep(ctx, view, request)
	case cluster.KindReapBarrier:
		return nil, nil // The transport has already enforced the barrier.
	case cluster.KindReapEpochs:
		var latest uint64
		if err := json.Unmarshal(request, &latest); err != nil {
			return nil, fmt.Errorf("%w: %w", errMalformed, err)
		}
		r.cfg.Epochs.Observe(latest)
		if state, _ := r.cfg.Epochs.snapshot(); state.Rewound == 0 {
			return json.Marshal(state.Reaped)
		}
		return json.Marshal(epochMap{})
	case cluster.KindTombstones:
		return json.Marshal(r.Status())
	case cluster.KindFreeExpired:
		return r.serveExpired(view, request)
	}
	p, err := decodePageRequest(request)
	switch {
	case err != nil:
		return nil, err
	case p.owners != ownersVersionOf(view):
		return nil, errors.New("the two nodes have different ring versions or different n_val settings")
	case kind == cluster.KindReapVerify:
		return r.serveVerify(ctx, p)
	case kind == cluster.KindReapDrop:
		return nil, r.dropRecords(ctx, p.partition, p.records, p.since)
	case kind == cluster.KindReapFree:
		return nil, r.serveFree(ctx, p)
	case kind == cluster.KindReapClocks:
		return r.serveClocks(ctx, p)
	}
	return nil, fmt.Errorf("reap: unknown kind %d", kind)
}

// serveStep performs this node's part of one step of a reaping round, and responds with its vote.
// It skips the step, and gives the reason in the vote, if currentVote finds a reason not to reap or
// this node has started recently.
func (r *Reaper) serveStep(ctx context.Context, view *cluster.View, request []byte) ([]byte, error) {
	var s stepRequest
	if err := json.Unmarshal(request, &s); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	// Check for objections before the step too, because a promise would make a stale store look
	// current.
	v := r.currentVote(s.ByKey)
	if wait := min(r.cfg.After, DefaultAfter); time.Since(r.started) < wait {
		// Clients that waited for this node retry their requests now, however old those requests
		// are.
		v.Objection = fmt.Sprintf("was started less than %v ago", wait)
	} else if v.Now == 0 {
		v.Objection = "has a clock that the other members have not confirmed"
	}
	if v.Objection == "" {
		var hinted []int
		var err error
		if s.Step == stepHints {
			hinted, err = r.findHintedKeys(s)
		} else {
			err = r.takeStep(ctx, view, s)
		}
		if err != nil {
			return nil, err
		}
		v = r.currentVote(s.ByKey)
		v.Hinted = hinted
	}
	return json.Marshal(v)
}

// takeStep performs this node's part of any step except stepHints. In stepDrain, it waits for the
// operations in flight and sends a barrier to every member. In stepPromise, it waits again and
// raises the store's epoch. In stepNote, it saves the epoch of the reaped partitions. The other
// steps need no action.
func (r *Reaper) takeStep(ctx context.Context, view *cluster.View, s stepRequest) error {
	switch s.Step {
	case stepRoll, stepLook, stepConfirm:
		return nil
	case stepDrain:
		if err := r.waitForInFlight(ctx); err != nil {
			return err
		}
		// Requests whose calls timed out may still be in transit.
		return cmp.Or(forEachMember(view, func(i int) error {
			_, err := r.callMember(ctx, view, i, cluster.KindReapBarrier, nil)
			return err
		})...)
	case stepPromise:
		// Requests that arrived before the other members' barriers are in the store's queue after
		// this wait, and committed after the promise.
		if err := r.waitForInFlight(ctx); err != nil {
			return err
		}
		r.hasPromised.Store(true)
		return r.ifStillCurrent(view, func() error { return r.raiseStoreEpoch(s.Epoch) })
	case stepNote:
		return r.ifStillCurrent(view, func() error {
			return r.cfg.Epochs.updateState(func(state *epochState) {
				state.Adopted = false // No partition is recovering, or this node would have objected.
				for _, p := range s.Partitions {
					state.Reaped[p] = max(state.Reaped[p], s.Epoch)
				}
				state.noteBuckets(s.Buckets, s.Epoch)
			})
		})
	}
	return fmt.Errorf("reap: unknown step %.32q", s.Step)
}

// ifStillCurrent calls store, which saves the epoch of a round. It returns an error instead if the
// ring has changed since view was taken or the local data is stale. Otherwise the epoch of an old
// copy of the data directory could survive [Epochs.Rewind].
func (r *Reaper) ifStillCurrent(view *cluster.View, store func() error) error {
	r.epochSem <- struct{}{}
	defer func() { <-r.epochSem }()
	if r.cfg.View().Ring.Version() != view.Ring.Version() {
		return errors.New("the ring changed while tombstones were being reaped; will retry")
	}
	if err := r.cfg.Local.CheckStore(); err != nil {
		return err
	}
	return store()
}

// waitForInFlight waits for the grace period, so that all operations that now hold objects in
// memory have finished.
func (r *Reaper) waitForInFlight(ctx context.Context) error {
	if err := r.cfg.Grace.Wait(ctx); err != nil {
		return fmt.Errorf("wait for in-flight requests and repairs: %w", err)
	}
	return nil
}

// raiseStoreEpoch waits for the store's queued writes, and durably raises its epoch. With the epoch
// 0, it only waits.
func (r *Reaper) raiseStoreEpoch(epoch uint64) error {
	if err := r.cfg.Store.RaiseReapNumber(epoch); err != nil {
		return fmt.Errorf("record the tombstone reaping in the store: %w", err)
	}
	r.cfg.Epochs.RecordStoreEpoch(epoch)
	return nil
}

// currentVote returns this node's state for the leader of a round, including any reason why reaping
// must not proceed. Undelivered hints are such a reason unless byKey is true, which means that the
// leader checks the hints of each key.
func (r *Reaper) currentVote(byKey bool) vote {
	view := r.cfg.View()
	v := vote{
		Run: r.cfg.Store.Run(), Owners: ownersVersionOf(view), StoreEpoch: r.cfg.Store.ReapNumber(),
		Now: r.confirmedMillis(), Cutoff: r.dueCutoff(),
	}
	v.Hints = r.hintCount() // This must be read before HandedOff.
	if v.Objection, v.HandedOff = r.cfg.Local.CheckMisplaced(); v.Hints > 0 && !byKey {
		v.Objection = fmt.Sprintf("has undelivered hints (%d)", v.Hints)
	}
	recovering := 0
	for p := range view.Ring.Partitions() {
		if r.cfg.Local.IsRecovering(uint16(p)) {
			recovering++
		}
	}
	switch state, _ := r.cfg.Epochs.snapshot(); {
	case r.cfg.After < 0:
		v.Objection = "was started with --reap-after never"
	case r.cfg.Store.Hung() != nil:
		v.Objection = "has a disk that hangs"
	case r.cfg.Store.Failed() != nil:
		v.Objection = "is read-only"
	case r.cfg.Local.CheckStore() != nil:
		v.Objection = "is checking its stale data directory for values that have been deleted"
	case state.lastReaped < r.cfg.Epochs.Latest():
		v.Objection = "is still checking whether it has missed any tombstone reaping"
	case recovering > 0:
		v.Objection = fmt.Sprintf("is recovering %d of %d partitions", recovering, view.Ring.Partitions())
	case r.cfg.AwaitsRestore != nil && r.cfg.AwaitsRestore():
		v.Objection = `waits for a restore, until the data loss is acknowledged; run "cartwheel data-loss" for the next steps`
	}
	return v
}

// serveVerify responds with one byte per record, which says whether this node has an identical
// record and considers it due, and whether a linearizable key needs a Paxos round first.
func (r *Reaper) serveVerify(ctx context.Context, p pageRequest) (response []byte, err error) {
	if err := r.cfg.Wait(ctx, throttleCost(p.records)); err != nil {
		return nil, err
	}
	for _, rec := range p.records {
		key := storage.Key{Partition: p.partition, Name: rec.name}
		o, err := r.cfg.Store.Get(key)
		if err != nil {
			return nil, err
		}
		due := r.cfg.Counts.bucketOf(rec.name).dueTime(o)
		result := verifyConfirmed
		switch cutoff := int64(p.since); {
		case o.Digest() != rec.digest, min(due, freeTime(o)) > cutoff:
			result = verifyRefused
		case register.Is(o):
			if result, err = r.verifyRegister(key, rec.digest); err != nil {
				return nil, err
			}
		case due > cutoff && r.nextFreeTime(o) > cutoff:
			result = verifyRefused
		case due > cutoff:
			result = verifyMustStay
		}
		response = append(response, result)
	}
	return response, nil
}

// serveClocks responds to a node that is revalidating a stale store with the vector clocks of the
// requested keys. It first cancels the local drops of all rounds so far.
//
// The response has no clocks unless this node is a witness, which means that its records are from
// after a round that the other node has missed. A node that has only adopted the epochs of others
// and is still recovering cannot know what was reaped.
func (r *Reaper) serveClocks(ctx context.Context, p pageRequest) ([]byte, error) {
	if err := r.cfg.Wait(ctx, len(p.records)/readsPerMove); err != nil {
		return nil, err
	}
	// Cancel the drops of all rounds so far. The stale node keeps a value that a local tombstone
	// covers until repair removes it, and no earlier proof has accounted for that value.
	r.dropMu.Lock()
	r.cancelledEpoch = r.cfg.Store.ReapNumber()
	r.dropMu.Unlock()
	// Wait for the drops that are already queued. A read-only store refuses this operation, but may
	// still commit the drops that are in flight.
	err := r.raiseStoreEpoch(0)
	if errors.Is(err, storage.ErrFenced) {
		err = r.cfg.Store.AwaitWrites()
	}
	if err != nil {
		return nil, err
	}
	current, inSync := r.cfg.Local.CheckPartition(p.partition) == nil, !r.cfg.Local.IsRecovering(p.partition)
	state, _ := r.cfg.Epochs.snapshot()
	var clocks []byte
	for _, rec := range p.records {
		o, err := r.cfg.Store.Get(storage.Key{Partition: p.partition, Name: rec.name})
		if err != nil && !errors.Is(err, storage.ErrCorrupt) {
			return nil, err
		}
		clocks = wire.AppendBytes(clocks, vclock.Object{Clock: o.Clock}.Append(nil))
	}
	// Check again, because the reads may have found corruption.
	current, inSync = current && r.cfg.Local.CheckPartition(p.partition) == nil, inSync && !r.cfg.Local.IsRecovering(p.partition)
	if !current || state.Reaped[p.partition] <= p.since || state.Adopted && !inSync {
		return []byte{0, 0}, nil
	}
	return append(wire.AppendBool([]byte{1}, inSync), clocks...), nil
}
