package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// These end a node's start. ErrRemoved ends a running node as well.
var (
	ErrNotMember = errors.New("the cluster at the --join address is already bootstrapped, and this node is not a member")
	ErrNameTaken = errors.New("the cluster already has a member with this name, but that member uses a different data directory; " +
		"mount or restore that directory, or if it is lost, replace the member by adding --replace with this node's name")
	ErrOtherCluster = errors.New("the node at the --join address belongs to a different cluster than this data directory; " +
		"correct --join, or use the data directory that belongs to that cluster; " +
		"to serve this directory's data as a separate cluster, start the node without --join")
	ErrRemoved = errors.New("this node was removed from the cluster; start it with an empty data directory to join again")
)

// forming is all that a node knows while the first ring comes about, and what follows from what others say.
type forming struct {
	self   greeting
	who    candidates
	agreed agreement

	replace  string                // name of the member whose place this node takes
	seeds    []string              // addresses that the operator named
	resolved map[string]resolution // by seed, for the seeds that are names
	failed   map[string]error      // why the latest greeting to an address failed
	moved    map[string]string     // where members of the ring were last, by uuid

	ordered    time.Time // when an operator set replace; zero if replace comes from the configuration
	metCluster bool      // this node has seen a ring without it, so it must not bootstrap another cluster

	leftBehind bool // members of this node's ring have gone on alone without it
}

func newForming(self greeting, seeds []string, moved map[string]string) forming {
	return forming{
		self:   self,
		who:    candidates{self: self, others: map[string]candidate{}},
		agreed: agreement{self: self.Self.UUID, expect: self.Expect},
		seeds:  seeds, failed: map[string]error{}, moved: moved,
	}
}

// targets returns whom to greet now: addresses, with the uuid of the node that is thought to be there; "" if it may be
// any, as the operator named the address.
func (f *forming) targets(now time.Time) map[string]string {
	f.who.forget(now)
	targets := map[string]string{}
	for uuid, c := range f.who.others {
		targets[c.Self.Peer] = uuid
	}
	// Those who are in a ring with this node may know by now that it is decided.
	for _, m := range f.members() {
		targets[m.Peer] = m.UUID
		if moved := f.moved[m.UUID]; moved != "" && m.UUID != f.self.Self.UUID {
			targets[moved] = m.UUID
		}
	}
	if f.who.twin != "" {
		targets[f.who.twin] = f.self.Self.UUID
		f.who.twin = "" // whoever named it does so again, unless it was an earlier life
	}
	// Last, so that an address which the operator named counts as that, also if a member is thought to
	// be there: whoever answers is checked.
	for _, s := range f.seedAddresses() {
		if !f.isOwn(s) {
			targets[s] = ""
		}
	}
	delete(targets, f.self.Self.Peer)
	return targets
}

// members returns those of the ring that is decided, and of the one that is promised.
func (f *forming) members() (all []ring.Member) {
	if f.agreed.document != nil {
		all = append(all, f.agreed.document.Members...)
	}
	if f.agreed.promise != nil {
		all = append(all, f.agreed.promise.Document.Members...)
	}
	return all
}

// hello returns what this node says of itself and of those that it has heard itself:
// what it only knows from others it does not pass on, or the dead would be named for ever.
func (f *forming) hello(now time.Time) hello {
	h := hello{From: f.self}
	if f.agreed.document != nil {
		data, err := f.agreed.document.Encode()
		if err != nil {
			panic(err) // it was encoded when it was adopted or decoded
		}
		h.Document = data
	}
	known := f.who.heard(now)
	for _, uuid := range slices.Sorted(maps.Keys(known)) {
		h.Known = append(h.Known, known[uuid])
	}
	if f.agreed.proposal != nil {
		h.Proposal = f.agreed.proposal.Document.Hash()
	}
	return h
}

// greeted takes in the greeting of another node.
func (f *forming) greeted(h hello, now time.Time) {
	if f.agreed.document != nil {
		return
	}
	if _, err := f.ringIn(h); err != nil {
		return // it is of another ring, which may mean nothing here
	}
	// Its ring, if it has one, comes with the answer to this node's next greeting.
	f.who.note(h, now)
}

