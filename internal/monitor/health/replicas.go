package health

// Replica describes what one owner stores for a key.
type Replica struct {
	Unresponsive bool // the owner did not respond
	Missing      bool // the owner does not have the key
	Digest       string
	Clock        map[string]uint64 // the highest counter of each actor
}

// ReplicaState is the result of comparing one owner's replica with those of the other owners.
type ReplicaState string

// The states of a replica.
const (
	ReplicaSame    ReplicaState = "same"    // the replica has every write that any owner has
	ReplicaBehind  ReplicaState = "behind"  // the replica lacks writes that another owner has
	ReplicaDiffers ReplicaState = "differs" // the replica lacks no write, but its digest differs
	ReplicaMissing ReplicaState = "missing" // this owner does not have the key, but another owner does
	ReplicaNone    ReplicaState = "none"    // none of the responding owners has the key
	ReplicaUnknown ReplicaState = "unknown" // the owner did not respond
)

// CompareReplicas returns the state of each replica, in the same order. It compares each replica
// with the join of all their vector clocks, which is the state to which repair will bring them.
func CompareReplicas(replicas []Replica) []ReplicaState {
	join, anyHasObject := map[string]uint64{}, false
	for _, c := range replicas {
		anyHasObject = anyHasObject || c.hasObject()
		for actor, counter := range c.Clock {
			join[actor] = max(join[actor], counter)
		}
	}
	common := mostCommonDigest(replicas, join)
	states := make([]ReplicaState, len(replicas))
	for i, c := range replicas {
		switch {
		case c.Unresponsive:
			states[i] = ReplicaUnknown
		case c.Missing && anyHasObject:
			states[i] = ReplicaMissing
		case c.Missing:
			states[i] = ReplicaNone
		case !c.coversClock(join):
			states[i] = ReplicaBehind
		case c.Digest != common:
			states[i] = ReplicaDiffers
		default:
			states[i] = ReplicaSame
		}
	}
	return states
}

// hasObject reports whether the owner responded and stores the key.
func (c Replica) hasObject() bool { return !c.Unresponsive && !c.Missing }

// coversClock reports whether the replica includes every write in the given vector clock.
func (c Replica) coversClock(join map[string]uint64) bool {
	for actor, counter := range join {
		if c.Clock[actor] < counter {
			return false
		}
	}
	return true
}

// mostCommonDigest returns the most frequent digest among the replicas that cover join. In a tie,
// the first replica wins.
func mostCommonDigest(replicas []Replica, join map[string]uint64) (common string) {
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
