package membership

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/paxos"
	"cartwheel/ring"
)

// ballotFile is what this node has promised and accepted about the ring that follows its own.
const ballotFile = "ballot.json"

// vote is an acceptor of the ring that follows the one with the hash Parent.
type vote struct {
	Parent   string         `json:"Parent"`
	Acceptor paxos.Acceptor `json:"Acceptor"`
	Alone    paxos.Acceptor `json:"Alone,omitzero"` // of one with which some go on alone
}

// ballotStep is the request of cluster.KindBallot.
type ballotStep struct {
	Version uint64       `json:"Version"` // of the ring that is to be followed
	Parent  string       `json:"Parent"`  // its hash
	Ballot  paxos.Ballot `json:"Ballot"`
	Value   []byte       `json:"Value,omitempty"` // to be accepted: the encoded next ring; none: promise
	Alone   bool         `json:"Alone,omitempty"` // it is about a ring with which some go on alone
}

// ballotAnswer is the answer to it.
type ballotAnswer struct {
	Granted  bool           `json:"Granted"`
	Acceptor paxos.Acceptor `json:"Acceptor"`           // after the step
	Why      string         `json:"Why,omitempty"`      // not
	Document []byte         `json:"Document,omitempty"` // a later ring than the asker's
}

// voters returns the uuids of those who decide what follows doc. An even number of owners tolerates no more silent ones
// than one less does, so then the highest uuid has no vote.
func voters(doc ring.Document) []string {
	uuids := living(doc)
	if n := len(uuids); n > 0 && n%2 == 0 {
		uuids = uuids[:n-1]
	}
	return uuids
}

// living returns the uuids of the owners that are not dead, in order. If all are dead, the members that join stand in.
func living(doc ring.Document) (uuids []string) {
	for _, m := range doc.Members {
		if !m.Dead && (m.Status == ring.StatusMember || m.Status == ring.StatusLeaving) {
			uuids = append(uuids, m.UUID)
		}
	}
	if len(uuids) == 0 {
		uuids = others(doc, "")
	}
	slices.Sort(uuids)
	return uuids
}

// cast takes a step of the decision what follows doc, and returns the vote after it. The answer may leave when the vote is
// on the disk.
func (v vote) cast(doc ring.Document, s ballotStep) (vote, ballotAnswer) {
	parent := doc.Hash()
	switch {
	case s.Version < doc.Version:
		return v, ballotAnswer{Why: "that ring version has already been decided", Document: encodeRing(doc)}
	case s.Version > doc.Version:
		return v, ballotAnswer{Why: fmt.Sprintf("this node still has ring version %d", doc.Version)}
	case s.Parent != parent:
		return v, ballotAnswer{Why: ErrFork.Error()}
	}
	if v.Parent != parent {
		v = vote{Parent: parent} // of an earlier decision
	}
	var granted bool
	a := &v.Acceptor
	if s.Alone {
		a = &v.Alone
	}
	if s.Value == nil {
		granted = a.Prepare(s.Ballot)
	} else if next, err := ring.DecodeDocument(s.Value); err != nil || next.Cluster != doc.Cluster || next.Version != doc.Version+1 || next.Parent != parent ||
		goesAlone(doc, next) != s.Alone {
		return v, ballotAnswer{Why: fmt.Sprintf("the proposed ring is not a valid successor of version %d", doc.Version)}
	} else {
		granted = a.Accept(s.Ballot, s.Value)
	}
	why := ""
	if !granted {
		why = "another proposal is in progress"
	}
	return v, ballotAnswer{Granted: granted, Acceptor: *a, Why: why}
}

// minority returns why those who answer cannot decide what follows doc, "" if they can.
func minority(doc ring.Document, reports map[string]Report) string {
	all := voters(doc)
	var silent []string
	for _, m := range doc.Members {
		if _, answered := reports[m.UUID]; !answered && slices.Contains(all, m.UUID) {
			silent = append(silent, m.Name)
		}
	}
	if len(all)-len(silent) >= paxos.Majority(len(all)) {
		return ""
	}
	return fmt.Sprintf("a membership change needs a majority of the %d voting members, but %s cannot be reached; "+
		`start those members, or if they are permanently lost, run "cartwheel cluster remove %s --force"`,
		len(all), strings.Join(silent, ", "), strings.Join(silent, " "))
}

func encodeRing(doc ring.Document) []byte {
	data, err := doc.Encode()
	if err != nil {
		panic(err) // it was decoded, or validated when it was made
	}
	return data
}
