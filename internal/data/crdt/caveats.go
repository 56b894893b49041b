package crdt

// Caveats are the reasons why an operation that has succeeded may not have the result that its
// client expects. The values are sent between nodes, so they must not change.
type Caveats uint8

const (
	// KeptTotal comes only from an owner of the PreviousRelease, which applies a removal that should fail with ErrOldContext.
	KeptTotal Caveats = 1

	// Restarted means that an update has discarded an expired state. If another replica has renewed
	// that state, the merge of the two replicas discards the content too.
	Restarted Caveats = 2

	AllCaveats = KeptTotal | Restarted
)

// Has reports whether any of the given caveats applies.
func (c Caveats) Has(caveats Caveats) bool { return c&caveats != 0 }
