package membership

import (
	"cmp"
	"fmt"
	"math/bits"
	"strings"
	"testing"

	"cartwheel/ring"
)

// nodeSet is a bit set of node indices.
type nodeSet uint8

func (s nodeSet) has(i int) bool { return s&(1<<i) != 0 }
func (s nodeSet) size() int      { return bits.OnesCount8(uint8(s)) }

// changePlan describes a membership change, and the key that the search follows. Each node is one
// letter, and lists are separated by spaces, as in "a b".
type changePlan struct {
	members string // the members before the change
	join    string
	leave   string
	dead    string // force-removed, but still running and unaware of it
	replace bool   // the joining node gets the tokens of the leaving node
	n       int    // n_val; 0 means 3
	owners  string // the key's owners before the change; next has those after it
	next    string

	// intervention is an operator's decision during the change, which does not wait for the
	// members. after is the number of versions of the change that precede it.
	intervention func(ring.Document) (ring.Document, bool)
	after        uint8
}

func (p changePlan) withIntervention(after uint8, intervention func(ring.Document) (ring.Document, bool)) changePlan {
	p.after, p.intervention = after, intervention
	return p
}

func forceRemove(name string) func(ring.Document) (ring.Document, bool) {
	return func(d ring.Document) (ring.Document, bool) {
		next, err := d.GiveUp(uuidOf(name))
		return next, err == nil
	}
}

// ringVersion is one version of the ring, with the key's owners in that version.
type ringVersion struct {
	doc         ring.Document
	members     nodeSet // members that are not force-removed
	left        nodeSet
	readOwners  nodeSet // the owners that serve reads
	otherOwners nodeSet // the second set of owners that writes need during a change
}

func (s *ringVersion) owners() nodeSet { return (s.readOwners | s.otherOwners) & s.members }

// ringSequence holds the ring versions of a change, in the order in which the real rules produce
// them.
type ringSequence struct {
	changePlan
	change    ring.Change
	names     []string // node names by index
	partition uint16   // the key's partition
	versions  []ringVersion
}

func uuidOf(name string) string { return "uuid-of-" + name }

func newRingSequence(t *testing.T, p changePlan) *ringSequence {
	t.Helper()
	r := &ringSequence{changePlan: p, names: strings.Fields(p.members + " " + p.join)}
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 64, N: cmp.Or(p.n, 3), Tokens: 16}
	for _, name := range strings.Fields(p.members) {
		doc.Members = append(doc.Members, ring.Member{UUID: uuidOf(name), Name: name, Weight: 1, Status: ring.StatusMember})
	}
	for _, name := range strings.Fields(p.join) {
		m := ring.Member{UUID: uuidOf(name), Name: name, Weight: 1}
		if p.replace {
			m.Tokens = uuidOf(p.leave)
		}
		r.change.Join = append(r.change.Join, m)
	}
	for _, name := range strings.Fields(p.leave) {
		r.change.Leave = append(r.change.Leave, uuidOf(name))
	}
	for _, name := range strings.Fields(p.dead) {
		r.change.Dead = append(r.change.Dead, uuidOf(name))
	}
	copying, err := doc.Begin(r.change)
	if err != nil {
		t.Fatal(err)
	}
	for ; int(r.partition) < doc.Partitions; r.partition++ {
		if s := r.newVersion(t, copying); s.readOwners == r.parseNodes(p.owners) && s.otherOwners == r.parseNodes(p.next) {
			r.versions = []ringVersion{r.newVersion(t, doc)}
			return r
		}
	}
	t.Fatalf("no partition goes from %s to %s", p.owners, p.next)
	return nil
}

// parseNodes returns the set of the named nodes.
func (r *ringSequence) parseNodes(names string) (s nodeSet) {
	for i, name := range r.names {
		if strings.Contains(names, name) {
			s |= 1 << i
		}
	}
	return s
}

// newVersion computes the members and the key's owners for a ring document.
func (r *ringSequence) newVersion(t *testing.T, doc ring.Document) ringVersion {
	t.Helper()
	placed, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	named := func(members []int) (s nodeSet) {
		for _, m := range members {
			s |= r.parseNodes(placed.Members()[m].Name)
		}
		return s
	}
	s := ringVersion{doc: doc, readOwners: named(placed.Preference(r.partition)[:placed.EffectiveN(0)])}
	if placed.Also() != nil {
		s.otherOwners = named(placed.Also().Owners(r.partition, 0))
	}
	for _, m := range doc.Members {
		if !m.Dead {
			s.members |= r.parseNodes(m.Name)
		}
		if m.Status == ring.StatusLeft {
			s.left |= r.parseNodes(m.Name)
		}
	}
	return s
}

// reportedProgress is what the members have reported for the newest ring.
type reportedProgress struct {
	newest                       uint8
	have, drained, copied, clean nodeSet
}

func (r *ringSequence) buildReports(s reportedProgress) map[string]Report {
	reports := map[string]Report{}
	for i, name := range r.names {
		version := r.versions[s.newest].doc.Version
		if !s.have.has(i) {
			version--
		}
		reports[uuidOf(name)] = Report{
			Version: version, Drained: s.drained.has(i), Copied: s.copied.has(i), Clean: s.clean.has(i), WaitReason: "it has things to do",
		}
	}
	return reports
}

// inviteVersions returns the number of versions that only invite new members, before the owners
// change.
func (r *ringSequence) inviteVersions() uint8 {
	if len(r.change.Join) > 0 {
		return 1
	}
	return 0
}

// tryAdvance reports whether the real rules allow the next ring, and appends that ring to the
// sequence if it is new.
func (r *ringSequence) tryAdvance(t *testing.T, s reportedProgress, omitted omittedRule) bool {
	t.Helper()
	doc, reports := r.versions[s.newest].doc, r.buildReports(s)
	var next *ring.Document
	var err error
	switch {
	case s.newest == 0:
		next, _, err = firstRingOfChange(doc, r.change, reports)
	case doc.Invites():
		next, _, err = firstRingOfChange(doc, ring.Change{}, reports)
	case r.after > 0 && s.newest == r.after+r.inviteVersions():
		decided, possible := r.intervention(doc)
		if !possible {
			t.Fatal("an operator could not decide that")
		}
		next = &decided
	default:
		next, _ = advanceChange(doc, reports, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if next == nil {
		return false
	}
	if omitted == noSwitching && next.Stage == ring.StageSwitching {
		after, _ := next.Advance()
		after.Version = next.Version
		next = &after
	}
	if int(s.newest)+1 == len(r.versions) {
		r.versions = append(r.versions, r.newVersion(t, *next))
	}
	return true
}

// String returns a table of the ring versions that were reached.
func (r *ringSequence) String() string {
	var text strings.Builder
	for _, s := range r.versions {
		fmt.Fprintf(&text, "  ring %d: stage %-9q reads ask %s, writes go to %s\n",
			s.doc.Version, s.doc.Stage, r.formatNodes(s.readOwners), r.formatNodes(s.readOwners|s.otherOwners))
	}
	return text.String()
}

func (r *ringSequence) formatNodes(s nodeSet) string {
	var names []string
	for i, name := range r.names {
		if s.has(i) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}
