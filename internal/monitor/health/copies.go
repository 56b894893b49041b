package health

// Copy is what one owner of a key holds.
type Copy struct {
	Silent  bool // the owner has not answered
	Missing bool // the owner has no copy
	Digest  string
	Clock   map[string]uint64 // the highest counter by actor
}

// CopyState says how the copy of one owner stands to those of the others.
type CopyState string

// The states of a copy.
const (
	CopySame    CopyState = "same"    // has all that the owners know together
	CopyBehind  CopyState = "behind"  // lacks writes that another owner has
	CopyDiffers CopyState = "differs" // lacks no write, and is not the same copy
	CopyMissing CopyState = "missing" // there is none, and another owner has one
	CopyNone    CopyState = "none"    // no owner that has answered has one
	CopyUnknown CopyState = "unknown" // the owner has not answered
)

// CompareCopies judges each copy by the join of all clocks. That is what the owners know together, and what repair will bring
// all of them to.
func CompareCopies(copies []Copy) []CopyState {
	join, held := map[string]uint64{}, false
	for _, c := range copies {
		held = held || c.there()
		for actor, counter := range c.Clock {
			join[actor] = max(join[actor], counter)
		}
	}
	usual := usualDigest(copies, join)
	states := make([]CopyState, len(copies))
	for i, c := range copies {
		switch {
		case c.Silent:
			states[i] = CopyUnknown
		case c.Missing && held:
			states[i] = CopyMissing
		case c.Missing:
			states[i] = CopyNone
		case !c.covers(join):
			states[i] = CopyBehind
		case c.Digest != usual:
			states[i] = CopyDiffers
		default:
			states[i] = CopySame
		}
	}
	return states
}

func (c Copy) there() bool { return !c.Silent && !c.Missing }

// covers reports whether the copy lacks nothing of join.
func (c Copy) covers(join map[string]uint64) bool {
	for actor, counter := range join {
		if c.Clock[actor] < counter {
			return false
		}
	}
	return true
}

// usualDigest returns the digest of most copies that lack nothing, and of the first of them on a tie.
func usualDigest(copies []Copy, join map[string]uint64) (usual string) {
	votes := map[string]int{}
	for _, c := range copies {
		if c.there() && c.covers(join) {
			votes[c.Digest]++
		}
	}
	for _, c := range copies {
		if votes[c.Digest] > votes[usual] {
			usual = c.Digest
		}
	}
	return usual
}
