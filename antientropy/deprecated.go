package antientropy

// Keeper is the former name of [Manager].
//
// Deprecated: Use Manager.
type Keeper = Manager

// `Stray` is the former name of [Misplaced].
//
// Deprecated: Use Misplaced.
type Stray = Misplaced

// MarkUnsure starts the recovery of a partition.
//
// Deprecated: Use MarkRecovering.
func (m *Manager) MarkUnsure(partition uint16) { m.MarkRecovering(partition) }

// MarkAllUnsure starts the recovery of all partitions.
//
// Deprecated: Use MarkAllRecovering.
func (m *Manager) MarkAllUnsure() { m.MarkAllRecovering() }

// `Unsure` reports whether a partition is recovering.
//
// Deprecated: Use IsRecovering.
func (m *Manager) Unsure(partition uint16) bool { return m.IsRecovering(partition) }

// `Strays` returns the partitions that have misplaced records.
//
// Deprecated: Use MisplacedRecords.
func (m *Manager) Strays() (list []Misplaced, complete bool) { return m.MisplacedRecords() }

// Copied returns the number of partitions that this node must still copy in a membership change.
//
// Deprecated: Use PartitionsToCopy.
func (m *Manager) Copied(version uint64) (left int) { return m.PartitionsToCopy(version) }
