package storage

import (
	"fmt"
	"slices"
	"sync/atomic"

	"cartwheel/internal/base/humanize"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// LowOnSpace returns an error that wraps ErrNoSpace while the store is in read-only mode for lack of disk
// space. The store then accepts only operations that help to free space, and it leaves the mode by itself.
// LowOnSpace returns nil if the store has failed or hangs, because it then accepts no operations.
func (s *Store) LowOnSpace() error {
	if err := s.space.mode.Load().shortage(); err != nil && s.Failed() == nil && s.Hung() == nil {
		return err
	}
	return nil
}

// BallastBytes is like Config.BallastBytes, for the memtable size with which the store was opened.
func (s *Store) BallastBytes() int64 {
	return Config{MemTableBytes: s.db.ChosenMemTableBytes()}.BallastBytes()
}

// spaceGate decides which operations the disk has space for.
type spaceGate struct {
	db   *engine.Engine
	mode atomic.Pointer[spaceMode] // nil until the disk first fills up
}

// A spaceMode is the result of a decision about read-only mode. The monitor and the committer both
// measure the disk, and either can be delayed. A measurement may therefore replace only the mode that
// was current before that measurement began.
type spaceMode struct {
	err *ReadOnlyError // set if the store is in read-only mode for lack of space
}

func (m *spaceMode) shortage() *ReadOnlyError {
	if m == nil {
		return nil
	}
	return m.err
}

// updateReadOnlyMode measures the free space, and enters or leaves read-only mode accordingly.
func (g *spaceGate) updateReadOnlyMode() error {
	mode := g.mode.Load()
	wasReadOnly := mode.shortage() != nil

	d, err := g.db.MeasureDisk()
	switch {
	case err != nil:
		return err
	case d.LowOnSpace(wasReadOnly):
		g.enterReadOnly(mode, d)
	case wasReadOnly && g.mode.CompareAndSwap(mode, &spaceMode{}):
		g.db.Log.Info("disk space is available again: the node accepts writes", "free_bytes", d.Free)
	}
	return nil
}

// measureSpace measures the free space, which determines the operations that b accepts.
func (s *Store) measureSpace(b *batch) {
	b.spaceMode = s.space.mode.Load()
	b.readOnly = b.spaceMode.shortage() != nil

	b.disk, b.err = s.db.AwaitMeasurement()
	b.valueBudget = b.disk.BudgetFor(engine.ClassValue) - b.previousBytes
	b.indexer = s.derived.IndexerToCount(b.valueBudget)
}

// enterReadOnly switches to read-only mode, or updates the figures in its error. It does nothing if
// before, the mode before d was measured, is no longer current.
func (g *spaceGate) enterReadOnly(before *spaceMode, d engine.DiskState) {
	state, tooFull := "full", d.FreeAfterCompactions() < engine.CompactionHeadroom(d.Data, d.MemTable) || d.OutOfInodes()
	if tooFull {
		state = "too full even for deletes"
	}
	cause := fmt.Sprintf("the disk of %s is %s (%s)", g.db.Dir, state, describeShortage(d))
	err := &ReadOnlyError{Cause: cause, TooFull: tooFull, err: &noSpaceError{text: cause + "; writes are refused until space is freed"}}
	if g.mode.CompareAndSwap(before, &spaceMode{err}) && before.shortage() == nil {
		g.db.Log.Warn("the disk is full: the node is in read-only mode until you "+g.remedies(d),
			"dir", g.db.Dir, "free_bytes", d.Free, "needed_bytes", d.ResumeAt(), "shortage", describeShortage(d))
	}
}

// describeShortage says what a full disk lacks before the store can leave read-only mode.
func describeShortage(d engine.DiskState) string {
	bytes := fmt.Sprintf("%s free, %s needed", humanize.Bytes(d.Free), humanize.Bytes(d.ResumeAt()))
	if !d.LowOnInodes(true) {
		return bytes
	}

	inodes := fmt.Sprintf("%d inodes free, %d needed", d.Inodes.Free, d.InodesToResume())
	if lacksOnlyInodes(d) {
		return inodes
	}
	return bytes + "; " + inodes
}

// lacksOnlyInodes reports whether a disk has enough bytes, but too few inodes. XFS and ZFS derive
// their free inodes from their free bytes, so inodes are not the cause if both are lacking.
func lacksOnlyInodes(d engine.DiskState) bool {
	return d.LowOnInodes(true) && d.FreeAfterCompactions() >= d.ResumeAt()
}

// remedies returns what an operator can do about a full disk. Deleting data and adding nodes help only if the store can reclaim space.
func (g *spaceGate) remedies(d engine.DiskState) string {
	if lacksOnlyInodes(d) {
		return "remove other programs' files from the disk or enlarge it"
	}
	if g.db.CanReclaim() {
		return "delete data, add nodes or enlarge the disk"
	}
	return "enlarge the disk or remove other files from it (without the Badger patches, deletes free no space on a full disk)"
}

// isNearReserve reports whether applying o to r might use the free-space reserve. While the disk has
// enough space, this is the only space check that a write pays for.
func (b *batch) isNearReserve(r *batchRecord, o *op) bool {
	return b.readOnly || b.indexer != nil || b.bytes-r.size+int64(r.record.Object.Size())+o.size > b.valueBudget
}

// admitChange returns an error that wraps ErrNoSpace unless the disk has space for changing the object of r to after.
// It adds the index entries of an admitted change to the size of the batch.
func (g *spaceGate) admitChange(b *batch, r *batchRecord, after vclock.Object, class engine.WriteClass) error {
	entries := b.indexBytes(r, after)
	if size := batchBytes(r.key, after) + entries; b.readOnly || b.bytes-r.size+size > b.valueBudget {
		if err := g.admitLowOnSpace(b, class, size); err != nil {
			return err
		}
	}
	b.bytes += entries
	r.indexBytes += entries
	return nil
}

// admitLowOnSpace decides whether an operation that does not fit otherwise may use the
// reserve, and returns an error that wraps ErrNoSpace if not. The operation would add size bytes to
// the batch. In either case the store enters read-only mode. It must be called before a dot is
// assigned or anything is changed.
func (g *spaceGate) admitLowOnSpace(b *batch, class engine.WriteClass, size int64) error {
	if !b.readOnly {
		// The free space may still be slightly above the reserve. Without read-only mode, the store
		// would then reject writes forever and still look healthy.
		b.readOnly = true
		g.enterReadOnly(b.spaceMode, b.disk)
	}
	if class != engine.ClassValue && b.previousBytes+b.bytes+size <= b.disk.BudgetFor(class) {
		return nil
	}
	// These messages contain no figures, because peers log every distinct error.
	switch {
	case lacksOnlyInodes(b.disk) && (class < engine.ClassDelete || b.disk.OutOfInodes()):
		return &noSpaceError{text: "the disk of " + g.db.Dir + " is full, because too few inodes are free; remove other files from it or enlarge it"}
	case class < engine.ClassDelete:
		return &noSpaceError{text: "the disk of " + g.db.Dir + " is full; " + g.remedies(b.disk)}
	case b.disk.OutOfInodes(): // No compaction can run, so waiting does not help.
	case g.db.CanReclaim() && g.db.ObsoleteBytes.Load() >= engine.ObsoleteStep && b.disk.FreeAfterCompactions() >= engine.CompactionHeadroom(b.disk.Data, b.disk.MemTable):
		return &noSpaceError{busy: true, text: "the disk of " + g.db.Dir +
			" is full, and the node is reclaiming the space of earlier deletes; try again shortly"}
	}
	return &noSpaceError{text: "the disk of " + g.db.Dir + " is too full even for deletes; remove other files from it or enlarge it"}
}

// classifyWrite returns the engine.WriteClass of an operation that changes an object from before to after.
func classifyWrite(before, after vclock.Object) engine.WriteClass {
	switch {
	case hasValueNotIn(after, before):
		return engine.ClassValue
	case hasValueNotIn(before, after):
		return engine.ClassDelete
	}
	return engine.ClassTombstone
}

// hasValueNotIn reports whether a has a sibling that is not a tombstone and is absent from b.
func hasValueNotIn(a, b vclock.Object) bool {
	for i := range a.Siblings {
		s := &a.Siblings[i]
		same := func(t vclock.Sibling) bool { return t.Dot == s.Dot && !t.Deleted }
		if !s.Deleted && !slices.ContainsFunc(b.Siblings, same) {
			return true
		}
	}
	return false
}
