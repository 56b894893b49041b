package storage

import (
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/disk"
	"cartwheel/vclock"
)

// Fingerprint identifies the content of a closed store.
type Fingerprint struct {
	Run    uint64 `json:"run"`    // the run id of the last process that has committed
	Commit uint64 `json:"commit"` // the number of the last commit
	// Tables is a hash of the names and sizes of the table files. It reveals a repair or a compaction,
	// which can discard corrupt data without a commit.
	Tables uint64 `json:"tables"`
}

// InitialFingerprint returns the fingerprint of the store as Open found it.
func (s *Store) InitialFingerprint() Fingerprint { return s.initial }

// FinalFingerprint returns the fingerprint with which the store has been closed. Call it only after
// Close has returned nil.
func (s *Store) FinalFingerprint() (Fingerprint, error) {
	tables, err := disk.HashTableList(s.cfg.Dir)
	return Fingerprint{Run: s.cfg.Run, Commit: s.FinalCommit(), Tables: tables}, err
}

// IsIntact reports whether the store has neither failed, nor found corruption or a rollback, since
// Open was called.
func (s *Store) IsIntact() bool {
	hasCorruption := s.corruptBlocks.found.Load() || s.stats.corrupt.Load() > 0
	return !hasCorruption && !s.hasLostWrites.Load() && s.Failed() == nil
}

// FinalActor returns the last actor that the store has allocated or continued. Its epoch is 0 if
// there was none. Call it only after Close has returned nil.
func (s *Store) FinalActor() vclock.Actor {
	s.adoptInheritedActors() // An idle store has opened no batch.
	return s.actors.Last()
}

// ContinueActors makes later writes continue the actors of the intact store whose FinalActor was
// last. That store's FinalFingerprint must be this store's InitialFingerprint, and the caller must
// ensure that no other call ever gets that store's result, even on a copy of the directory.
// Otherwise dots are assigned twice, which silently loses writes.
func (s *Store) ContinueActors(last vclock.Actor) { s.inherited.Store(vclock.ContinueActors(last)) }

// RetireContinuedActors undoes ContinueActors for all later writes. Call it if the store turns out to
// be an old copy, whose actors may have assigned further dots.
func (s *Store) RetireContinuedActors() { s.mustRetire.Store(true) }

// adoptInheritedActors carries out those two calls between two batches. Corruption that is found
// afterwards retires the inherited actors like any others (see mayHideWritesOf).
func (s *Store) adoptInheritedActors() {
	if inherited := s.inherited.Swap(nil); inherited != nil && s.IsIntact() {
		s.actors = inherited
		s.hasInherited = true
	}

	if s.hasInherited && s.mustRetire.Load() {
		s.actors.Renew(codec.RandomRunID())
		s.hasInherited = false
	}
}
