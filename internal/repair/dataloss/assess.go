package dataloss

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/base/humanize"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Scope describes which part of a member's data is affected.
type Scope struct {
	All        bool     `json:"all,omitempty"` // all records and all hints
	Hints      bool     `json:"hints,omitempty"`
	Partitions []uint16 `json:"partitions,omitempty"` // the member's replicas of these partitions, in ascending order
	NVal       int      `json:"n_val,omitempty"`      // if set, only buckets with this n_val are affected
}

// Copies describes the replicas and hints that one member has lost.
type Copies struct {
	Member string `json:"member"` // UUID
	Name   string `json:"name"`
	Scope  Scope  `json:"scope"`
}

// Severity is the degree of certainty that data has been lost.
type Severity int

// The severities, in ascending order.
const (
	None     Severity = iota
	Possible          // recent writes may have reached only the affected members
	Certain           // the affected members had the only replicas
)

// Risk is the result of [Assess].
type Risk struct {
	Severity Severity `json:"severity,omitempty"`
	Text     string   `json:"text,omitempty"` // describes the loss; empty if Severity is None
}

// writeQuorum is the minimum that a bucket's properties require before a write is acknowledged.
type writeQuorum struct {
	nVal     int    // as it is stored
	replicas int    // the number that nVal stands for
	nodes    int    // number of distinct nodes
	owners   int    // how many of these nodes must be owners; the others may be fallback nodes
	zone     string // if set, only the nodes of this zone count
	isNext   bool   // zone refers to the members' zones after the membership change in progress
	perZone  bool   // N counts per zone, so writes are local without asking for it
}

// quorumOf computes a bucket's write quorum, given the number of owners that each of its keys has
// in the ring.
func quorumOf(b props.Properties, replicas int) writeQuorum {
	nodes, owners := b.SmallestWriteQuorum(replicas) // assessLocalWrites covers the smaller quorums of the zones.
	return writeQuorum{nVal: b.NVal, nodes: nodes, owners: owners}
}

// Assess returns the risk of data loss if the data in lost disappears, given that the data in
// earlier is already gone. A loss that earlier causes by itself is not reported again.
//
// buckets holds the properties in use. A request with a lower quorum than its bucket's (such as
// w=1) has accepted the risk, and is not considered.
//
// Until a membership change is complete, every write has its full quorum among the previous owners
// and their fallback nodes. Assess therefore uses that placement, and does not count joining
// members.
func Assess(r *ring.Ring, buckets []props.Properties, earlier, lost []Copies) Risk {
	return newAssessment(r, earlier, lost).assess(buckets)
}

func newAssessment(r *ring.Ring, earlier, lost []Copies) *assessment {
	a := &assessment{ring: r, nodes: map[string]bool{}, affected: map[string]bool{}}
	a.previousN = r.Document().CurrentReplication()
	for _, m := range r.Members() {
		a.nodes[m.UUID] = m.Status != ring.StatusJoining
		a.hasLeft = a.hasLeft || m.Status == ring.StatusLeft
	}
	for i, c := range slices.Concat(earlier, lost) {
		a.affected[c.Member] = true
		// A member that has been removed may have had hints.
		if counts, member := a.nodes[c.Member]; counts || !member {
			a.nodes[c.Member] = true
			a.losses = append(a.losses, memberLoss{Copies: c, isNew: i >= len(earlier)})
		}
	}
	for _, counts := range a.nodes {
		if counts {
			a.size++
		}
	}
	return a
}

func (a *assessment) assess(buckets []props.Properties) Risk {
	var quorums []writeQuorum
	var nVals []int
	for _, b := range buckets {
		owners := len(previousOwners(a.ring, 0, b.NVal))
		q := quorumOf(b, owners)
		q.replicas = a.previousN.Count(b.NVal, a.ring.DefaultNVal())
		if a.previousN.PerZone && !b.Consistent { // assessLocalWrites covers everything but the loss of all replicas.
			q.nodes, q.owners = owners, owners
		}
		quorums, nVals = append(quorums, q), append(nVals, b.NVal)
	}
	next, err := a.ring.Document().GiveUp(a.removing...)
	a.rollsBack = err == nil && next.MustRollBackFor(slices.Compact(slices.Sorted(slices.Values(nVals))))
	slices.SortFunc(quorums, func(x, y writeQuorum) int {
		return cmp.Or(cmp.Compare(x.replicas, y.replicas), cmp.Compare(x.nVal, y.nVal), cmp.Compare(x.nodes, y.nodes), cmp.Compare(x.owners, y.owners))
	})
	var worst finding
	for _, q := range slices.Compact(quorums) {
		if res := a.assessQuorum(q); res.severity > worst.severity {
			worst = res
		}
	}
	if worst.severity == None {
		worst = a.assessLocalWrites(buckets)
	}
	return worst.toRisk()
}

// memberLoss is the data that one member has lost. isNew is false for an earlier loss.
type memberLoss struct {
	Copies
	isNew bool
}

