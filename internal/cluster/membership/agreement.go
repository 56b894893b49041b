package membership

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// agreement is what a node has proposed, promised and decided about the first ring. Its rules keep two first rings from
// having a member in common.
//
// An example with --expect 3. n1 has the lowest uuid:
//
//	n1                            n2                       n3
//	hears n2 and n3               hears n1 and n3          hears n1 and n2
//	proposes {n1 n2 n3} ────────> promises, on disk
//	                    ─────────────────────────────────> promises, on disk
//	saves the ring: decided
//	                              greets n1, and finds
//	                              the ring in the answer   the same
//
// If n1 dies before it has saved the ring, n2 and n3 wait for it: they cannot know that it has not.
type agreement struct {
	self   string // uuid of this node
	expect int    // members of the first ring

	document *ring.Document // decided
	promise  *proposal      // given to another node; durable
	given    int            // promises in this life: what was said before the last one cannot release it
	proposal *proposal      // this node's own, until it is dropped or decided; never beside a promise
}

// propose returns a ring of these members, the same as before as long as they are the same. blank is a new ring without
// members. p is nil if there can be no such ring, and why says so.
func (a *agreement) propose(blank ring.Document, members []cluster.Node) (p *proposal, why string) {
	// A new document for the same members would be another ring, as it has another cluster uuid.
	// Those who have promised the old one would refuse it.
	if a.proposal != nil && sameMembers(a.proposal.Document, members) {
		return a.proposal, ""
	}
	// From here on the old proposal is dropped, whatever comes of the new one: promises to it
	// may be released.
	a.proposal = nil
	doc := withMembers(blank, members)
	if err := doc.Validate(); err != nil {
		return nil, err.Error() // two nodes of one name, for example: the operator changes it
	}
	a.proposal = &proposal{Lead: a.self, Document: doc}
	return a.proposal, ""
}

// refusal returns why p cannot be promised, "" if it can.
func (a *agreement) refusal(p proposal) string {
	switch err := p.Document.Validate(); {
	case err != nil:
		return err.Error()
	case p.Document.Version != 1 || p.Lead == a.self || !member(&p.Document, a.self) || !member(&p.Document, p.Lead):
		return "the proposed ring is not an initial ring, or does not contain both the proposing node and this node"
	case a.document != nil && a.document.Hash() != p.Document.Hash():
		return "this node already has a ring"
	// It asks for the ring that this node has, so there is nothing left to promise.
	case a.document != nil:
		return ""
	case len(p.Document.Members) != a.expect:
		return fmt.Sprintf("this node was started with --expect %d", a.expect)
	// Its own ring may be decided at any moment, by the promises that are on their way.
	case a.proposal != nil:
		return "this node is proposing its own initial ring"
	case a.promise != nil && a.promise.Document.Hash() != p.Document.Hash():
		return "this node has already accepted a different initial ring from node " + a.promise.lead()
	}
	return ""
}

// give notes the promise to take no other ring than p's. It must be on disk by then.
func (a *agreement) give(p proposal) {
	a.promise = &p
	a.given++
}

// release takes back the promise if h shows that its ring will never be. given is how many promises there were when the
// sender of h was asked.
func (a *agreement) release(h hello, given int) {
	// The node that holds our promise proposes something else, or nothing, by now: it has not
	// decided (its ring would be in the hello) and will never decide the old document. Only
	// an answer that was asked for after the promise can say so: an older one may be from
	// before the proposal. If it has decided, the promise holds until the ring is on this node's disk.
	if p := a.promise; p != nil && given == a.given && p.Lead == h.From.Self.UUID && h.Document == nil && h.Proposal != p.Document.Hash() {
		a.promise = nil
	}
}

// decide notes the ring. It must be on disk by then.
func (a *agreement) decide(doc ring.Document) { a.document, a.proposal = &doc, nil }

// withMembers returns a first ring of these members; blank is one without any.
func withMembers(blank ring.Document, members []cluster.Node) ring.Document {
	blank.Members = nil
	for _, m := range members {
		blank.Members = append(blank.Members, ring.Member{
			UUID: m.UUID, Name: m.Name, HTTP: m.HTTP, Peer: m.Peer, Zone: m.Zone, Weight: m.Weight, Status: ring.StatusMember,
		})
	}
	return blank
}

func sameMembers(d ring.Document, members []cluster.Node) bool {
	return slices.EqualFunc(d.Members, members, func(a ring.Member, b cluster.Node) bool {
		return b == cluster.Node{UUID: a.UUID, Name: a.Name, HTTP: a.HTTP, Peer: a.Peer, Zone: a.Zone, Weight: a.Weight}
	})
}

func member(d *ring.Document, uuid string) bool {
	return slices.ContainsFunc(d.Members, func(m ring.Member) bool { return m.UUID == uuid })
}
