package cluster

// Release identifies a node's release to the other members. A later release has a higher value.
//
// The values are masks, because 0.14.0 reads each bit as a feature. It falls back to older
// messages for a missing bit, and permanently turns off the automatic creation of built-in types.
type Release uint64

const (
	// PreviousRelease is 0.14.0, as its gossip metadata names it. It is the oldest release with
	// which a node works. Code that serves only that release mentions this constant,
	// so that a search for PreviousRelease finds all such code.
	PreviousRelease Release = 1<<25 - 8
	// ThisRelease is the release of this binary.
	ThisRelease Release = 1<<26 - 1
)

// IsTooOld reports whether this binary refuses to work with a node of the release.
func (r Release) IsTooOld() bool { return r < PreviousRelease }

// TooOldAdvice continues the name of a node whose release is too old.
const TooOldAdvice = "runs a release before 0.14.0, with which this release cannot work; " +
	"upgrade all members to 0.14.0 first, or stop all members and upgrade them together"
