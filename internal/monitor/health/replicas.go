package health

// Replica describes what one owner stores for a key.
type Copy struct {
	Unresponsive bool // the owner did not respond
	Missing      bool // the owner does not have the key
	Digest       string
	Clock        map[string]uint64 // the highest counter of each actor
}

// ReplicaState is the result of comparing one owner's replica with those of the other owners.
type CopyState string

// The states of a replica.
const (
	CopySame    CopyState = "same"    // the replica has every write that any owner has
	CopyBehind  CopyState = "behind"  // the replica lacks writes that another owner has
	CopyDiffers CopyState = "differs" // the replica lacks no write, but its digest differs
	CopyMissing CopyState = "missing" // this owner does not have the key, but another owner does
	ReplicaNone CopyState = "none"    // none of the responding owners has the key
	CopyUnknown CopyState = "unknown" // the owner did not respond
)

// CompareReplicas returns the state of each replica, in the same order. It compares each replica
// with the join of all their vector clocks, which is the state to which repair will bring them.
func CompareCopies(replicas []Copy) []CopyState {
	join, anyHasObject := map[string]uint64{}, false
	for _, c := range replicas {
		anyHasObject = anyHasObject || c.hasObject()
		for actor, counter := range c.Clock {
			join[actor] = max(join[actor], counter)
		}
	}
	common := mostCommonDigest(replicas, join)
	states := make([]CopyState, len(replicas))
	for i, c := range replicas {
		switch {
		case c.Unresponsive:
			states[i] = CopyUnknown
		case c.Missing && anyHasObject:
			states[i] = CopyMissing
		case c.Missing:
			states[i] = ReplicaNone
		case !c.coversClock(join):
			states[i] = CopyBehind
		case c.Digest != common:
			states[i] = CopyDiffers
		default:
			states[i] = CopySame
		}
	}
	return states
}

// hasObject reports whether the owner responded and stores the key.
func (c Copy) hasObject() bool { return !c.Unresponsive && !c.Missing }

// coversClock reports whether the replica includes every write in the given vector clock.
func (c Copy) coversClock(join map[string]uint64) bool {
	for actor, counter := range join {
		if c.Clock[actor] < counter {
			return false
		}
	}
	return true
}

// mostCommonDigest returns the most frequent digest among the replicas that cover join. In a tie,
// the first replica wins.
func mostCommonDigest(replicas []Copy, join map[string]uint64) (common string) {
	votes := map[string]int{}
	for _, c := range replicas {
		if c.hasObject() && c.coversClock(join) {
			votes[c.Digest]++
		}
	}
	for _, c := range replicas {
		if votes[c.Digest] > votes[common] {
			common = c.Digest
		}
	}
	return common
}
