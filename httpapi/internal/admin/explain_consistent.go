package admin

import (
	"strconv"

	"cartwheel/internal/model/register"
	"cartwheel/quorum"
)

// linearizableOutlook corrects the predicted outcome of a read for a key in a consistent type. Like a write, such a read
// needs a majority of the owners in both placements of a membership change, and it never misses an acknowledged write.
func linearizableOutlook(read, write quorum.DryRun) quorum.DryRun {
	if read.OK && !write.OK {
		return write
	}
	read.Misses = nil
	return read
}

// showRegister completes the view of an owner's replica of a linearizable key. The replica's version is the owner's
// latest proposal, which a majority may not have chosen.
func (v *ownerView) showRegister(replica quorum.OwnerReplica) {
	if replica.Err != nil {
		return
	}
	switch state, err := register.ValueOf(replica.Object); {
	case err != nil:
		*v = ownerView{Name: v.Name, UUID: v.UUID, Alive: v.Alive, Error: err.Error()}
	case state.Ballot == 0: // The owner has at most a promise.
		*v = ownerView{Name: v.Name, UUID: v.UUID, Alive: v.Alive, Missing: true}
	default:
		v.Ballot = state.Ballot.String()
		if state.Version != 0 {
			v.Version = strconv.FormatUint(state.Version, 10)
			v.Siblings[0].VTag = v.Version
		}
	}
}
