package storage

import (
	"bytes"
	"errors"
	"fmt"

	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// This file makes the store the acceptor for linearizable keys. The rules are in package register. Every change of such a
// key passes through them, including the merges of repair and the drops of reaping. Every such change is synced before a
// reader can see it, even with Durability OS.

var (
	// ErrRecovering is the error of a Vote in a partition for which Config.MayHaveLostData is true.
	ErrRecovering = errors.New("storage: this node is recovering the partition, and does not vote on linearizable keys until it has finished")
	// ErrWrongKind is the error of a write that would mix an ordinary object and a linearizable key (invariant I7).
	ErrWrongKind = errors.New("storage: an ordinary object and a linearizable key have the same name")
)

// VoteKind is a step of the protocol for linearizable keys.
type VoteKind uint8

const (
	Prepare VoteKind = iota // promise Vote.Round
	Accept                  // accept Vote.Object, which another node has proposed
	Propose                 // accept Vote.Object, which this node is about to propose
)

// Vote asks the store to promise a round or to accept a proposal.
type Vote struct {
	Key    Key
	Kind   VoteKind
	Round  uint64
	Object vclock.Object   // must not be modified
	Held   register.Ballot // for Propose; see register.Acceptor.Propose
	// Proposed is called for a Propose that is granted, before the object is durable. Only then may the proposal be sent to
	// the other owners. It runs on the committer's goroutine.
	Proposed func()
	// Done is called exactly once, when the result is durable. Put describes the errors.
	Done func(VoteResult, error)
}

// VoteResult is the state of a linearizable key in this store.
type VoteResult struct {
	Granted bool // the store has made the promise, or votes for the proposal
	register.Replica
	Object  vclock.Object // shared and read-only
	Promise uint64        // the round that a prepare has to exceed
	// CanSkipPrepare says that this node may propose the successor of Object without a prepare. Only Peek sets it.
	CanSkipPrepare bool
}

// Vote queues v and returns immediately.
func (s *Store) Vote(v Vote) {
	s.submit(&op{kind: opVote, key: v.Key, vote: &voteOp{Vote: v}, sync: true, size: int64(v.Object.Size()+codec.KeyBytes(v.Key)) + opOverheadBytes})
}

type voteOp struct {
	Vote
	result VoteResult
}

// applyVote applies a prepare, an accept or a proposal to r.
func (s *Store) applyVote(b *batch, r *batchRecord, o *op) {
	v := o.vote
	// loadRecord has already reported a corrupt record, so this check includes it.
	if s.cfg.MayHaveLostData(o.key.Partition) {
		o.err = ErrRecovering
		return
	}
	if o.key.Hint != "" || isOrdinary(r.record.Object) || v.Kind != Prepare && !register.Is(v.Object) {
		o.err = ErrWrongKind
		return
	}
	acceptor, ballot := s.acceptor, register.BallotOf(v.Object)
	replica, object, changed := acceptor.ReplicaOf(r.record, s.cfg.Run), v.Object, false
	switch v.Kind {
	case Prepare:
		replica, changed = acceptor.Prepare(replica, v.Round)
		object = r.record.Object
	case Accept:
		replica, changed = acceptor.Accept(replica, ballot, false)
	case Propose:
		replica, changed = acceptor.Propose(replica, ballot, v.Held)
	}
	if changed {
		if o.err = s.setRegister(b, r, o, acceptor, replica.Record(object, s.cfg.Run)); o.err != nil {
			return
		}
	}
	granted := changed
	if v.Kind == Accept {
		granted = replica.VotesFor(ballot)
	}
	v.result = VoteResult{Granted: granted, Replica: replica, Object: r.record.Object, Promise: acceptor.PromiseFor(replica)}
	if granted && v.Kind == Propose {
		v.Proposed()
	}
}

// isOrdinary reports whether o exists and is not a linearizable key.
func isOrdinary(o vclock.Object) bool { return !o.Missing() && !register.Is(o) }

// mergeRegister is applyMerge for a linearizable key, for which a merge is an accept whose vote is not counted.
func (s *Store) mergeRegister(b *batch, r *batchRecord, o *op) {
	if o.key.Hint != "" || isOrdinary(r.record.Object) || isOrdinary(o.object) {
		o.err = ErrWrongKind
		return
	}
	acceptor := s.acceptor
	replica, stored := acceptor.Accept(acceptor.ReplicaOf(r.record, s.cfg.Run), register.BallotOf(o.object), s.cfg.MayHaveLostData(o.key.Partition))
	// A placeholder changes nothing for the protocol. It is stored all the same, so that the Merkle trees become equal.
	if !stored && (o.object.Missing() || !r.record.Object.Missing()) {
		s.stats.unchanged.Add(1)
		return
	}
	o.err = s.setRegister(b, r, o, acceptor, replica.Record(o.object, s.cfg.Run))
}

// setRegister makes record the state of r and acceptor the store's acceptor, unless the disk has no space for the record.
func (s *Store) setRegister(b *batch, r *batchRecord, o *op, acceptor register.Acceptor, record vclock.Record) error {
	if b.isNearReserve(r, o) {
		class := classifyRegisterWrite(r.record.Object, record.Object)
		if o.recovery {
			class = max(class, engine.ClassRecovery)
		}
		if err := s.space.admitChange(b, r, record.Object, class); err != nil {
			return err
		}
	}
	s.setAcceptor(b, acceptor)
	s.setRecord(b, r, record)
	return nil
}

// classifyRegisterWrite is like classifyWrite for a linearizable key. A promise, or a proposal that keeps the value, adds
// no value. A delete or a read may need both, so they count as deletes. They only replace the record with a copy, and a
// compaction reclaims the space of the original.
func classifyRegisterWrite(before, after vclock.Object) engine.WriteClass {
	if !before.Missing() && !before.Siblings[0].Deleted && !after.Siblings[0].Deleted &&
		bytes.Equal(before.Siblings[0].Value, after.Siblings[0].Value) {
		return engine.ClassDelete
	}
	return classifyWrite(before, after)
}

// keepPromiseOfDropped keeps the promise of a linearizable key whose record is about to be dropped.
func (s *Store) keepPromiseOfDropped(b *batch, record vclock.Record) {
	if acceptor := s.acceptor; register.Is(record.Object) {
		acceptor.Drop(acceptor.ReplicaOf(record, s.cfg.Run))
		s.setAcceptor(b, acceptor)
	}
}

// setAcceptor records that b changes a linearizable key, and leaves the store's acceptor in the given state.
func (s *Store) setAcceptor(b *batch, acceptor register.Acceptor) {
	b.syncBeforeVisible = true
	if acceptor != s.acceptor {
		s.acceptor, b.acceptor = acceptor, &acceptor
	}
}

// RaiseFloor durably promises a round for all linearizable keys. It returns the errors of a Merge, but works on a full disk.
func (s *Store) RaiseFloor(round uint64) error {
	done := make(chan error, 1)
	s.submit(&op{kind: opFloor, floor: round, sync: true, size: opOverheadBytes, doneMerge: func(err error) { done <- err }})
	return <-done
}

func (s *Store) applyFloor(b *batch, o *op) {
	acceptor := s.acceptor
	if acceptor.RaiseFloor(o.floor); acceptor != s.acceptor && (b.readOnly || b.bytes+o.size > b.valueBudget) {
		if o.err = s.space.admitLowOnSpace(b, engine.ClassDrop, o.size); o.err != nil {
			return
		}
	}
	s.setAcceptor(b, acceptor)
}

// Acceptor returns the store-wide promises. They include every promise that the store has acknowledged.
func (s *Store) Acceptor() register.Acceptor { return *s.durableAcceptor.Load() }

// acceptorEntries returns the metadata entries in which an acceptor is stored, by name.
func acceptorEntries(a *register.Acceptor) map[string]*uint64 {
	return map[string]*uint64{"register-floor": &a.Floor, "register-dropped": &a.Dropped, "register-highest": &a.Highest}
}

// writeAcceptor adds the entries of an acceptor to w. They must precede the batch's records, because a batch may take
// several transactions.
func writeAcceptor(w *writer, a *register.Acceptor) error {
	var entries []engine.Entry
	for name, n := range acceptorEntries(a) {
		entries = append(entries, engine.MetadataEntry(name, *n))
	}
	return w.Add(entries...)
}

// loadAcceptor reads the store-wide promises. If an entry is corrupt, the store has forgotten promises for all partitions.
// It reports that as corruption, and writes the entries again through w so that the next start does not.
func (s *Store) loadAcceptor(txn engine.Snapshot, w *writer) error {
	corrupt := false
	for name, n := range acceptorEntries(&s.acceptor) {
		var err error
		if *n, _, err = txn.ReadMetadata(name); errors.Is(err, ErrCorrupt) {
			corrupt = true
		} else if err != nil {
			return fmt.Errorf("read the store's promises for linearizable keys: %w", err)
		}
	}
	s.durableAcceptor.Store(new(s.acceptor))
	if !corrupt {
		return nil
	}
	s.log.Error("the store's promises for linearizable keys are corrupt; the node will recover all partitions")
	s.reportStoreCorrupt("")
	return writeAcceptor(w, &s.acceptor)
}

// Peek returns the durable state of a linearizable key without passing through the committer. It may block on the disk.
func (s *Store) Peek(k Key) (VoteResult, error) {
	if result, ok, err := s.PeekCached(k); ok {
		return result, err
	}
	if s.cfg.MayHaveLostData(k.Partition) {
		return VoteResult{}, ErrRecovering
	}
	record, err := s.readUncached(k)
	if err != nil {
		return VoteResult{}, err
	}
	return s.peekResult(k, record)
}

// PeekCached is like Peek, but never blocks. ok is false if the record is not in memory.
func (s *Store) PeekCached(k Key) (result VoteResult, ok bool, err error) {
	if s.cfg.MayHaveLostData(k.Partition) {
		return result, true, ErrRecovering
	}
	st := s.readCached(k)
	if st.size == 0 {
		return result, false, nil
	}
	s.stats.gets.Add(1)
	result, err = s.peekResult(k, st.record)
	return result, true, err
}

func (s *Store) peekResult(k Key, record vclock.Record) (VoteResult, error) {
	switch {
	case s.cfg.MayHaveLostData(k.Partition): // This or a concurrent read may have found corruption.
		return VoteResult{}, ErrRecovering
	case isOrdinary(record.Object):
		return VoteResult{}, ErrWrongKind
	}
	if s.corruptBlocks.found.Load() { // The committer would refuse the holder's proposal (see readBatchRecord).
		record = register.WithoutHolder(record)
	}
	acceptor := s.Acceptor()
	replica := acceptor.ReplicaOf(record, s.cfg.Run)
	return VoteResult{
		Replica: replica, Object: record.Object, Promise: acceptor.PromiseFor(replica), CanSkipPrepare: acceptor.CanSkipPrepare(replica),
	}, nil
}
