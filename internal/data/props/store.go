package props

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// These are the metadata files of the bucket properties.
const (
	SnapshotFile = "props.json" // the whole document
	LogFile      = "props.log"  // the changes since the snapshot was saved
)

// Files reads and durably writes metadata files. Load returns fs.ErrNotExist for a missing file.
type Files interface {
	Load(name string) ([]byte, error)
	Save(name string, data []byte) error
	Append(name string, data []byte) error
}

// StoreConfig configures a [Store]. Only Now and MayStepBack are optional.
type StoreConfig struct {
	Files    Files
	Node     string   // this node's uuid
	Defaults Defaults // N applies until [Store.Reopen], and always to names that are not keys
	OnChange func()   // called after each change of the Set

	// Now and MayStepBack are passed to the [vclock.HybridClock] that gives changes their timestamps.
	Now         func() time.Time
	MayStepBack func(now, last time.Time) bool
}

// Store keeps a node's [Table] in its data directory. It implements gossip.Document, so gossip
// spreads its content. It is safe for concurrent use.
type Store struct {
	cfg   StoreConfig
	table atomic.Pointer[Table]

	ringMu sync.Mutex // held while the table is replaced or receives a ring
	ring   *ring.Ring // the newest ring that SetRing has received, or nil
}

// OpenStore loads the saved properties.
func OpenStore(cfg StoreConfig) (*Store, error) {
	s := &Store{cfg: cfg}
	if err := s.Reopen(cfg.Defaults.N); err != nil {
		return nil, err
	}
	return s, nil
}

// Reopen loads the properties again, with a new default n_val. A node calls it when it learns the
// cluster's n from the ring. No change may be applied before then, because Reopen could lose it.
func (s *Store) Reopen(defaultN int) error {
	snapshot, err := s.cfg.Files.Load(SnapshotFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read bucket properties: %w", err)
	}
	if err == nil && len(snapshot) == 0 {
		return fmt.Errorf("bucket properties: %s is unexpectedly empty; move it out of the data directory, and the node will fetch the "+
			"properties from the other members", SnapshotFile)
	}
	log, err := s.cfg.Files.Load(LogFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the bucket properties log: %w", err)
	}
	defaults := s.cfg.Defaults
	defaults.N = defaultN
	table, err := NewTable(Config{
		Node:     s.cfg.Node,
		Defaults: defaults,
		Save:     s.saveSnapshot,
		Append:   func(line []byte) error { return s.cfg.Files.Append(LogFile, line) },
		Log:      log,
		Clock:    &vclock.HybridClock{Wall: s.cfg.Now, MayStepBack: s.cfg.MayStepBack},
	}, snapshot)
	if err != nil {
		return fmt.Errorf("bucket properties: %w; if %s or %s is corrupt, move it out of the data directory, and the node will fetch the "+
			"properties from the other members", err, SnapshotFile, LogFile)
	}
	s.SetTable(table)
	return nil
}

// saveSnapshot replaces the snapshot, and then empties the log. After a crash in between, the log
// repeats changes that the snapshot already has, which is harmless.
func (s *Store) saveSnapshot(document []byte) error {
	if err := s.cfg.Files.Save(SnapshotFile, document); err != nil {
		return err
	}
	return s.cfg.Files.Save(LogFile, nil)
}

// Table returns the current table. Changes that are made through it do not call OnChange.
func (s *Store) Table() *Table { return s.table.Load() }

// SetTable replaces the table without saving it or calling OnChange.
func (s *Store) SetTable(t *Table) {
	s.ringMu.Lock()
	defer s.ringMu.Unlock()
	if s.ring != nil {
		t.SetConsistentTypes(s.ring.ConsistentTypes())
		t.setReplication(s.ring)
	}
	s.table.Store(t)
}

// SetRing applies the consistent types and the N of r to the properties, unless it has received a newer ring
// before. It does not call OnChange. A node calls it before it uses r for anything else.
func (s *Store) SetRing(r *ring.Ring) {
	s.ringMu.Lock()
	defer s.ringMu.Unlock()
	if s.ring != nil && r.Version() <= s.ring.Version() {
		return
	}
	// Most rings change no type, and must not wait for a change of the properties that is being saved.
	if len(r.ConsistentTypes()) > 0 || len(s.Set().listed) > 0 {
		s.Table().SetConsistentTypes(r.ConsistentTypes())
	}
	s.Table().setReplication(r)
	s.ring = r
}

// Set returns the current properties.
func (s *Store) Set() *Set { return s.Table().Set() }

// Latest returns the properties including the received changes that are not saved; see [Table.Latest].
func (s *Store) Latest() *Set { return s.Table().Latest() }

// Digest returns a hash that is equal on nodes with the same properties.
func (s *Store) Digest() uint64 { return s.Set().Digest() }

// Encode returns the whole document, in the format that Merge accepts.
func (s *Store) Encode() ([]byte, error) { return s.Set().Encode(), nil }

// Merge durably merges a document or a delta from another node, and calls OnChange if it contained
// anything new.
func (s *Store) Merge(data []byte) error {
	changed, err := s.Table().Merge(data)
	if changed {
		s.cfg.OnChange()
	}
	return err
}

// Apply durably applies changes, as [Table.Apply] does, and calls OnChange. It returns the delta to
// send to the other nodes, or nil without calling OnChange if nothing has changed.
func (s *Store) Apply(changes ...Change) (delta []byte, err error) {
	delta, err = s.Table().Apply(changes...)
	if err == nil && delta != nil {
		s.cfg.OnChange()
	}
	return delta, err
}

// NVal returns the current n_val for an object's name. It is called for each commit.
func (s *Store) NVal(name string) int { return s.NValIn(s.Set(), name) }

// NValIn returns the n_val in set of the bucket that contains the object with the given encoded
// name. It returns the default n_val if the name is malformed.
func (s *Store) NValIn(set *Set, name string) int {
	key, err := ring.ParseName(name)
	if err != nil {
		return s.cfg.Defaults.N // The name does not belong to an object, so it has no owners.
	}
	return set.Bucket(key.Type, key.Bucket).NVal
}
