package membership

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// ballotFile stores this node's Paxos state for the next ring version.
const ballotFile = "ballot.json"

// acceptorState is a member's durable Paxos state for the decision on the successor of the ring
// whose hash is Parent.
type acceptorState struct {
	Parent   string         `json:"Parent"`
	Acceptor paxos.Acceptor `json:"Acceptor"`
	Split    paxos.Acceptor `json:"Alone,omitzero"` // the separate decision on a split
}

// ballotRequest is the request of cluster.KindBallot. It is a Paxos prepare request if Value is
// nil, and otherwise an accept request.
type ballotRequest struct {
	Version uint64       `json:"Version"` // version of the ring whose successor is being decided
	Parent  string       `json:"Parent"`  // hash of that ring
	Ballot  paxos.Ballot `json:"Ballot"`
	Value   []byte       `json:"Value,omitempty"` // the encoded next ring
	Split   bool         `json:"Alone,omitempty"` // the ballot belongs to the decision on a split
}

// ballotResponse is the response to a ballotRequest.
type ballotResponse struct {
	Granted  bool           `json:"Granted"`
	Acceptor paxos.Acceptor `json:"Acceptor"`           // the acceptor's state after the request
	Reason   string         `json:"Why,omitempty"`      // why the request was not granted
	Document []byte         `json:"Document,omitempty"` // the receiver's ring, if it is newer than the sender's
}

// listVoters returns the UUIDs of the members that vote on the successor of doc. If the number of
// owners is even, the owner with the highest UUID has no vote, because an additional voter would
// not tolerate any more failures.
func listVoters(doc ring.Document) []string {
	uuids := activeOwners(doc)
	if n := len(uuids); n > 0 && n%2 == 0 {
		uuids = uuids[:n-1]
	}
	return uuids
}

// activeOwners returns the sorted UUIDs of the owners that are not force-removed. If there is no
// such owner, it returns the remaining members instead, such as those that are joining.
func activeOwners(doc ring.Document) (uuids []string) {
	for _, m := range doc.Members {
		if !m.Dead && (m.Status == ring.StatusMember || m.Status == ring.StatusLeaving) {
			uuids = append(uuids, m.UUID)
		}
	}
	if len(uuids) == 0 {
		uuids = otherMembers(doc, "")
	}
	slices.Sort(uuids)
	return uuids
}

// applyBallot applies a prepare or accept request to the decision on the successor of doc, and
// returns the new state and the response. If the request is granted, the caller must save the new
// state before it sends the response.
func (v acceptorState) applyBallot(doc ring.Document, s ballotRequest) (acceptorState, ballotResponse) {
	parent := doc.Hash()
	switch {
	case s.Version < doc.Version:
		return v, ballotResponse{Reason: "that ring version has already been decided", Document: encodeRing(doc)}
	case s.Version > doc.Version:
		return v, ballotResponse{Reason: fmt.Sprintf("this node still has ring version %d", doc.Version)}
	case s.Parent != parent:
		return v, ballotResponse{Reason: ErrFork.Error()}
	}
	if v.Parent != parent {
		v = acceptorState{Parent: parent} // Discard the state of an earlier decision.
	}
	var granted bool
	a := &v.Acceptor
	if s.Split {
		a = &v.Split
	}
	if s.Value == nil {
		granted = s.Ballot != (paxos.Ballot{}) && a.Prepare(s.Ballot) // The lowest ballot only reads the vote.
	} else if next, err := ring.DecodeDocument(s.Value); err != nil || next.Cluster != doc.Cluster ||
		next.Version != doc.Version+1 || next.Parent != parent ||
		isSplit(doc, next) != s.Split || doc.CheckConsistentTypesOf(next) != nil {
		return v, ballotResponse{Reason: fmt.Sprintf("the proposed ring is not a valid successor of version %d", doc.Version)}
	} else {
		granted = a.Accept(s.Ballot, s.Value)
	}
	reason := ""
	if !granted {
		reason = "another proposal is in progress"
	}
	return v, ballotResponse{Granted: granted, Acceptor: *a, Reason: reason}
}

// checkMajority returns "" if a majority of the voters has sent a report, and otherwise a message
// that names the unreachable members. It includes those without a vote, because a force-removal
// must name them too.
func checkMajority(doc ring.Document, reports map[string]Report) string {
	all := listVoters(doc)
	var unreachable []string
	votes := 0
	for _, m := range doc.Members {
		switch _, responded := reports[m.UUID]; {
		case responded && slices.Contains(all, m.UUID):
			votes++
		case !responded && !m.Dead:
			unreachable = append(unreachable, m.Name)
		}
	}
	if votes >= paxos.Majority(len(all)) {
		return ""
	}
	return fmt.Sprintf("a membership change needs a majority of the %d voting members, but %s cannot be reached; "+
		`start those members, or if they are permanently lost, run "cartwheel cluster remove %s --force"`,
		len(all), strings.Join(unreachable, ", "), strings.Join(unreachable, " "))
}

func encodeRing(doc ring.Document) []byte {
	data, err := doc.Encode()
	if err != nil {
		panic(err) // The ring was validated when it was decoded or created.
	}
	return data
}
