package membership

import (
	"cmp"
	"fmt"
	"math/bits"
	"strings"
	"testing"

	"cartwheel/ring"
)

// set is a set of nodes, by their numbers.
type set uint8

func (s set) has(i int) bool { return s&(1<<i) != 0 }
func (s set) size() int      { return bits.OnesCount8(uint8(s)) }

// changePlan is a change of the ring, and the key that the search looks at. Nodes have one letter each; "a b" are two.
type changePlan struct {
	members string // before the change
	join    string
	leave   string
	dead    string // they live on, and know nothing of it
	replace bool   // who joins gets the tokens of who leaves
	n       int    // owners of a key; 0: three
	owners  string // of the key: before the change, and after it
	next    string

	// What an operator decides while the change is open, and how many rings after the first one. Nobody waits for the
	// members then.
	meanwhile func(ring.Document) (ring.Document, bool)
	after     uint8
}

func (p changePlan) with(after uint8, meanwhile func(ring.Document) (ring.Document, bool)) changePlan {
	p.after, p.meanwhile = after, meanwhile
	return p
}

func givenUp(name string) func(ring.Document) (ring.Document, bool) {
	return func(d ring.Document) (ring.Document, bool) {
		next, err := d.GiveUp(uuidOf(name))
		return next, err == nil
	}
}

// stop is one version of the ring, and what it means for the key.
type stop struct {
	doc     ring.Document
	members set // that were not given up
	left    set
	ask     set // owners that reads ask
	also    set // the other placement that writes need, while owners change
}

func (s *stop) owners() set { return (s.ask | s.also) & s.members }

// road is the ring versions of a change, as the rule gives them one after the other.
type road struct {
	changePlan
	change    ring.Change
	names     []string // of the nodes
	partition uint16   // of the key
	stops     []stop
}

func uuidOf(name string) string { return "uuid-of-" + name }

func newRoad(t *testing.T, p changePlan) *road {
	t.Helper()
	r := &road{changePlan: p, names: strings.Fields(p.members + " " + p.join)}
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
		if s := r.stop(t, copying); s.ask == r.set(p.owners) && s.also == r.set(p.next) {
			r.stops = []stop{r.stop(t, doc)}
			return r
		}
	}
	t.Fatalf("no partition goes from %s to %s", p.owners, p.next)
	return nil
}

// set returns the nodes with these names.
func (r *road) set(names string) (s set) {
	for i, name := range r.names {
		if strings.Contains(names, name) {
			s |= 1 << i
		}
	}
	return s
}

// stop computes the ring of a document.
func (r *road) stop(t *testing.T, doc ring.Document) stop {
	t.Helper()
	placed, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	named := func(members []int) (s set) {
		for _, m := range members {
			s |= r.set(placed.Members()[m].Name)
		}
		return s
	}
	s := stop{doc: doc, ask: named(placed.Preference(r.partition)[:placed.EffectiveN(0)])}
	if placed.Also() != nil {
		s.also = named(placed.Also().Owners(r.partition, 0))
	}
	for _, m := range doc.Members {
		if !m.Dead {
			s.members |= r.set(m.Name)
		}
		if m.Status == ring.StatusLeft {
			s.left |= r.set(m.Name)
		}
	}
	return s
}

// said is what the members have reported of the newest ring.
type said struct {
	newest                       uint8
	have, drained, copied, clean set
}

func (r *road) reports(s said) map[string]Report {
	reports := map[string]Report{}
	for i, name := range r.names {
		version := r.stops[s.newest].doc.Version
		if !s.have.has(i) {
			version--
		}
		reports[uuidOf(name)] = Report{
			Version: version, Drained: s.drained.has(i), Copied: s.copied.has(i), Clean: s.clean.has(i), Waits: "it has things to do",
		}
	}
	return reports
}

// invited is how many rings come before owners change.
func (r *road) invited() uint8 {
	if len(r.change.Join) > 0 {
		return 1
	}
	return 0
}

// goesOn asks the rule whether the next ring may be decided, and adds that to the road.
func (r *road) goesOn(t *testing.T, s said, wrong flaw) bool {
	t.Helper()
	doc, reports := r.stops[s.newest].doc, r.reports(s)
	var next *ring.Document
	var err error
	switch {
	case s.newest == 0:
		next, _, err = firstRingOfChange(doc, r.change, reports)
	case doc.Invites():
		next, _, err = firstRingOfChange(doc, ring.Change{}, reports)
	case r.after > 0 && s.newest == r.after+r.invited():
		decided, possible := r.meanwhile(doc)
		if !possible {
			t.Fatal("an operator could not decide that")
		}
		next = &decided
	default:
		next, _ = advanceChange(doc, reports)
	}
	if err != nil {
		t.Fatal(err)
	}
	if next == nil {
		return false
	}
	if wrong == noSwitching && next.Stage == ring.StageSwitching {
		after, _ := next.Advance()
		after.Version = next.Version
		next = &after
	}
	if int(s.newest)+1 == len(r.stops) {
		r.stops = append(r.stops, r.stop(t, *next))
	}
	return true
}

// String is the table of the rings that were reached.
func (r *road) String() string {
	var text strings.Builder
	for _, s := range r.stops {
		fmt.Fprintf(&text, "  ring %d: stage %-9q reads ask %s, writes go to %s\n",
			s.doc.Version, s.doc.Stage, r.named(s.ask), r.named(s.ask|s.also))
	}
	return text.String()
}

func (r *road) named(s set) string {
	var names []string
	for i, name := range r.names {
		if s.has(i) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}
