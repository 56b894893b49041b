package recovery

import (
	"log/slog"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster"
)

// Epochs knows whether the store has missed a round of tombstone reaping. Package reap implements it.
type Epochs interface {
	// CheckStore returns an error while any record or hint in the store is stale.
	CheckStore() error
	// CheckPartition returns an error while the records of one partition are stale.
	CheckPartition(partition uint16) error
	// MarkReverted durably records that the hints, and the records of the given partitions or of all
	// partitions, may have gone back to older versions.
	MarkReverted(partitions []uint16, all bool) error
}

// Tracker keeps the set of recovering partitions in memory, and removes a partition from the set
// when it has been repaired. Package antientropy implements it.
type Tracker interface {
	// IsRecovering reports whether a partition is recovering.
	IsRecovering(partition uint16) bool
	// MayHaveLostData is like IsRecovering, but is false for a new owner that is only copying the partition.
	MayHaveLostData(partition uint16) bool
	// MarkRecovering starts the recovery of a partition.
	MarkRecovering(partition uint16)
	// MarkAllRecovering starts the recovery of all partitions, even before the ring is known.
	MarkAllRecovering()
	// MarkCorrupt starts the recovery of a partition, unless the record is already known to be corrupt.
	MarkCorrupt(partition uint16, name string)
}

// Config holds the dependencies of a [Guard].
type Config struct {
	Files  datadir.Files // stores StateFile
	Epochs Epochs
	Grace  *cluster.Grace // revalidation waits for this grace period before it finishes
	Logger *slog.Logger
}

// Guard decides whether local data may be served. It is safe for concurrent use.
type Guard struct {
	epochs  Epochs
	tracker Tracker // set by Attach
	grace   *cluster.Grace
	file    *stateFile
	log     *slog.Logger
}

// NewGuard returns a Guard that has loaded the recovering partitions from disk. The caller must call
// [Guard.Attach] before it opens the store.
func NewGuard(cfg Config) (*Guard, error) {
	file, err := loadStateFile(cfg.Files, cfg.Logger)
	if err != nil {
		return nil, err
	}
	return &Guard{epochs: cfg.Epochs, grace: cfg.Grace, file: file, log: cfg.Logger}, nil
}

// Attach connects the guard to its tracker, and resumes the recovery of the partitions that were
// recovering when the node last stopped. It is separate from NewGuard because the tracker is
// created with [Guard.SaveRecovering] as its callback.
func (g *Guard) Attach(t Tracker) {
	g.tracker = t
	if g.file.saved.All {
		t.MarkAllRecovering()
	}
	for _, p := range g.file.saved.Partitions {
		t.MarkRecovering(p)
	}
}

// CheckStore returns an error if any part of the store is stale. It does not block.
func (g *Guard) CheckStore() error { return g.epochs.CheckStore() }

// CheckPartition returns an error if the records of a partition are stale. It does not block.
func (g *Guard) CheckPartition(partition uint16) error { return g.epochs.CheckPartition(partition) }

// IsRecovering reports whether a partition may lack acknowledged writes. Readers need
// [Guard.IsUnavailable] instead, which also covers a stale store.
func (g *Guard) IsRecovering(partition uint16) bool { return g.tracker.IsRecovering(partition) }

// IsUnavailable reports whether the local records of a partition must not be used for reads, lists
// or backups, because the partition is stale or recovering.
func (g *Guard) IsUnavailable(partition uint16) bool {
	return g.epochs.CheckPartition(partition) != nil || g.tracker.IsRecovering(partition)
}

// MayHaveLostData reports whether the store must not vote on the linearizable keys of a partition,
// because the partition is stale or is recovering from data loss. A new owner votes while it copies.
func (g *Guard) MayHaveLostData(partition uint16) bool {
	// The order matters: revalidation marks partitions as recovering before the store stops being stale.
	return g.epochs.CheckPartition(partition) != nil || g.tracker.MayHaveLostData(partition)
}

// UnavailablePartitions returns the unavailable partitions in ascending order, for a ring that has
// count partitions.
func (g *Guard) UnavailablePartitions(count int) (partitions []uint16) {
	for p := range count {
		if g.IsUnavailable(uint16(p)) {
			partitions = append(partitions, uint16(p))
		}
	}
	return partitions
}

// IfCurrent calls read, which reads objects in order to pass them on or to confirm that they exist.
// It fails if any part of the store is stale, and the caller must then discard what read produced.
//
// The store is checked again afterwards, because the read may uncover corruption. The hold on the
// grace period keeps revalidation from finishing between the read and that second check.
func (g *Guard) IfCurrent(read func() error) error {
	defer g.grace.Hold().Release()
	if err := g.CheckStore(); err != nil {
		return err
	}
	if err := read(); err != nil {
		return err
	}
	return g.CheckStore()
}

// MarkRecovering starts the recovery of a partition, and records that on disk before it returns. A
// failure to save is only logged.
func (g *Guard) MarkRecovering(partition uint16) {
	g.tracker.MarkRecovering(partition)
	g.file.addPartition(partition)
}

// MarkAllRecovering is like MarkRecovering for all partitions. It is for data loss that could be
// anywhere in the store.
func (g *Guard) MarkAllRecovering() {
	g.tracker.MarkAllRecovering()
	if err := g.file.addAllPartitions(); err != nil {
		g.log.Error("could not record on disk that all partitions are recovering; after a restart the node could serve incomplete data",
			"err", err)
	}
}

// MarkCorrupt starts the recovery of the partition in which a corrupt record was found, unless that
// record is already known to be corrupt. It records the recovery on disk. The store must call it
// before it completes the request that found the record.
func (g *Guard) MarkCorrupt(partition uint16, name string) {
	g.tracker.MarkCorrupt(partition, name)
	if g.tracker.IsRecovering(partition) {
		g.file.addPartition(partition)
	}
}

// MarkReverted records that the store may now show older versions of its hints, and of the records
// in the given partitions or in all partitions. Those versions can include values whose tombstones
// have been reaped, so the store becomes stale if the cluster has ever reaped tombstones.
func (g *Guard) MarkReverted(partitions []uint16, all bool) {
	if err := g.epochs.MarkReverted(partitions, all); err != nil {
		g.log.Error("could not record on disk that the store may contain values that the cluster has deleted; after a restart the node could serve those values",
			"err", err)
	}
}

// SaveRecovering replaces the list of recovering partitions on disk. The tracker calls it, in the
// order of the changes, whenever its set has changed.
func (g *Guard) SaveRecovering(partitions []uint16) {
	g.file.replacePartitions(partitions, g.tracker.IsRecovering)
}
