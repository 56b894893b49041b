package cluster

import "cartwheel/ring"

// View is what a node knows of the cluster at one moment. It is immutable: whoever takes one sees the same members,
// owners and properties until it takes the next. Package node makes each view (makeView). The slices have an element for
// each of Ring.Members().
type View struct {
	Ring   *ring.Ring
	Before *ring.Ring // of the version before, nil if this node never had it: members change one after the other
	Self   int        // this node, -1 if it is no member

	Alive   []bool                // as gossip has it, and gossip may be wrong
	Answers func(member int) bool // whether calls to the member are worth a try now; nil: to all
	Lives   []uint64              // another number once the member's process is another one; nil or 0: not known

	// Unsupported holds the capabilities that at least one live member lacks. Use Supports to read it.
	Unsupported Capabilities
	// Unmarked is true if a live member runs release 0.1.0, which has no capabilities.
	//
	// Deprecated: Use Supports and Unsupported.
	Unmarked bool

	Levels    []int                 // every n_val in use, ascending
	N         func(name string) int // the n_val of the bucket of a key; nil: the cluster's for all
	Placement uint64                // a hash of all n_vals: nodes with the same one, and the same ring, agree who owns what
}

// Supports reports whether every member that is up has the capability. Members that are down are not
// considered, so a feature must also cope with an old node that returns later.
func (v *View) Supports(c Capability) bool { return !v.Unsupported.Has(c) && !v.Unmarked }

// UUID returns the identity of a member.
func (v *View) UUID(member int) string { return v.Ring.Members()[member].UUID }

// At returns the ring of that version, if it is the present one or the one before; nil for any other. What a member asks
// is judged by the ring that it had when it asked.
func (v *View) At(version uint64) *ring.Ring {
	for _, r := range []*ring.Ring{v.Ring, v.Before} {
		if r != nil && r.Version() == version {
			return r
		}
	}
	return nil
}

// Usable reports whether a member can be asked now. This node always can.
func (v *View) Usable(member int) bool {
	return member == v.Self || v.Alive[member] && (v.Answers == nil || v.Answers(member))
}

// Holds reports whether this node owns the key of that name in a bucket with n replicas (0: the cluster's number), by a
// ring that At has returned. It is false if the name is no canonical one, or one of another partition: nobody would find
// what is stored under it.
func (v *View) Holds(r *ring.Ring, partition uint16, name string, n int) bool {
	if _, err := ring.ParseName(name); err != nil {
		return false
	}
	return r.Partition(name) == partition && r.Owns(v.SelfIn(r), partition, n)
}

// SelfIn returns this node's index in a ring that At has returned, -1 if it is no member there.
func (v *View) SelfIn(r *ring.Ring) int {
	if r == v.Ring || v.Self < 0 {
		return v.Self
	}
	if i, member := r.Index(v.UUID(v.Self)); member {
		return i
	}
	return -1
}

// FromOldCopy reports whether a member with ring version old must be running on an old copy of its
// data directory, given that version current exists. A new version is decided only when every member
// has the version before it, so a member with its latest directory is at most one version behind.
// Version 0 means that the version is unknown.
func FromOldCopy(old, current uint64) bool { return old != 0 && old+1 < current }
