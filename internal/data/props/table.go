package props

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/internal/base/sender"
	"cartwheel/vclock"
)

// maxBucketBytes limits the encoded properties of one bucket or type, including stamps, because
// every node keeps them in memory.
const maxBucketBytes = 64 << 10

// limits restricts the changes that clients can make. It does not apply to merges, because the
// nodes would then diverge.
type limits struct {
	buckets     int // buckets with properties of their own
	types       int
	bucketBytes int
	totalBytes  int // size of the document, which is saved as a whole and sent in one message
}

var clientLimits = limits{buckets: 10_000, types: 1000, bucketBytes: maxBucketBytes, totalBytes: 8 << 20}

// Config configures a Table. Clock, Append and Log are optional. Save and Append are never called
// concurrently.
type Config struct {
	Node     string // uuid of this node, part of every stamp
	Defaults Defaults
	Save     func(document []byte) error // replaces the saved document durably, and empties the log
	Append   func(line []byte) error     // appends a line to the log durably; if nil, each change calls Save
	Log      []byte                      // the log's current content; only NewTable reads it
	Clock    *vclock.HybridClock         // if nil, the table creates its own clock
}

// Table holds a node's current Set, and durably applies changes to it. It is safe for concurrent
// use, starts no goroutines and needs no closing. Save and Append run on the caller's goroutine.
type Table struct {
	cfg     Config
	limits  limits
	current atomic.Pointer[Set]
	unsaved unsavedChanges
	// writeMu serializes changes. It is held while Save runs, because the next change must not
	// build on a Set that might not become durable. Readers never take it.
	writeMu sync.Mutex
	// logSpace is how many more bytes may be appended to the log. It is 0 if appending is unsafe,
	// because the log's end is unknown after a failed append. logDirty means that the log has
	// changes that the saved document may lack. writeMu guards both fields.
	logSpace int
	logDirty bool
}

// NewTable returns a table that is loaded from a saved document, which may be empty, and from
// cfg.Log. It returns an error if either is corrupt or has a newer format.
func NewTable(cfg Config, document []byte) (*Table, error) {
	switch {
	case cfg.Node == "":
		return nil, errors.New("props: Config.Node is empty")
	case cfg.Defaults.N < 1:
		return nil, fmt.Errorf("props: Config.Defaults.N is %d, it must be at least 1", cfg.Defaults.N)
	case cfg.Save == nil:
		return nil, errors.New("props: Config.Save is nil")
	case cfg.Clock == nil:
		cfg.Clock = new(vclock.HybridClock)
	}
	set := newSet(cfg.Defaults)
	if len(document) > 0 {
		states, err := decodeDocument(document)
		if err != nil {
			return nil, err
		}
		set, _ = set.merge(states)
	}
	log, err := decodeLog(cfg.Log)
	if err != nil {
		return nil, err
	}
	set, _ = set.merge(log)
	t := &Table{cfg: cfg, limits: clientLimits, logDirty: len(cfg.Log) > 0}
	if !t.logDirty { // Never append to a log from before a restart, because its last line may be incomplete.
		t.logSpace = max(minLogBytes, set.bytes)
	}
	t.cfg.Log = nil
	t.current.Store(set)
	return t, nil
}

// Set returns the current properties. A request should use the same Set from start to finish.
func (t *Table) Set() *Set { return t.current.Load() }

// Apply durably applies clients' changes on this node. It returns the delta to send to the other
// nodes, which the caller owns, or nil if the changes were empty. The error is that of
// [Change.Check], or wraps ErrTooLarge or ErrFull if a limit is reached, or else the error of Save or
// Append. After an error, the current Set is unchanged.
//
// Apply creates a consistent type, or a type with a data type, without asking other nodes. In a
// cluster, such a change must go through package propsync.
//
// Each call syncs a file, so pass many changes in one call. They must be for different buckets,
// and a type must not be changed in the same call as its buckets.
func (t *Table) Apply(changes ...Change) (delta []byte, err error) {
	var effective []Change
	for _, c := range changes {
		if c = c.withoutRepeatedTTL(t.Set()).withoutRepeatedTwins(t.Set()).keepingExplicitDW(t.Set()); c.reset || len(c.values) > 0 {
			effective = append(effective, c)
		}
	}
	if len(effective) == 0 {
		return nil, nil
	}
	slices.SortFunc(effective, Change.compare)
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	set := t.Set()
	states, encoded := make(map[bucketKey]state, len(effective)), make([][]byte, 0, len(effective))
	for _, c := range effective {
		if err := c.Check(set); err != nil {
			return nil, err
		}
		if c = c.withoutRepeatedDataType(set).forConsistentType(set); !c.reset && len(c.values) == 0 {
			continue
		}
		var old state
		if e := set.entry(c.key); e != nil {
			old = e.state
		}
		latest := old.latestTime()
		if latest >= maxTime {
			return nil, fmt.Errorf("props: the properties of %v have the highest possible timestamp and cannot be changed", c.key)
		}
		st := c.withIndexRegisters(old, stamp{t.cfg.Clock.Now(latest), t.cfg.Node})
		if !c.reset && len(st.props) == 0 { // The change only removes indexes that do not exist.
			continue
		}
		if precision := c.precisionToKeep(set); precision != nil && st.reset.time < maxTime {
			st.props = map[string]register{precisionName: {stamp{t.cfg.Clock.Now(st.reset.time), t.cfg.Node}, precision}}
		}
		states[c.key] = set.withDataType(c.key, st)
		encoded = append(encoded, encodeBucket(c.key, states[c.key]))
	}
	if len(states) == 0 {
		return nil, nil
	}
	// The timestamps are fixed, so any change that a sender makes after this check is newer.
	if slices.ContainsFunc(changes, Change.isAbandoned) {
		return nil, sender.ErrLeft
	}
	next, changed := set.merge(states)
	for _, k := range slices.SortedFunc(maps.Keys(states), bucketKey.compare) {
		if err := t.limits.checkChange(set, next, k); err != nil {
			return nil, err
		}
	}
	if err := t.publishLocked(next, changed); err != nil {
		return nil, err
	}
	return encodeDocument(encoded), nil
}

