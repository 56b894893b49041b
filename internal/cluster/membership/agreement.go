package membership

import (
	"fmt"
	"slices"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// agreement holds what a node has proposed, promised and decided during bootstrap. Its rules
// guarantee that two initial rings never share a member.
//
// In this example with --expect 3, n1 has the lowest UUID:
//
//  1. The three nodes discover each other.
//  2. n1 proposes the ring {n1, n2, n3}.
//  3. n2 and n3 each save a promise on disk, and respond.
//  4. n1 saves the ring, which decides it.
//  5. n2 and n3 find the ring in n1's response to their next hello.
//
// If n1 crashes before step 4, n2 and n3 must wait for it, because they cannot know whether it has
// saved the ring.
type agreement struct {
	self     string // this node's UUID
	expect   int    // number of members of the initial ring
	nPerZone int    // the initial ring's N per zone, or 0 if its N is a total

	document     *ring.Document // the decided ring, or nil
	promise      *proposal      // another node's proposal that this node has durably promised to accept
	promiseCount int            // promises that this process has made; see releaseIfAbandoned
	proposal     *proposal      // this node's pending proposal; never set together with promise
}

// makeProposal sets and returns this node's proposal for an initial ring with the given members. It
// keeps the existing proposal if the members are unchanged. blank is a new ring without members. If
// the ring would be invalid, makeProposal returns nil and the reason.
func (a *agreement) makeProposal(blank ring.Document, members []cluster.Node) (p *proposal, reason string) {
	// A new document would have a new cluster UUID, so the nodes that have promised the old
	// document would reject it.
	if a.proposal != nil && sameMembers(a.proposal.Document, members) {
		return a.proposal, ""
	}
	// The old proposal is abandoned even if the new one is invalid. Other nodes may now release
	// their promises for it.
	a.proposal = nil
	doc := withMembers(blank, members)
	if a.nPerZone > 0 {
		doc.N, doc.Replication = a.nPerZone, ring.Replication{N: a.nPerZone, PerZone: true}
	}
	if err := doc.Validate(); err != nil {
		return nil, err.Error() // for example, two nodes with the same name
	}
	a.proposal = &proposal{Proposer: a.self, Document: doc}
	return a.proposal, ""
}

// checkProposal returns the reason why this node cannot promise to accept p, or "" if it can.
func (a *agreement) checkProposal(p proposal) string {
	switch err := p.Document.Validate(); {
	case err != nil:
		return err.Error()
	case p.Document.Version != 1 || p.Proposer == a.self || !isMember(&p.Document, a.self) || !isMember(&p.Document, p.Proposer):
		return "the proposed ring is not an initial ring, or does not contain both the proposing node and this node"
	case a.document != nil && a.document.Hash() != p.Document.Hash():
		return "this node already has a ring"
	// The proposed ring is the ring that this node already has.
	case a.document != nil:
		return ""
	case len(p.Document.Members) != a.expect:
		return fmt.Sprintf("this node was started with --expect %d", a.expect)
	case p.Document.Replication.N != a.nPerZone:
		return fmt.Sprintf("this node was started %s; %s", describeNPerZone(a.nPerZone), sameNPerZoneAdvice)
	// Promises that are in flight could decide this node's own proposal at any moment.
	case a.proposal != nil:
		return "this node is proposing its own initial ring"
	case a.promise != nil && a.promise.Document.Hash() != p.Document.Hash():
		return "this node has already accepted a different initial ring from node " + a.promise.describeProposer()
	}
	return ""
}

// recordPromise records that this node accepts no initial ring other than p. The caller must have
// saved the promise on disk.
func (a *agreement) recordPromise(p proposal) {
	a.promise = &p
	a.promiseCount++
}

// releaseIfAbandoned releases this node's promise if the hello response h proves that the proposer
// has abandoned the promised ring. promiseCount is the value of a.promiseCount when the hello
// request was sent.
func (a *agreement) releaseIfAbandoned(h hello, promiseCount int) {
	// The proposer has no ring and no longer proposes the promised document, so it will never
	// decide that document. This holds only if the request was sent after the promise, because an
	// older response may predate the proposal. If the proposer has decided, the promise stays until
	// this node has saved the ring.
	if p := a.promise; p != nil && promiseCount == a.promiseCount && p.Proposer == h.From.Self.UUID &&
		h.Document == nil && h.Proposal != p.Document.Hash() {
		a.promise = nil
	}
}

// recordDecision records the decided ring. The caller must have saved the ring on disk.
func (a *agreement) recordDecision(doc ring.Document) { a.document, a.proposal = &doc, nil }

// withMembers returns a copy of the ring blank that has exactly the given members.
func withMembers(blank ring.Document, members []cluster.Node) ring.Document {
	blank.Members = nil
	for _, m := range members {
		blank.Members = append(blank.Members, ring.Member{
			UUID: m.UUID, Name: m.Name, HTTP: m.HTTP, Peer: m.Peer, Zone: m.Zone, Weight: m.Weight, Status: ring.StatusMember,
		})
	}
	return blank
}

// sameMembers reports whether d has exactly the given members, in the same order and with the same
// names, addresses, zones and weights.
func sameMembers(d ring.Document, members []cluster.Node) bool {
	return slices.EqualFunc(d.Members, members, func(a ring.Member, b cluster.Node) bool {
		return b == cluster.Node{UUID: a.UUID, Name: a.Name, HTTP: a.HTTP, Peer: a.Peer, Zone: a.Zone, Weight: a.Weight}
	})
}

func isMember(d *ring.Document, uuid string) bool {
	return slices.ContainsFunc(d.Members, func(m ring.Member) bool { return m.UUID == uuid })
}
