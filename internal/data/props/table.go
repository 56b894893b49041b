package props

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/vclock"
)

// maxBucketBytes bounds the encoded properties of one bucket or type, stamps included, as every
// node has them in memory.
const maxBucketBytes = 64 << 10

// limits bound the changes of clients. They do not bound merges, or nodes would disagree.
type limits struct {
	buckets     int // with properties of their own
	types       int
	bucketBytes int
	totalBytes  int // of the document, which is saved as a whole and sent in one message
}

var clientLimits = limits{buckets: 10_000, types: 1000, bucketBytes: maxBucketBytes, totalBytes: 8 << 20}

// Config configures a Table. Clock, Append and Log may be left out. Save and Append are called by
// one goroutine at a time.
type Config struct {
	Node     string // uuid of this node, part of every stamp
	Defaults Defaults
	Save     func(document []byte) error // replaces the saved document durably, and empties the log
	Append   func(line []byte) error     // appends a line to the log durably; if nil, each change calls Save
	Log      []byte                      // the present log; only NewTable reads it
	Clock    *vclock.HybridClock         // if nil, the table has its own
}

// Table has the current Set of a node and changes it. It is safe for concurrent use, has no
// goroutine and needs no closing. Save and Append run on the goroutine of the caller.
type Table struct {
	cfg     Config
	limits  limits
	current atomic.Pointer[Set]
	// writer serializes changes. It is locked while Save runs, since the next change must not begin
	// from a set that may not become durable. Readers never lock it.
	writer sync.Mutex
	// room is how many more bytes the log may take. It is 0 if the log must not be appended to:
	// after a failed append its end is not known. logged says that the log has changes that the
	// saved document may lack. writer guards both.
	room   int
	logged bool
}

// NewTable returns a table with a saved document, or an empty one. It refuses a damaged document
// and one of a newer format.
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
	t := &Table{cfg: cfg, limits: clientLimits, logged: len(cfg.Log) > 0}
	if !t.logged { // nothing is appended to a log of a former life: its last line may be incomplete
		t.room = max(minLogBytes, set.bytes)
	}
	t.cfg.Log = nil
	t.current.Store(set)
	return t, nil
}

// Set returns the current document. A request should use one Set from its begin to its end.
func (t *Table) Set() *Set { return t.current.Load() }

// Apply makes a client's change durable here, and returns the delta to send to the other nodes; nil
// if the change was empty. The delta is the caller's. It returns ErrTooLarge or ErrFull (wrapped)
// when a limit is reached, or the error of Save or Append. Then the current set has not changed.
//
// Each call copies the set, so many changes should be passed together. They must be for different buckets, and a type must
// not be changed in the same call as its buckets.
func (t *Table) Apply(changes ...Change) (delta []byte, err error) {
	var effective []Change
	for _, c := range changes {
		if c = c.withoutEcho(t.Set()).keepingExplicitDW(t.Set()); c.reset || len(c.values) > 0 {
			effective = append(effective, c)
		}
	}
	if len(effective) == 0 {
		return nil, nil
	}
	slices.SortFunc(effective, Change.compare)
	t.writer.Lock()
	defer t.writer.Unlock()
	set := t.Set()
	states, encoded := make(map[bucketKey]state, len(effective)), make([][]byte, len(effective))
	for i, c := range effective {
		var latest vclock.Time
		if old := set.buckets[c.key]; old != nil {
			latest = old.latest()
		}
		if latest >= maxTime {
			return nil, fmt.Errorf("props: the properties of %v have the highest possible timestamp and cannot be changed", c.key)
		}
		states[c.key] = c.stamped(stamp{t.cfg.Clock.Now(latest), t.cfg.Node})
		encoded[i] = encodeBucket(c.key, states[c.key])
	}
	next, changed := set.merge(states)
	for _, c := range effective {
		if err := t.limits.check(set, next, c.key); err != nil {
			return nil, err
		}
	}
	if err := t.publishLocked(next, changed); err != nil {
		return nil, err
	}
	return encodeDocument(encoded), nil
}

// Merge merges a delta or a whole document of another node, durably, and reports whether it had
// anything new. It returns ErrDamaged (wrapped) for other bytes, an error that says so for a newer
// format, or the error of Save or Append. Then nothing was merged.
func (t *Table) Merge(document []byte) (news bool, err error) {
	states, err := decodeDocument(document)
	if err != nil {
		return false, err
	}
	t.writer.Lock()
	defer t.writer.Unlock()
	next, changed := t.Set().merge(states)
	if len(changed) == 0 {
		return false, nil
	}
	if err := t.publishLocked(next, changed); err != nil {
		return false, err
	}
	return true, nil
}

// Fold saves the whole document if the log may have changes that the document lacks. It is called
// at an orderly stop, so that programs which do not know the log find everything in the document.
func (t *Table) Fold() error {
	t.writer.Lock()
	defer t.writer.Unlock()
	if !t.logged {
		return nil
	}
	return t.saveLocked(t.Set())
}

// publishLocked makes a set durable, then visible to readers. changed are the buckets in which it
// differs from the current one.
func (t *Table) publishLocked(s *Set, changed []bucketKey) error {
	line := []byte(nil)
	if t.room > 0 && t.cfg.Append != nil {
		line = logLine(s, changed)
	}
	var err error
	if len(line) > 0 && len(line) <= t.room {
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

// appendLocked appends a line to the log. After an error the end of the log is unknown, so room
// stays 0 and the next change saves the whole document.
func (t *Table) appendLocked(line []byte) error {
	t.logged = true
	left := t.room - len(line)
	t.room = 0
	if err := t.cfg.Append(line); err != nil {
		return err
	}
	t.room = left
	return nil
}

// saveLocked saves the whole document, which makes the log empty again.
func (t *Table) saveLocked(s *Set) error {
	t.room = 0
	if err := t.cfg.Save(s.Encode()); err != nil {
		return err
	}
	t.room, t.logged = max(minLogBytes, s.bytes), false
	return nil
}

// check refuses a client's change of bucket k that grows something beyond its limit. Merges may
// have exceeded a limit already; then changes that shrink it are accepted.
func (l limits) check(before, after *Set, k bucketKey) error {
	oldSize := 0
	if e := before.buckets[k]; e != nil {
		oldSize = len(e.encoded)
	}
	size := len(after.buckets[k].encoded)
	switch {
	case size > l.bucketBytes && size > oldSize:
		return fmt.Errorf("%w: the properties of %v would take %d bytes, but the limit is %d", ErrTooLarge, k, size, l.bucketBytes)
	case after.owners > l.buckets && after.owners > before.owners:
		return fmt.Errorf("%w: %d buckets have their own properties, and the limit is %d", ErrFull, before.owners, l.buckets)
	case after.types > l.types && after.types > before.types:
		return fmt.Errorf("%w: there are %d bucket types, and the limit is %d", ErrFull, before.types, l.types)
	case after.bytes > l.totalBytes && after.bytes > before.bytes:
		return fmt.Errorf("%w: the properties of all buckets would take %d bytes, but the limit is %d", ErrFull, after.bytes, l.totalBytes)
	}
	return nil
}