// assessment holds the inputs of one call of Assess.
type assessment struct {
	ring   *ring.Ring
	nodes  map[string]bool // by UUID: whether the node counts toward a write quorum
	size   int             // how many nodes count
	losses []memberLoss    // the losses of the nodes that count

	previousN ring.Replication // the cluster's N before any membership change in progress
	affected  map[string]bool  // the nodes that have lost data, including joining members

	// hasLeft is true if a member has left. It may still store hints, however few members remain.
	hasLeft bool
	// removing has the members whose removal can still be avoided. It is empty if the loss has happened.
	removing []string
	// rollsBack is true if the membership change in progress will be rolled back, which discards the next owners' copies.
	rollsBack bool
}

// A finding describes the partitions with the highest severity for one write quorum.
type finding struct {
	quorum     writeQuorum
	severity   Severity
	partitions int
	names      []string
}

// assessQuorum assesses all partitions for one write quorum, and returns the most severe finding.
func (a *assessment) assessQuorum(q writeQuorum) finding {
	res := finding{quorum: q}
	for p := range a.ring.Partitions() {
		severity, names := a.assessPartition(uint16(p), previousOwners(a.ring, uint16(p), q.nVal), q)
		res.add(q, severity, names)
	}
	return res
}

// add includes the result for one more partition.
func (res *finding) add(q writeQuorum, severity Severity, names []string) {
	if severity > res.severity {
		*res = finding{quorum: q, severity: severity}
	}
	if severity == res.severity && severity > None {
		res.partitions++
		res.names = slices.Compact(slices.Sorted(slices.Values(append(res.names, names...))))
	}
}

// assessPartition returns the severity for one partition and write quorum, and the names of the
// members involved.
func (a *assessment) assessPartition(p uint16, owners []int, q writeQuorum) (Severity, []string) {
	hasFallbacks := q.owners < q.nodes && (a.size > q.replicas || a.hasLeft)
	lostRecords, lostHints := map[string]string{}, map[string]string{} // names by UUID
	var ownerIsNew, fallbackIsNew bool
	for _, c := range a.losses {
		if c.Scope.NVal != 0 && c.Scope.NVal != q.nVal {
			continue
		}
		i, member := a.ring.Index(c.Member)
		if q.zone != "" && member && coverage.MemberZone(a.ring.Members()[i], q.isNext) != q.zone {
			continue
		}
		_, inScope := slices.BinarySearch(c.Scope.Partitions, p)
		switch isOwner := member && slices.Contains(owners, i); {
		case isOwner && (c.Scope.All || inScope):
			lostRecords[c.Member], ownerIsNew = c.Name, ownerIsNew || c.isNew
		case !isOwner && hasFallbacks && (c.Scope.All || c.Scope.Hints):
			lostHints[c.Member], fallbackIsNew = c.Name, fallbackIsNew || c.isNew
		}
	}
	names := slices.Collect(maps.Values(lostRecords))
	if len(lostRecords) == len(owners) {
		if survives := a.nextOwnerSurvives(p, q.nVal); ownerIsNew && !survives || survives && a.rollsBack {
			return Certain, names
		}
	}
	names = slices.AppendSeq(names, maps.Values(lostHints))
	if (ownerIsNew || fallbackIsNew) && len(lostRecords) >= q.owners && len(names) >= q.nodes {
		return Possible, names
	}
	return None, nil
}

// previousOwners returns the owners of a partition. During a membership change, it returns the
// owners from before the change.
func previousOwners(r *ring.Ring, p uint16, nVal int) []int {
	if r.Stage() == ring.StageSwitching {
		return r.Also().Owners(p, nVal)
	}
	return r.ReadOwners(p, nVal)
}

// nextOwnerSurvives reports whether a member that owns partition p after the membership change in
// progress has finished copying, and is not affected by the loss.
func (a *assessment) nextOwnerSurvives(p uint16, nVal int) bool {
	return a.ring.Stage() == ring.StageSwitching && slices.ContainsFunc(a.ring.ReadOwners(p, nVal), func(i int) bool {
		return !a.affected[a.ring.Members()[i].UUID]
	})
}

// toRisk converts the finding to a Risk with a description for operators.
func (res finding) toRisk() Risk {
	where := humanize.Plural(res.partitions, "partition")
	names := strings.Join(res.names, ", ")
	switch res.severity {
	case Certain:
		if res.quorum.replicas > len(res.names) { // The ring has fewer members than n_val.
			return Risk{Certain, fmt.Sprintf("the only replicas of %s are on %s", where, names)}
		}
		return Risk{Certain, fmt.Sprintf("the only replicas of %s (n_val=%d) are on %s", where, res.quorum.replicas, names)}
	case Possible:
		needs := "only 1 node"
		if res.quorum.nodes > 1 {
			needs = fmt.Sprintf("%d nodes", res.quorum.nodes)
		}
		if res.quorum.zone != "" {
			needs += " in zone " + res.quorum.zone
			if !res.quorum.perZone {
				needs += " if it uses local_quorum"
			}
		}
		return Risk{Possible, fmt.Sprintf("acknowledged writes in %s may exist only on %s, because a write (n_val=%d) is acknowledged when it has reached %s",
			where, names, res.quorum.replicas, needs)}
	}
	return Risk{}
}
