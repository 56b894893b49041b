package actors

import "cartwheel/storage"

// ticket is what a process leaves to the next process after it has closed its store cleanly.
type ticket struct {
	Keeper string `json:"keeper,omitempty"` // the peer address of the member that issued Token
	Token  string `json:"token,omitempty"`

	Store     storage.Fingerprint `json:"store,omitzero"`
	WasIntact bool                `json:"intact,omitempty"`
	// WasSuspect is true if the memory of the process may have been restored from a snapshot.
	WasSuspect bool `json:"suspect,omitempty"`

	// Run and Epoch are those of the last actor that was allocated.
	Run   uint64 `json:"run,omitempty"`
	Epoch uint64 `json:"epoch,omitempty"`
}

// evidence is what a starting process knows when it decides.
type evidence struct {
	ticket        ticket // zero if there was none
	isErased      bool   // the ticket left the disk before the store opened
	store         storage.Fingerprint
	isIntact      bool
	isRecovering  bool
	isClockBehind bool // the clock has not passed the latest reap epoch
	isRedeemed    bool
}

// objection is a reason to take new actors, in the words of the log.
type objection string

const (
	noObjection objection = ""

	noTicket       objection = "this is the first start, or the previous process crashed, had a disk failure or ran an older version"
	wasCorrupt     objection = "the previous process found corrupt or missing data"
	wasSuspect     objection = "the previous process was paused, saw its clock jump, or detected a rollback"
	noToken        objection = "no other member could confirm the previous shutdown"
	epochsUsedUp   objection = "the previous ids are used up"
	notErased      objection = "the file " + File + " could not be updated"
	storeIsCorrupt objection = "the store has corrupt or missing data"
	otherCommit    objection = "the store is not at the commit of the last recorded shutdown"
	otherTables    objection = "the table files of the store have changed since the shutdown"
	recovering     objection = "some partitions are recovering"
	clockIsBehind  objection = "the clock is behind the time of tombstones that the cluster has already reaped"
	notRedeemed    objection = "the member that confirmed the shutdown is unreachable, was restarted or paused, or has seen another start of this node"
)

// maxEpoch keeps a long series of processes far below the epoch of request markers, which is 1<<48.
const maxEpoch = 1 << 40

// decide returns noObjection if the starting process may continue the actors of its ticket.
func decide(e evidence) objection {
	t := e.ticket
	switch {
	case t.Run == 0:
		return noTicket

	// Only the previous process knew which records a corrupt block had reverted.
	case !t.WasIntact:
		return wasCorrupt
	case t.WasSuspect:
		return wasSuspect
	case t.Token == "":
		return noToken
	case t.Epoch > maxEpoch:
		return epochsUsedUp

	// The records must be exactly those that the previous process left. A start that failed may have
	// discarded corrupt data without a commit, so the commit alone does not prove that.
	case !e.isErased:
		return notErased
	case !e.isIntact:
		return storeIsCorrupt
	case e.store.Run != t.Store.Run || e.store.Commit != t.Store.Commit:
		return otherCommit
	case e.store.Tables != t.Store.Tables:
		return otherTables
	case e.isRecovering:
		return recovering

	// A recovery could take new writes for reaped ones, unless their actors prove that they are new.
	case e.isClockBehind:
		return clockIsBehind

	// Every copy of the data directory passes the checks above.
	case !e.isRedeemed:
		return notRedeemed
	}
	return noObjection
}
