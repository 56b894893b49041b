package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// viewOf returns a view in which all members are up. Each zone has three members.
func viewOf(t *testing.T, members int, edit func(*ring.Document)) *cluster.View {
	t.Helper()
	doc := ring.Document{Cluster: "c", Version: 2, Parent: strings.Repeat("ab", 32), Partitions: 1, N: 3, Tokens: 16}
	for i := range members {
		name := fmt.Sprint("n", i)
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Zone: fmt.Sprint("z", i/3), Weight: 1, Status: ring.StatusMember})
	}
	edit(&doc)

	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	return &cluster.View{Ring: r, Alive: slices.Repeat([]bool{true}, members)}
}

func unchangedRing(*ring.Document) {}

// fakeOwners receives the items of a restore.
type fakeOwners struct {
	failing []string // these members fail the first attempt
	isBusy  bool     // no member has room for a sorted batch

	mu             sync.Mutex
	stored, missed []string
}

func (o *fakeOwners) Send(_ context.Context, member string, _ []cluster.Item) ([]bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(o.failing, member); i >= 0 {
		o.failing = slices.Delete(slices.Clone(o.failing), i, i+1)
		return []bool{false}, errors.New("the disk has failed")
	}

	o.stored = append(o.stored, member)
	return []bool{true}, nil
}

func (o *fakeOwners) sendSorted(ctx context.Context, member string, _ uint64, items []cluster.Item) (bool, error) {
	if o.isBusy {
		return false, nil
	}
	_, err := o.Send(ctx, member, items)
	return err == nil, err
}

func (o *fakeOwners) noteMissed(member string, _ uint16) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.missed = append(o.missed, member)
}

// restoreItem sends one item to every member of the view before. Afterwards the node has the view after.
func (o *fakeOwners) restoreItem(t *testing.T, before, after *cluster.View, n int) error {
	r := pageRestore{Service: New(Config{
		View: func() *cluster.View { return after }, Throttled: o, SendSorted: o.sendSorted, Missed: o.noteMissed,
	})}

	members := len(before.Alive)
	d := &delivery{items: slices.Repeat([][]cluster.Item{{{Name: "k"}}}, members), isSorted: true, wasSorted: make([]bool, members)}
	err := r.sendToOwners(t.Context(), before, 0, n, d)

	slices.Sort(o.missed)
	return err
}

func TestRestoreNeedsAMajorityOfEveryGroupThatServesReads(t *testing.T) {
	replacement := func(d *ring.Document) {
		d.Stage = ring.StageCopying
		d.Members[0].Status, d.Members[3].Status = ring.StatusLeaving, ring.StatusJoining
	}
	perZone := func(d *ring.Document) { d.Replication = ring.Replication{N: 3, PerZone: true} }
	removedZone := func(d *ring.Document) {
		perZone(d)
		d.Stage = ring.StageCopying
		for i := range 3 {
			d.Members[i].Status, d.Members[i].Dead = ring.StatusLeaving, true
		}
	}

	for name, c := range map[string]struct {
		members, n int
		edit       func(*ring.Document)
		failing    []string
		wantsError bool
	}{
		"one of three owners":      {3, 3, unchangedRing, []string{"n0"}, false},
		"two of three owners":      {3, 3, unchangedRing, []string{"n0", "n1"}, true},
		"one of two owners":        {2, 2, unchangedRing, []string{"n0"}, true},
		"one in each placement":    {4, 3, replacement, []string{"n0", "n3"}, false},
		"two current owners":       {4, 3, replacement, []string{"n0", "n1"}, true},
		"two next owners":          {4, 3, replacement, []string{"n1", "n3"}, true},
		"two in a zone":            {6, 6, unchangedRing, []string{"n0", "n1"}, false},
		"two in a zone with its N": {6, 3, perZone, []string{"n0", "n1"}, true},
		"one in each zone":         {6, 3, perZone, []string{"n0", "n3"}, false},
		"a force-removed zone":     {9, 3, removedZone, []string{"n0", "n1", "n2"}, false},
	} {
		for _, isBusy := range []bool{false, true} {
			view := viewOf(t, c.members, c.edit)
			owners := &fakeOwners{failing: c.failing, isBusy: isBusy}

			if err := owners.restoreItem(t, view, view, c.n); (err != nil) != c.wantsError {
				t.Errorf("%s, busy %t: the error is %v", name, isBusy, err)
			}
			if !slices.Equal(owners.missed, c.failing) || len(owners.stored) != c.members-len(c.failing) {
				t.Errorf("%s, busy %t: %v have stored the item, and %v are marked for repair", name, isBusy, owners.stored, owners.missed)
			}
		}
	}
}

func TestRestoreSendsNothingToAnOwnerThatIsDown(t *testing.T) {
	view := viewOf(t, 3, unchangedRing)
	view.Alive[1] = false

	var owners fakeOwners
	if err := owners.restoreItem(t, view, view, 3); err != nil || !slices.Equal(owners.missed, []string{"n1"}) {
		t.Errorf("%v are marked for repair, and the error is %v", owners.missed, err)
	}
}

// A new owner may have copied the partition before the item arrived.
func TestRestoreFailsIfTheOwnersChangeMeanwhile(t *testing.T) {
	before := viewOf(t, 3, unchangedRing)
	otherNVal := viewOf(t, 3, unchangedRing)
	otherNVal.Placement++

	for name, after := range map[string]*cluster.View{
		"the ring": viewOf(t, 3, func(d *ring.Document) { d.Version++ }),
		"an n_val": otherNVal,
	} {
		if err := new(fakeOwners).restoreItem(t, before, after, 3); err == nil {
			t.Errorf("%s has changed, and the restore succeeds", name)
		}
	}
}
