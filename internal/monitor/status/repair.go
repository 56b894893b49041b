package status

import (
	"math"
	"time"

	"cartwheel/antientropy"
	"cartwheel/ring"
)

// Repair describes the repair work that a node has pending or in progress. Call [Repair.ForDisplay] before you encode
// the value, to fill in the derived fields.
type Repair struct {
	HintsPending int64              `json:"hints_pending"`   // derived: the total number of hints
	Hints        []HintBacklog      `json:"hints"`           // hints that this node stores, by owner
	Dirty        []DirtyReplicas    `json:"dirty"`           // replicas on other nodes that need repair
	Unsure       []uint16           `json:"unsure"`          // partitions that this node is recovering, in ascending order
	Rebuilding   int                `json:"rebuilding"`      // partitions whose Merkle tree is being built
	Strays       MisplacedRecords   `json:"strays"`          // records on this node that belong to other members
	Exchanges    int                `json:"exchanges"`       // running anti-entropy sessions that this node started
	Rate         float64            `json:"rate_per_second"` // the current rate limit for repair, in objects per second
	ExpectedRate float64            `json:"-"`               // the limit that a long job would reach, or 0 if unknown
	Yielding     bool               `json:"yielding"`        // true if the rate is reduced in favour of client requests
	Mended       int64              `json:"-"`               // replicas repaired by hints and anti-entropy since the start
	Verified     []VerifiedReplicas `json:"verified"`        // one entry for each peer that shares partitions with this node
}

// HintBacklog summarizes the hints that a node stores for one owner.
type HintBacklog struct {
	OwnerName string `json:"owner"` // derived
	Owner     string `json:"uuid"`
	Count     int64  `json:"count"`
	Bytes     int64  `json:"bytes"`
	Error     string `json:"error,omitempty"` // the error of the last delivery attempt

	Since time.Time `json:"-"` // when the node noticed the backlog; zero if the backlog is new
}

// DirtyReplicas lists the partitions in which an owner has missed writes for which no node stored a hint.
type DirtyReplicas struct {
	OwnerName  string   `json:"owner"` // derived
	Owner      string   `json:"uuid"`
	Partitions []uint16 `json:"partitions"`

	Since time.Time `json:"-"` // when the first of these partitions missed a write
}

// MisplacedRecords counts the records that a node stores but does not own, and has yet to transfer to their owners.
type MisplacedRecords struct {
	Records int64  `json:"records"`
	Waiting string `json:"waiting,omitempty"` // the reason why some records cannot be transferred yet
}

// VerifiedReplicas reports how recently anti-entropy has verified the partitions that a node shares with one peer.
type VerifiedReplicas struct {
	PeerName   string `json:"peer"` // derived
	Peer       string `json:"uuid"`
	Partitions int    `json:"partitions"` // the number of shared partitions
	// Never counts the shared partitions that have not been verified since this node started, or since a member last
	// went down or came up.
	Never int `json:"never"`
	// Oldest is the age of the least recent verification among the remaining partitions.
	Oldest        time.Duration `json:"-"`
	OldestSeconds float64       `json:"oldest_seconds"` // derived
}

// ForDisplay returns a copy of r in the form that the admin API and peers expect: the derived fields are filled in, the
// rate is rounded, and no list is nil. Member names come from current, which may be nil.
func (r Repair) ForDisplay(current *ring.Ring) Repair {
	out := r
	out.Hints, out.Dirty, out.Verified = []HintBacklog{}, []DirtyReplicas{}, []VerifiedReplicas{}
	out.HintsPending, out.Unsure, out.Rate = r.countHints(), append([]uint16{}, r.Unsure...), math.Round(r.Rate)
	for _, h := range r.Hints {
		h.OwnerName = memberName(current, h.Owner)
		out.Hints = append(out.Hints, h)
	}
	for _, d := range r.Dirty {
		d.OwnerName = memberName(current, d.Owner)
		out.Dirty = append(out.Dirty, d)
	}
	for _, v := range r.Verified {
		v.PeerName, v.OldestSeconds = memberName(current, v.Peer), math.Round(v.Oldest.Seconds()*10)/10
		out.Verified = append(out.Verified, v)
	}
	return out
}

func (r Repair) countHints() (n int64) {
	for _, h := range r.Hints {
		n += h.Count
	}
	return n
}

// memberName returns the name of the member with the given UUID. It returns the UUID itself if r is nil or has no such
// member.
func memberName(r *ring.Ring, uuid string) string {
	if r != nil {
		if i, ok := r.Index(uuid); ok {
			return r.Members()[i].Name
		}
	}
	return uuid
}

// GroupVerified summarizes by peer when anti-entropy last verified the replicas. For each peer, it
// returns the number of partitions, how many of them were never verified, and the age of the oldest
// verification.
func GroupVerified(replicas []antientropy.Pair, now time.Time) (peers []VerifiedReplicas) {
	index := map[string]int{}
	for _, replica := range replicas {
		i, ok := index[replica.Member]
		if !ok {
			i = len(peers)
			index[replica.Member] = i
			peers = append(peers, VerifiedReplicas{Peer: replica.Member})
		}
		peer := &peers[i]
		peer.Partitions++
		if replica.At.IsZero() {
			peer.Never++
		} else {
			peer.Oldest = max(peer.Oldest, now.Sub(replica.At))
		}
	}
	return peers
}

// GroupDirty groups the replicas that need repair by their owner.
func GroupDirty(replicas []antientropy.Pair) (owners []DirtyReplicas) {
	index := map[string]int{}
	for _, replica := range replicas {
		i, ok := index[replica.Member]
		if !ok {
			i = len(owners)
			index[replica.Member] = i
			owners = append(owners, DirtyReplicas{Owner: replica.Member, Since: replica.At})
		}
		if replica.At.Before(owners[i].Since) {
			owners[i].Since = replica.At
		}
		owners[i].Partitions = append(owners[i].Partitions, replica.Partition)
	}
	return owners
}
