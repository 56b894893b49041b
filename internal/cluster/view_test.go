package cluster

import (
	"testing"

	"cartwheel/ring"
)

func testRing(t *testing.T) *ring.Ring {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 2, Tokens: 16}
	for _, name := range []string{"a", "b", "c"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestUsableRequiresAMemberThatIsUpAndResponds(t *testing.T) {
	r := testRing(t)
	responds := func(member int) bool { return member == 1 }
	for _, c := range []struct {
		desc   string
		view   View
		member int
		want   bool
	}{
		{"up and responding", View{Ring: r, Alive: []bool{true, true, true}, Answers: responds}, 1, true},
		{"up but unresponsive", View{Ring: r, Alive: []bool{true, true, true}, Answers: responds}, 2, false},
		{"responding, but down according to gossip", View{Ring: r, Alive: []bool{true, false, true}, Answers: responds}, 1, false},
		{"up, without a circuit breaker", View{Ring: r, Alive: []bool{true, true, true}}, 2, true},
		{"this node", View{Ring: r, Alive: []bool{false, false, false}, Answers: responds}, 0, true},
	} {
		if got := c.view.Usable(c.member); got != c.want {
			t.Errorf("%s: %v", c.desc, got)
		}
	}
}

// A node accepts a key only if it is an owner and reads would look for the key in that partition.
func TestHoldsRequiresOwnershipAndTheKeysPartition(t *testing.T) {
	r := testRing(t)
	name := ring.Key{Type: "default", Bucket: "b", Key: "k"}.Name()
	p := r.Partition(name)
	owners := r.Preference(p)
	for _, c := range []struct {
		desc      string
		self      int
		partition uint16
		name      string
		n         int
		want      bool
	}{
		{"the first owner", owners[0], p, name, 2, true},
		{"the second owner", owners[1], p, name, 0, true},
		{"the second node with n_val 1", owners[1], p, name, 1, false},
		{"not an owner", owners[2], p, name, 2, false},
		{"not a member", -1, p, name, 2, false},
		{"another partition", owners[0], p ^ 1, name, 3, false},
		{"not a key name", owners[0], r.Partition("x"), "x", 3, false},
	} {
		v := View{Ring: r, Self: c.self}
		if got := v.Holds(r, c.partition, c.name, c.n); got != c.want {
			t.Errorf("%s: %v", c.desc, got)
		}
	}
}

func TestAtReturnsOnlyTheCurrentOrPreviousRing(t *testing.T) {
	first := testRing(t)
	next, err := first.Document().GiveUp("c")
	if err != nil {
		t.Fatal(err)
	}
	second, err := ring.New(next)
	if err != nil {
		t.Fatal(err)
	}
	v := View{Ring: second, Before: first}
	if v.At(1) != first || v.At(2) != second || v.At(3) != nil || (&View{Ring: second}).At(1) != nil {
		t.Error("At returned a ring with the wrong version")
	}
}