// Merge durably merges a delta or a whole document from another node, and reports whether it
// contained anything new. It returns an error if the data is corrupt (ErrCorrupt) or has a newer
// format, or if Save or Append fails. After a failed save, only [Table.Latest] has the changes.
func (t *Table) Merge(document []byte) (merged bool, err error) {
	states, err := decodeDocument(document)
	if err != nil {
		return false, err
	}
	t.unsaved.add(t.Set(), states) // This precedes the lock, whose holder may be waiting for the disk.
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	next, changed := t.Set().merge(states)
	if len(changed) == 0 {
		return false, nil
	}
	if err := t.publishLocked(next, changed); err != nil {
		return false, err
	}
	return true, nil
}

// Checkpoint saves the whole document and empties the log, if the log has any changes. A node calls
// it during a clean shutdown, so that versions that do not know the log find everything in the
// document.
func (t *Table) Checkpoint() error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if !t.logDirty {
		return nil
	}
	return t.saveLocked(t.Set())
}

// publishLocked makes s durable, and then makes it the current Set. changed lists the entries in
// which s differs from the current Set.
func (t *Table) publishLocked(s *Set, changed []bucketKey) error {
	line := []byte(nil)
	if t.logSpace > 0 && t.cfg.Append != nil {
		line = logLine(s, changed)
	}
	var err error
	if len(line) > 0 && len(line) <= t.logSpace {
		err = t.appendLocked(line)
	} else {
		err = t.saveLocked(s)
	}
	if err != nil {
		return fmt.Errorf("save bucket properties: %w", err)
	}
	t.current.Store(s)
	return nil
}

// appendLocked appends a line to the log. After an error the log's end is unknown, so logSpace
// stays 0 and the next change saves the whole document.
func (t *Table) appendLocked(line []byte) error {
	t.logDirty = true
	left := t.logSpace - len(line)
	t.logSpace = 0
	if err := t.cfg.Append(line); err != nil {
		return err
	}
	t.logSpace = left
	return nil
}

// saveLocked saves a snapshot of all properties in s through cfg.Save, which also empties the
// change log. It then resets the space that the log may use before the next snapshot.
func (t *Table) saveLocked(s *Set) error {
	t.logSpace = 0
	if err := t.cfg.Save(s.Encode()); err != nil {
		return err
	}
	t.logSpace, t.logDirty = max(minLogBytes, s.bytes), false
	return nil
}

// checkChange returns an error if a client's change of k, which turned before into after, grows a
// quantity beyond its limit. Merges may already have exceeded a limit, so a change that does not
// grow the quantity is accepted.
func (l limits) checkChange(before, after *Set, k bucketKey) error {
	oldSize := 0
	if e := before.entry(k); e != nil {
		oldSize = len(e.encoded)
	}
	size := len(after.entry(k).encoded)
	switch {
	case size > l.bucketBytes && size > oldSize:
		return fmt.Errorf("%w: the properties of %v would take %d bytes, but the limit is %d", ErrTooLarge, k, size, l.bucketBytes)
	case after.customBuckets > l.buckets && after.customBuckets > before.customBuckets:
		return fmt.Errorf("%w: %d buckets have their own properties, and the limit is %d", ErrFull, before.customBuckets, l.buckets)
	case after.types > l.types && after.types > before.types:
		return fmt.Errorf("%w: there are %d bucket types, and the limit is %d", ErrFull, before.types, l.types)
	case after.bytes > l.totalBytes && after.bytes > before.bytes:
		return fmt.Errorf("%w: the properties of all buckets would take %d bytes, but the limit is %d", ErrFull, after.bytes, l.totalBytes)
	}
	return nil
}
