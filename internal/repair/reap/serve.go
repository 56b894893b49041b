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
	"cartwheel/storage"
	"cartwheel/vclock"
)

// Serve answers a member's question of the kinds from [cluster.KindReapStep] to [cluster.KindTombstones]. It may wait for
// the disk, for other nodes and for the Grace, so its caller must have no hold.
func (r *Reaper) Serve(ctx context.Context, kind cluster.Kind, question []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	v := r.cfg.View()
	if v == nil {
		return nil, errors.New("reap: this node has no ring yet")
	}
	switch kind {
	case cluster.KindReapStep:
		return r.serveStep(ctx, v, question)
	case cluster.KindReapBarrier:
		return nil, nil // the transport has done what it is for
	case cluster.KindReapNumbers:
		var latest uint64
		if err := json.Unmarshal(question, &latest); err != nil {
			return nil, fmt.Errorf("%w: %w", errMalformed, err)
		}
		r.cfg.Ledger.Hear(latest)
		if e, _ := r.cfg.Ledger.read(); e.Rewound == 0 {
			return json.Marshal(e.Reaped)
		}
		return json.Marshal(numbers{})
	case cluster.KindTombstones:
		return json.Marshal(r.Status())
	}
	p, err := decodePage(question)
	switch {
	case err != nil:
		return nil, err
	case p.owners != ownersOf(v):
		return nil, errors.New("the two nodes have different ring versions or different n_val settings")
	case kind == cluster.KindReapVouch:
		return r.vouch(ctx, p)
	case kind == cluster.KindReapDrop:
		return nil, r.drop(ctx, p.partition, p.records, p.since)
	case kind == cluster.KindReapWitness:
		return r.witness(ctx, p)
	}
	return nil, fmt.Errorf("reap: unknown kind %d", kind)
}

func (r *Reaper) serveStep(ctx context.Context, v *cluster.View, question []byte) ([]byte, error) {
	var s step
	if err := json.Unmarshal(question, &s); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	// Also before the step: a promise would make an outdated store look current.
	w := r.word(s.ByKey)
	if wait := min(r.cfg.After, DefaultAfter); time.Since(r.started) < wait {
		// Clients that have waited for it repeat their requests now, however old these are.
		w.Objection = fmt.Sprintf("was started less than %v ago", wait)
	}
	if w.Objection == "" {
		var hinted []int
		var err error
		if s.Step == stepHints {
			hinted, err = r.hinted(s)
		} else {
			err = r.takeStep(ctx, v, s)
		}
		if err != nil {
			return nil, err
		}
		w = r.word(s.ByKey)
		w.Hinted = hinted
	}
	return json.Marshal(w)
}

func (r *Reaper) takeStep(ctx context.Context, v *cluster.View, s step) error {
	switch s.Step {
	case stepRoll, stepLook, stepConfirm:
		return nil
	case stepDrain:
		if err := r.drain(ctx); err != nil {
			return err
		}
		// Calls that ended without an answer may still be on their way.
		return cmp.Or(eachMember(v, func(i int) error {
			_, err := r.ask(ctx, v, i, cluster.KindReapBarrier, nil)
			return err
		})...)
	case stepPromise:
		// What came before the barriers of the others is in the store's queue after this, and then in the store.
		if err := r.drain(ctx); err != nil {
			return err
		}
		r.tookPart.Store(true)
		return r.ifStillCurrent(v, func() error { return r.promise(s.Number) })
	case stepNote:
		return r.ifStillCurrent(v, func() error {
			return r.cfg.Ledger.change(func(e *entries) {
				e.Adopted = false // no partition is recovering, or this node would have objected
				for _, p := range s.Partitions {
					e.Reaped[p] = max(e.Reaped[p], s.Number)
				}
			})
		})
	}
	return fmt.Errorf("reap: unknown step %.32q", s.Step)
}

// ifStillCurrent stores the number of a round, unless the ring has changed or the store has become
// outdated since the step started. Otherwise the number of an old copy could survive a rewind.
func (r *Reaper) ifStillCurrent(v *cluster.View, store func() error) error {
	r.numbering <- struct{}{}
	defer func() { <-r.numbering }()
	if r.cfg.View().Ring.Version() != v.Ring.Version() {
		return errors.New("the ring changed while tombstones were being reaped; will retry")
	}
	if err := r.cfg.Ledger.Outdated(); err != nil {
		return err
	}
	return store()
}

