package httpapi

import "cartwheel/internal/monitor/status"

// These aliases let programs outside the module name the types in which a [Node] describes itself.
type (
	// Status is the state of a node at one moment.
	Status = status.Snapshot
	// Member is the state of a ring member as one node sees it.
	Member = status.Member
	// Usage is the amount of data that a node stores.
	Usage = status.Usage
	// Repair describes the repair work that a node has pending or in progress.
	Repair = status.Repair
	// Hints summarizes the hints that a node stores for one owner.
	Hints = status.HintBacklog
	// Dirty lists the partitions in which an owner needs repair.
	Dirty = status.DirtyReplicas
	// `Strays` counts the misplaced records of a node.
	Strays = status.MisplacedRecords
	// Verified reports how recently anti-entropy has verified the partitions shared with one peer.
	Verified = status.VerifiedReplicas
)
