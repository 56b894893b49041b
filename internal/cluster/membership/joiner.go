package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

const (
	// joinerTTL is how long a joiner counts after it has asked. It asks several times a second.
	joinerTTL = 10 * time.Second
	// maxJoiners bounds what requests of strangers make a member remember, and how many come with one change.
	maxJoiners = 64
	// gatherFor is how long a joiner waits for others, so that they come with one change: each change copies.
	gatherFor = 2 * time.Second
	// silentFor is how long a member must be silent before its place is given to another node.
	silentFor = 10 * time.Second
	// startWithin is how long a joining member may be unresponsive before the others continue without it.
	startWithin = 30 * time.Second
)

// joiner is a node that asks to be a member.
type joiner struct {
	Node    cluster.Node  `json:"Node"`
	Replace string        `json:"Replace,omitempty"` // name of the dead member whose place it takes
	Staged  bool          `json:"Staged,omitempty"`  // it waits for an operator
	Waited  time.Duration `json:"Waited,omitempty"`  // since it asked first
	Room    *int64        `json:"Room,omitempty"`    // bytes that its disk has for data; nil: not known
}

// joinAnswer is the answer to cluster.KindJoin, whose request is a joiner.
type joinAnswer struct {
	Refused string `json:"Refused,omitempty"` // why it will never be a member
	Waits   string `json:"Waits,omitempty"`   // for what it waits

	MemberUp bool `json:"MemberUp,omitempty"` // the member that it asks to replace is up
}

// member returns its record in a ring that follows doc.
func (j joiner) member(doc *ring.Document) ring.Member {
	n := j.Node
	m := ring.Member{UUID: n.UUID, Name: n.Name, HTTP: n.HTTP, Peer: n.Peer, Zone: n.Zone, Weight: n.Weight, Status: ring.StatusMember}
	if old := j.predecessor(doc); old != nil {
		// In another zone or with another weight it would own other partitions. So it keeps both, unless it names its own.
		m.Tokens, m.Zone = old.UUID, cmp.Or(m.Zone, old.Zone)
		if m.Weight == 1 {
			m.Weight = old.Weight
		}
	}
	return m
}

// predecessor returns the member whose place j asks for, or nil. That is normally the member that
// --replace names. If an earlier attempt to replace that member is unfinished, it is the node of that
// attempt, so a replacement that has lost its directory can be started again with the same command.
func (j joiner) predecessor(doc *ring.Document) *ring.Member {
	if j.Replace == "" {
		return nil
	}
	named := memberNamed(doc, j.Replace)
	for i, m := range doc.Members {
		joining := m.Status == ring.StatusJoining
		sameName := m.Name == j.Node.Name && m.Tokens != "" && (joining || m.Dead)
		samePlace := named != nil && joining && m.Tokens == cmp.Or(named.Tokens, named.UUID)
		if sameName || samePlace {
			return &doc.Members[i]
		}
	}
	return named
}

// checkAdmission decides whether the node has, or can have, a place in the ring: nil if it is a member or may ask to be one.
func (j joiner) checkAdmission(doc *ring.Document) error {
	switch old := j.predecessor(doc); {
	case Removed(doc, j.Node.UUID):
		return ErrRemoved
	case member(doc, j.Node.UUID):
		return nil
	case memberNamed(doc, j.Node.Name) != nil && j.Replace != j.Node.Name && (old == nil || old.Name != j.Node.Name):
		return ErrNameTaken
	// A node that replaces its own name cannot have mistyped it. If that member is gone, the node simply joins.
	case j.Replace != "" && j.Replace != j.Node.Name && old == nil:
		return unknownMemberError(j.Replace)
	}
	alone := ring.Document{Cluster: doc.Cluster, Version: 1, Partitions: doc.Partitions, N: doc.N, Tokens: doc.Tokens, Members: []ring.Member{j.member(doc)}}
	return alone.Validate()
}

// needsOrder reports whether j has a member's name and waits until an operator tells it to replace that member.
func (j joiner) needsOrder(doc *ring.Document) bool {
	return j.Staged && j.Replace == "" && errors.Is(j.checkAdmission(doc), ErrNameTaken)
}