func (r *Reaper) drain(ctx context.Context) error {
	if err := r.cfg.Grace.Wait(ctx); err != nil {
		return fmt.Errorf("wait for in-flight requests and repairs: %w", err)
	}
	return nil
}

func (r *Reaper) promise(number uint64) error {
	if err := r.cfg.Store.RaiseReapNumber(number); err != nil {
		return fmt.Errorf("record the tombstone reaping in the store: %w", err)
	}
	r.cfg.Ledger.Promised(number)
	return nil
}

// word says how this node stands now. Hints are an objection unless byKey is set.
func (r *Reaper) word(byKey bool) word {
	v := r.cfg.View()
	w := word{Run: r.cfg.Store.Run(), Owners: ownersOf(v), Promised: r.cfg.Store.ReapNumber(), Now: r.now(), Cutoff: r.cutoff()}
	w.Hints = r.hintCount() // before Passed is read
	if w.Objection, w.Passed = r.cfg.Copies.Elsewhere(); w.Hints > 0 && !byKey {
		w.Objection = fmt.Sprintf("has undelivered hints (%d)", w.Hints)
	}
	unsure := 0
	for p := range v.Ring.Partitions() {
		if r.cfg.Copies.Unsure(uint16(p)) {
			unsure++
		}
	}
	switch e, _ := r.cfg.Ledger.read(); {
	case r.cfg.After < 0:
		w.Objection = "was started with --reap-after never"
	case r.cfg.Store.Failed() != nil:
		w.Objection = "is read-only"
	case r.cfg.Ledger.Outdated() != nil:
		w.Objection = "is checking its stale data directory for values that have been deleted"
	case e.Reaped.latest() < r.cfg.Ledger.Latest():
		w.Objection = "is still finding out which tombstone reaping it has missed"
	case unsure > 0:
		w.Objection = fmt.Sprintf("is recovering %d of %d partitions", unsure, v.Ring.Partitions())
	}
	return w
}

// vouch says for each record whether this node has the same one, and finds it due.
func (r *Reaper) vouch(ctx context.Context, p page) (answer []byte, err error) {
	if err := r.cfg.Wait(ctx, price(p.records)); err != nil {
		return nil, err
	}
	for _, rec := range p.records {
		key := storage.Key{Partition: p.partition, Name: rec.name}
		o, err := r.cfg.Store.Get(key)
		if err != nil {
			return nil, err
		}
		due := r.cfg.Census.bucket(rec.name).due(o, r.cfg.Store.Remembers(key))
		answer = wire.AppendBool(answer, o.Digest() == rec.digest && due <= int64(p.since))
	}
	return answer, nil
}

// witness tells an outdated node the clocks of some keys, if this node's records are from after a reap that the other one
// has missed. A node that only has the numbers of others, and is still being filled, knows nothing of what was reaped.
func (r *Reaper) witness(ctx context.Context, p page) ([]byte, error) {
	if err := r.cfg.Wait(ctx, len(p.records)/readsPerMove); err != nil {
		return nil, err
	}
	// The other node keeps a value that a tombstone here covers, until repair ends it. No earlier proof knows of that value.
	r.dropping.Lock()
	r.void = r.cfg.Store.ReapNumber()
	r.dropping.Unlock()
	// This waits for the drops that are queued already. A fenced store makes none.
	if err := r.promise(0); err != nil && !errors.Is(err, storage.ErrFenced) {
		return nil, err
	}
	current, sure := r.cfg.Ledger.OutdatedIn(p.partition) == nil, !r.cfg.Copies.Unsure(p.partition)
	e, _ := r.cfg.Ledger.read()
	var clocks []byte
	for _, rec := range p.records {
		o, err := r.cfg.Store.Get(storage.Key{Partition: p.partition, Name: rec.name})
		if err != nil && !errors.Is(err, storage.ErrCorrupt) {
			return nil, err
		}
		clocks = wire.AppendBytes(clocks, vclock.Object{Clock: o.Clock}.Append(nil))
	}
	// Asked again, as these reads may have found damage.
	current, sure = current && r.cfg.Ledger.OutdatedIn(p.partition) == nil, sure && !r.cfg.Copies.Unsure(p.partition)
	if !current || e.Reaped[p.partition] <= p.since || e.Adopted && !sure {
		return []byte{0, 0}, nil
	}
	return append(wire.AppendBool([]byte{1}, sure), clocks...), nil
}
