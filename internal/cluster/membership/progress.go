package membership

import (
	"cmp"
	"fmt"
	"slices"

	"cartwheel/internal/cluster/plan"
	"cartwheel/ring"
)

// Report is what a member says of a ring version that all members are to leave behind. It is the answer to
// cluster.KindDone.
type Report struct {
	Version uint64 `json:"Version"` // of the ring that the member has
	Drained bool   `json:"Drained"` // nothing that began here under an older version is under way, writes in the store's queue included
	Copied  bool   `json:"Copied"`  // since all had drained, it has got everything that each present owner of its next partitions has
	Clean   bool   `json:"Clean"`   // it has no copies that others own, and if it has left, no hints either
	NVals   uint64 `json:"NVals"`   // a hash of the n_vals that it knows: by these it decides what it has to get
	Lacks   int64  `json:"Lacks"`   // about how many keys it has still to copy
	Waits   string `json:"Waits"`   // for what, in words for the operator; "" if for nothing

	Incidents uint64 `json:"Incidents,omitempty"` // a digest of the open incidents that it knows (package dataloss); 0 from older versions
	// JoinerHints counts the hints that it stores for joining members that are not dead. It is read after Drained.
	JoinerHints int64 `json:"JoinerHints,omitempty"`

	Disk *plan.Disk `json:"Disk,omitempty"` // nil: not known
}

// follow decides whether an open change can go on: it returns the document that comes next, or what that waits for. Both
// are empty if no change is open. reports has what each member says now, by uuid.
//
//	stage        goes on when every member that is not dead
//	copying      has drained, and has copied since all had
//	switching    has drained, and has delivered its hints for joining members
//	none         has drained and is clean; then those who have left are removed
func follow(doc ring.Document, reports map[string]Report) (next *ring.Document, waits string) {
	after, open := doc.Advance()
	if !open {
		return nil, ""
	}
	if waits = cmp.Or(absent(doc, reports), unready(doc, reports), undelivered(doc, reports)); waits != "" {
		return nil, waits
	}
	return &after, ""
}

// undelivered names a member whose hints for joining members keep the stage switching from ending, or returns "".
//
// While the next owners copy, a hint on the coordinator can count for one of them (see package quorum). In a cluster that
// grows, such a write is on fewer nodes than a write quorum of the next ring, on which the rule about data loss relies.
func undelivered(doc ring.Document, reports map[string]Report) string {
	for _, m := range doc.Members {
		if hints := reports[m.UUID].JoinerHints; hints > 0 && !m.Dead && doc.Stage == ring.StageSwitching {
			return fmt.Sprintf("member %s still has hints to deliver to joining members (%d)", m.Name, hints)
		}
	}
	return ""
}

// begin decides whether a change may begin now: it returns its first document, or what that waits for.
func begin(doc ring.Document, c ring.Change, reports map[string]Report) (next *ring.Document, waits string, err error) {
	if _, open := doc.Advance(); open {
		return nil, "another membership change is in progress", nil
	}
	if waits = cmp.Or(absent(doc, reports), unready(doc, reports)); waits != "" {
		return nil, waits, nil
	}
	first, err := doc.Begin(c)
	if len(c.Join) > 0 {
		first, err = doc.Invite(c) // no write may need a member that is still starting
	}
	if err != nil {
		return nil, "", err
	}
	return &first, "", nil
}

// giveUp returns the ring in which these members are dead as well, nil if they are, or what it waits for: nobody waits for
// them.
func giveUp(doc ring.Document, dead []string, reports map[string]Report) (next *ring.Document, waits string, err error) {
	given, err := doc.GiveUp(dead...)
	if err != nil || slices.EqualFunc(doc.Members, given.Members, func(a, b ring.Member) bool { return a.Dead == b.Dead }) {
		return nil, "", err
	}
	doc.Members = given.Members
	return &given, undrained(doc, reports), nil
}

// undrained returns why not all members have drained the version of doc, "" if they have. No other ring follows before, or
// members would go by rings that are no neighbours.
func undrained(doc ring.Document, reports map[string]Report) string {
	doc.Stage = ring.StageSwitching // which waits for nothing else
	return unready(doc, reports)
}

// absent names a member that does not answer, "" if all do. What the others report may be waiting for it.
// Released commands search the refusal of a change for "does not answer", so keep these words here and in unready.
func absent(doc ring.Document, reports map[string]Report) string {
	for _, m := range doc.Members {
		if _, answered := reports[m.UUID]; !answered && !m.Dead {
			return fmt.Sprintf("member %s does not answer", m.Name)
		}
	}
	return ""
}

// unready returns why not all members have done what the version after doc waits for, "" if they have.
func unready(doc ring.Document, reports map[string]Report) string {
	// A member that has not drained is named first: the others only wait for it.
	if doc.Stage != ring.StageSwitching {
		if why := undrained(doc, reports); why != "" {
			return why
		}
	}
	// The member with most to copy is the one that all wait for.
	lacksMore := func(a, b ring.Member) int { return cmp.Compare(reports[b.UUID].Lacks, reports[a.UUID].Lacks) }
	for _, m := range slices.SortedStableFunc(slices.Values(doc.Members), lacksMore) {
		r, answered := reports[m.UUID]
		switch {
		case m.Dead:
		case !answered:
			return fmt.Sprintf("member %s does not answer", m.Name)
		case r.Version != doc.Version:
			return fmt.Sprintf("member %s still has ring version %d instead of %d", m.Name, r.Version, doc.Version)
		case !r.Drained, doc.Stage == ring.StageCopying && !r.Copied, doc.Stage == ring.StageNone && !r.Clean:
			return fmt.Sprintf("member %s: %s", m.Name, r.Waits)
		case doc.Stage == ring.StageNone && !r.Copied:
			// Who was clean before all had drained may have got something since, like a late hint.
			return fmt.Sprintf("member %s still has to confirm that it holds no more data for other members", m.Name)
		}
	}
	return ""
}

// drained reports whether every member that is not dead has drained the version. Only what a member copies after that
// has all writes of those who went by an older version. Besides, all know the same n_vals then. An n_val changes while its
// bucket is empty, so what is written under a later one goes to the next owners as well, and need not be copied.
func drained(doc ring.Document, reports map[string]Report) bool {
	nvals := map[uint64]bool{}
	for _, m := range doc.Members {
		r := reports[m.UUID]
		if m.Dead {
			continue
		}
		if nvals[r.NVals] = true; r.Version != doc.Version || !r.Drained || len(nvals) > 1 {
			return false
		}
	}
	return true
}