// answered takes in the answer to a greeting that was meant for the node meant, "" for any. given is how many promises
// this node had given when it sent the greeting. found is a ring that this node is to take, nil if there is none yet.
func (f *forming) answered(meant string, h hello, given int, now time.Time) (found *ring.Document, err error) {
	if h.From.Self.UUID == f.self.Self.UUID {
		// Another process answers with this node's uuid: somebody has copied the data directory.
		if h.From.Life != f.self.Life {
			return nil, fmt.Errorf("%w (the other process listens at %.255s)", cluster.ErrDuplicate, h.From.Self.Peer)
		}
		return nil, nil
	}
	if own := f.agreed.document; own != nil {
		if doc, err := ring.DecodeDocument(h.Document); err == nil && doc.Cluster == own.Cluster {
			switch self, from := f.self.Self.UUID, h.From.Self.UUID; {
			case doc.Version > own.Version && !foreign(*own, doc, self):
				return &doc, nil // the ring has changed while this node was away
			case Removed(own, from):
				return nil, nil // a lost member is back, and says nothing about this node's directory
			case member(own, from) && goesAlone(*own, doc) && Removed(&doc, self):
				f.leftBehind = true
				return nil, nil
			}
		}
		// Only what the operator named is checked. Other addresses may have new tenants.
		if meant != "" {
			return nil, nil
		}
		return nil, f.foreign(h)
	}
	found, err = f.ringIn(h)
	if err != nil {
		if meant != "" && meant != h.From.Self.UUID {
			return nil, nil // a stranger that has got the address of a node that was here
		}
		return nil, err
	}
	f.who.note(h, now)
	f.agreed.release(h, given)
	return found, nil
}

// ringIn returns the ring that a hello carries, nil if none, and ErrNotMember or ErrNameTaken if it is one
// without this node.
func (f *forming) ringIn(h hello) (*ring.Document, error) {
	if h.Document == nil {
		return nil, nil
	}
	doc, err := ring.DecodeDocument(h.Document)
	if err != nil {
		return nil, fmt.Errorf("decode the ring document of node %.255s: %w", h.From.Self.Name, err)
	}
	if err := f.stranger(&doc); err != nil {
		return nil, err
	}
	return &doc, nil
}

// stranger returns why this node is not in a ring, nil if it is. One of a member's name is mostly that member, whose
// disk is not mounted or lost: the advice for new nodes would cost it the others' data as well.
func (f *forming) stranger(doc *ring.Document) error {
	if err := (joiner{Node: f.self.Self, Replace: f.replace}).checkAdmission(doc); err != nil {
		return err
	}
	if !member(doc, f.self.Self.UUID) {
		return ErrNotMember
	}
	return nil
}

// foreign returns ErrOtherCluster if a hello carries the ring of another cluster than this node's.
func (f *forming) foreign(h hello) error {
	if own, other := f.agreed.document.Part(), clusterOf(h); other != "" && other != own {
		return fmt.Errorf("%w (that node is in cluster %s, and this node is in cluster %s)", ErrOtherCluster, other, own)
	}
	return nil
}

// isKin reports whether h is the answer of another member of this node's ring.
func (f *forming) isKin(h hello) bool {
	own := f.agreed.document
	if own == nil || h.From.Self.UUID == f.self.Self.UUID {
		return false
	}
	if h.Document == nil {
		return member(own, h.From.Self.UUID)
	}
	return clusterOf(h) == own.Part()
}

// clusterOf returns the cluster, or the part of one, whose ring a hello carries; "" if it carries none that can be read.
func clusterOf(h hello) string {
	doc, err := ring.DecodeDocument(h.Document)
	if err != nil {
		return ""
	}
	return doc.Part()
}

// astray decides what a member does that was told to join another cluster. Addresses are used again, so one
// that is out of date is no reason to end, nor to stay away once a member of its own cluster answers. While none does, the
// node may as well have been given the wrong data directory, and must not serve that: it waits. One that is alone in its
// ring has nobody to wait for. Most likely it made a cluster of its own by mistake.
func astray(members int, kin bool, foreign error) (lost bool, err error) {
	switch {
	case kin:
		return false, nil
	case members == 1:
		return false, foreign
	}
	return true, nil
}

// next returns what this node proposes now; nil if nothing, and why. blank is a new ring without members.
func (f *forming) next(blank ring.Document, now time.Time) (p *proposal, why string) {
	members, why := lineup(f.self.Self.UUID, f.who.heard(now))
	if f.agreed.promise != nil {
		members, why = nil, "this node accepted the initial ring proposed by node "+f.agreed.promise.lead()+" and is waiting for confirmation"
	}
	// This drops what was proposed before. Whoever has promised it finds no proposal in the next
	// answer, and is free.
	if members == nil {
		f.agreed.proposal = nil
		return nil, why
	}
	return f.agreed.propose(blank, members)
}