// Removed reports whether the members have removed a node, gracefully or by force.
func Removed(doc *ring.Document, uuid string) bool {
	return slices.Contains(doc.Removed, uuid) ||
		slices.ContainsFunc(doc.Members, func(m ring.Member) bool { return m.UUID == uuid && m.Dead })
}

func memberNamed(doc *ring.Document, name string) *ring.Member {
	if i := slices.IndexFunc(doc.Members, func(m ring.Member) bool { return m.Name == name }); i >= 0 {
		return &doc.Members[i]
	}
	return nil
}

// joiners is who has asked a member lately, by uuid.
type joiners map[string]struct {
	joiner
	first, last time.Time
}

// ErrJoinRefused is wrapped by the error that ends a node which the cluster will never admit with its current settings.
var ErrJoinRefused = errors.New("this node cannot join the cluster")

// unknownMemberError is a name given with --replace that no member has. It matches [ErrJoinRefused] without repeating its
// text, which the joining node adds to every refusal that it receives.
type unknownMemberError string

func (e unknownMemberError) Error() string {
	return fmt.Sprintf("the cluster has no member named %.80q; correct --replace, or join without it", string(e))
}

func (unknownMemberError) Is(target error) bool { return target == ErrJoinRefused }

var errManyJoin = errors.New("too many nodes are joining at once; this node must wait until some of them have joined")

// note remembers j, if it is not one too many.
func (js joiners) note(j joiner, now time.Time) error {
	js.lately(now)
	known, ok := js[j.Node.UUID]
	if !ok {
		if len(js) >= maxJoiners {
			return errManyJoin
		}
		known.first = now
	}
	known.joiner, known.last = j, now
	js[j.Node.UUID] = known
	return nil
}

// lately returns who has asked within the last seconds, and forgets the others.
func (js joiners) lately(now time.Time) (all []joiner) {
	for uuid, j := range js {
		if now.Sub(j.last) > joinerTTL {
			delete(js, uuid)
			continue
		}
		j.Waited = now.Sub(j.first)
		all = append(all, j.joiner)
	}
	return inOrder(all)
}

// inOrder sorts joiners by uuid; of those whom several members have heard, the one that waited longest stays.
func inOrder(all []joiner) []joiner {
	slices.SortFunc(all, func(a, b joiner) int {
		return cmp.Or(cmp.Compare(a.Node.UUID, b.Node.UUID), cmp.Compare(b.Waited, a.Waited))
	})
	all = slices.CompactFunc(all, func(a, b joiner) bool { return a.Node.UUID == b.Node.UUID })
	return all[:min(len(all), maxJoiners)]
}

// admit returns the change with which those who wait join. silent has for how long each member was not heard. waits says why
// somebody is left out.
func admit(doc ring.Document, waiting []joiner, silent map[string]time.Duration) (c ring.Change, waits string) {
	for _, j := range waiting {
		if j.checkAdmission(&doc) != nil || member(&doc, j.Node.UUID) {
			continue // it is told so when it asks again
		}
		m, more := j.member(&doc), c
		if m.Tokens != "" {
			if old := j.predecessor(&doc); !old.Dead && silent[old.UUID] < silentFor {
				waits = fmt.Sprintf("the old member %s must be down for %s before it is replaced; "+
					"if it is still running, stop the old member first", old.Name, silentFor)
				continue
			}
			if slices.Contains(c.Dead, m.Tokens) {
				waits = fmt.Sprintf("two nodes are trying to replace member %s", j.Replace)
				continue
			}
			more.Dead = append(slices.Clone(c.Dead), m.Tokens)
		}
		more.Join = append(slices.Clone(c.Join), m)
		// One that does not fit keeps nobody else out.
		if _, err := doc.Begin(more); err != nil {
			waits = fmt.Sprintf("node %s cannot join: %v", m.Name, err)
			continue
		}
		c = more
	}
	return c, waits
}

// gathered returns those that need no operator, once nobody of them is new.
func gathered(all []joiner) (ready []joiner, waits string) {
	longest, newest := time.Duration(0), joinerTTL
	for _, j := range all {
		if !j.Staged {
			ready = append(ready, j)
			longest, newest = max(longest, j.Waited), min(newest, j.Waited)
		}
	}
	if len(ready) > 0 && newest < gatherFor && longest < joinerTTL {
		return nil, "the cluster waits a few seconds for more joining nodes, so that it rebalances only once"
	}
	return ready, ""
}
