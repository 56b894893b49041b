package dataloss

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// Scope says which of a member's copies are affected.
type Scope struct {
	All        bool     `json:"all,omitempty"` // all records and all hints
	Hints      bool     `json:"hints,omitempty"`
	Partitions []uint16 `json:"partitions,omitempty"` // ascending; the member's own records there
	NVal       int      `json:"n_val,omitempty"`      // if set, only buckets with this n_val are affected
}

// Copies are the copies that one member has lost.
type Copies struct {
	Member string `json:"member"` // uuid
	Name   string `json:"name"`
	Scope  Scope  `json:"scope"`
}

// Severity says how sure it is that data is lost.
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
	Text     string   `json:"text,omitempty"` // says what is lost; empty if Severity is None
}

// writeQuorum is the least that a bucket's properties require before a write is acknowledged.
type writeQuorum struct {
	nVal   int
	copies int // distinct nodes
	owners int // how many of these nodes must be owners; the others may be fallback nodes
}

// quorumOf resolves a bucket's properties for a ring that has room for the given number of replicas.
func quorumOf(b props.Properties, replicas int) writeQuorum {
	resolve := func(q props.Quorum) int {
		switch q {
		case props.Majority:
			return replicas/2 + 1
		case props.All:
			return replicas
		}
		return min(int(q), replicas)
	}
	// A delete uses rw in place of w.
	q := writeQuorum{nVal: b.NVal, owners: resolve(b.PW)}
	copies := func(w props.Quorum) int { return max(resolve(w), resolve(b.EffectiveDW(w))) }
	q.copies = max(1, min(copies(b.W), copies(b.RW)), resolve(b.NodeConfirms), q.owners)
	if !b.SloppyQuorum {
		q.owners = q.copies
	}
	return q
}

// Assess returns what the cluster loses when the copies in lost disappear, given that the copies in
// earlier are already gone. Losses that earlier causes alone are not reported again.
//
// buckets has the properties in use. A request that asks for fewer copies than its bucket requires
// (w=1) has accepted the risk, and is not considered.
//
// Until a membership change is complete, every write has its full quorum among the previous owners and
// their fallbacks. So that placement decides, and joining members do not count.
func Assess(r *ring.Ring, buckets []props.Properties, earlier, lost []Copies) Risk {
	a := assessment{ring: r, nodes: map[string]bool{}, affected: map[string]bool{}}
	for _, m := range r.Members() {
		a.nodes[m.UUID] = m.Status != ring.StatusJoining
		a.hasLeft = a.hasLeft || m.Status == ring.StatusLeft
	}
	for i, c := range slices.Concat(earlier, lost) {
		a.affected[c.Member] = true
		// A member that has been removed may have had hints.
		if counts, member := a.nodes[c.Member]; counts || !member {
			a.nodes[c.Member] = true
			a.copies = append(a.copies, lostCopies{Copies: c, isNew: i >= len(earlier)})
		}
	}
	for _, counts := range a.nodes {
		if counts {
			a.size++
		}
	}
	var quorums []writeQuorum
	for _, b := range buckets {
		quorums = append(quorums, quorumOf(b, len(previousOwners(r, 0, b.NVal))))
	}
	slices.SortFunc(quorums, func(x, y writeQuorum) int {
		return cmp.Or(cmp.Compare(x.nVal, y.nVal), cmp.Compare(x.copies, y.copies), cmp.Compare(x.owners, y.owners))
	})
	var worst result
	for _, q := range slices.Compact(quorums) {
		if res := a.forQuorum(q); res.severity > worst.severity {
			worst = res
		}
	}
	return worst.risk()
}

type lostCopies struct {
	Copies
	isNew bool
}

type assessment struct {
	ring   *ring.Ring
	nodes  map[string]bool // by uuid: whether the node's copies count toward a write quorum
	size   int             // how many nodes count
	copies []lostCopies    // of the nodes that count

	affected map[string]bool // the nodes that have lost copies, including joining members

	hasLeft bool // a member has left, and may still have hints for the owners, however few these are
}

