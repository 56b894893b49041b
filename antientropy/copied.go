package antientropy

import (
	"maps"
	"slices"
)

// copied is what a next owner has to get while owners change.
type copied struct {
	moving   []uint16 // partitions whose owners change, and that this node will own
	retained []uint16 // those of them that a node that is low on space need not receive; see mayStayBehind
	version  uint64   // of the ring for which Copied counts; 0 before its first call
	since    uint64   // exchanges begun after this one count, see Keeper.mu.seq
	keys     map[replica]int64
}

// Copying says what a node still has to get before it can be one of the next owners.
type Copying struct {
	Partitions int
	Keys       int64    // that it lacks in them; as far as known, and roughly
	From       []string // members that it has still to hear; sorted
}

// Copied returns how many partitions this node still has to compare before it can be one of their next owners. version is
// that of the present ring, whose owners change. The first call for a version begins the count, so it comes after every
// member has ended what it began under the ring before: an exchange from before that may have missed a write which
// only present owners got.
//
// It is not enough that a new owner has a copy. With two owners instead of three nobody is new, and still one of them
// may lack a write that only the third one had. So each next owner hears all others. The exception is an owner that has
// no space for what it would receive: see mayStayBehind.
func (k *Keeper) Copied(version uint64) (left int) {
	p := k.followRing()
	if p == nil || p.view.Ring.Version() != version {
		return 1 // the ring is not the present one any more, or not yet
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if c := &k.mu.copied; c.version != version {
		k.mu.seq++
		// All members know the same n_vals now. This node may have known fewer when it got the ring.
		c.version, c.since, c.moving, c.retained = version, k.mu.seq, p.moving, p.retained
		wake(k.jobSignal)
	}
	return k.copyingLocked(p).Partitions
}

// Copying returns what this node still has to get, for people. Copied says when it has all.
func (k *Keeper) Copying() Copying {
	p := k.followRing()
	if p == nil {
		return Copying{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.copyingLocked(p)
}

// beginCopyLocked begins to get what a new ring wants this node to have. Copied begins its count later, but most has come
// by then.
func (k *Keeper) beginCopyLocked(p *plan) {
	k.mu.seq++
	k.mu.copied = copied{moving: p.moving, retained: p.retained, since: k.mu.seq, keys: map[replica]int64{}}
	// Nobody may trust a copy that is only begun. It is marked at each start, too: whether it was complete is not written
	// down.
	for _, partition := range p.moving {
		if p.gains(p.view.Self, partition) {
			k.markUnsureLocked(partition)
		}
	}
}

// toHearLocked reports whether this node has still to hear a replica before it can be a next owner.
func (k *Keeper) toHearLocked(at replica) bool {
	c := &k.mu.copied
	if !contains(c.moving, at.partition) || k.mu.verified[at].received > c.since {
		return false
	}
	return !contains(c.retained, at.partition) || !k.cfg.LowOnSpace()
}

func (k *Keeper) copyingLocked(p *plan) (c Copying) {
	from := map[string]bool{}
	for _, partition := range k.mu.copied.moving {
		var lacks int64
		heard := true
		for _, uuid := range p.others(partition) {
			if at := (replica{uuid, partition}); k.toHearLocked(at) {
				heard, from[uuid] = false, true
				// Most members have the same keys.
				lacks = max(lacks, k.mu.copied.keys[at]-k.part(partition).keys())
			}
		}
		if !heard {
			c.Partitions++
			c.Keys += lacks
		}
	}
	c.From = slices.Sorted(maps.Keys(from))
	return c
}

// noteKeys notes how many keys this node will have of each partition when it has got what the peer has more.
func (k *Keeper) noteKeys(x *exchange, differ []*comparison) {
	k.mu.Lock()
	defer k.mu.Unlock()
	noted := map[replica]int64{}
	for _, c := range differ {
		at := replica{x.peer, c.partition}
		if !k.toHearLocked(at) {
			continue
		}
		if _, before := noted[at]; !before {
			noted[at] = c.part.keys()
		}
		noted[at] += max(0, int64(c.peerCount)-int64(c.count))
	}
	maps.Copy(k.mu.copied.keys, noted)
}