// result describes the partitions with the highest severity for one write quorum.
type result struct {
	quorum     writeQuorum
	severity   Severity
	partitions int
	names      []string
}

func (a *assessment) forQuorum(q writeQuorum) result {
	res := result{quorum: q}
	for p := range a.ring.Partitions() {
		severity, names := a.forPartition(uint16(p), q)
		if severity > res.severity {
			res = result{quorum: q, severity: severity}
		}
		if severity == res.severity && severity > None {
			res.partitions++
			res.names = slices.Compact(slices.Sorted(slices.Values(append(res.names, names...))))
		}
	}
	return res
}

// forPartition returns the severity for one partition, and the names of the members involved.
func (a *assessment) forPartition(p uint16, q writeQuorum) (Severity, []string) {
	owners := previousOwners(a.ring, p, q.nVal)
	hasFallbacks := q.owners < q.copies && (a.size > q.nVal || a.hasLeft)
	lostRecords, lostHints := map[string]string{}, map[string]string{} // names by uuid
	var ownerIsNew, fallbackIsNew bool
	for _, c := range a.copies {
		if c.Scope.NVal != 0 && c.Scope.NVal != q.nVal {
			continue
		}
		i, member := a.ring.Index(c.Member)
		_, inScope := slices.BinarySearch(c.Scope.Partitions, p)
		switch isOwner := member && slices.Contains(owners, i); {
		case isOwner && (c.Scope.All || inScope):
			lostRecords[c.Member], ownerIsNew = c.Name, ownerIsNew || c.isNew
		case !isOwner && hasFallbacks && (c.Scope.All || c.Scope.Hints):
			lostHints[c.Member], fallbackIsNew = c.Name, fallbackIsNew || c.isNew
		}
	}
	var names []string
	for _, name := range lostRecords {
		names = append(names, name)
	}
	if ownerIsNew && len(lostRecords) == len(owners) && !a.nextOwnerSurvives(p, q.nVal) {
		return Certain, names
	}
	for _, name := range lostHints {
		names = append(names, name)
	}
	if (ownerIsNew || fallbackIsNew) && len(lostRecords) >= q.owners && len(names) >= q.copies {
		return Possible, names
	}
	return None, nil
}

// previousOwners returns the owners from before the open membership change, if there is one.
func previousOwners(r *ring.Ring, p uint16, nVal int) []int {
	if r.Stage() == ring.StageSwitching {
		return r.Also().Owners(p, nVal)
	}
	return r.Preference(p)[:r.EffectiveN(nVal)]
}

// nextOwnerSurvives reports whether a next owner has finished copying, and still has its replica.
func (a *assessment) nextOwnerSurvives(p uint16, nVal int) bool {
	return a.ring.Stage() == ring.StageSwitching && slices.ContainsFunc(a.ring.Preference(p)[:a.ring.EffectiveN(nVal)], func(i int) bool {
		return !a.affected[a.ring.Members()[i].UUID]
	})
}

func (res result) risk() Risk {
	where := fmt.Sprintf("%d partitions", res.partitions)
	if res.partitions == 1 {
		where = "1 partition"
	}
	names := strings.Join(res.names, ", ")
	switch res.severity {
	case Certain:
		if res.quorum.nVal > len(res.names) { // the ring has fewer members than that
			return Risk{Certain, fmt.Sprintf("the only replicas of %s are on %s", where, names)}
		}
		return Risk{Certain, fmt.Sprintf("the only replicas of %s (n_val=%d) are on %s", where, res.quorum.nVal, names)}
	case Possible:
		needs := "only 1 node"
		if res.quorum.copies > 1 {
			needs = fmt.Sprintf("%d nodes", res.quorum.copies)
		}
		return Risk{Possible, fmt.Sprintf("acknowledged writes in %s may exist only on %s, because a write (n_val=%d) is acknowledged when it has reached %s",
			where, names, res.quorum.nVal, needs)}
	}
	return Risk{}
}
