package propsync

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// newView returns the view of the member n0, in a ring whose members have their names as UUIDs.
func newView(t *testing.T, stage ring.Stage, members ...ring.Member) *cluster.View {
	t.Helper()
	for i := range members {
		m := &members[i]
		m.UUID, m.Name, m.Weight = fmt.Sprint("n", i), fmt.Sprint("n", i), 1
	}

	r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: 3, Tokens: 8, Stage: stage, Members: members})
	if err != nil {
		t.Fatal(err)
	}
	return &cluster.View{Ring: r}
}

func TestOnlyMembersThatStoreDataMustConfirmAChange(t *testing.T) {
	member, joining := ring.Member{Status: ring.StatusMember}, ring.Member{Status: ring.StatusJoining}
	removed, removedJoiner := member, joining
	removed.Dead, removedJoiner.Dead = true, true

	for stage, want := range map[ring.Stage][]string{ring.StageNone: {"n2"}, ring.StageCopying: {"n2", "n4"}} {
		v := newView(t, stage, member, member, member, removed, joining, removedJoiner)
		if got := otherMembersExcept(v, []string{"n1"}); !slices.Equal(got, want) {
			t.Errorf("in the stage %q, the change waits for %v, want %v", stage, got, want)
		}
	}
}

func TestOnlyOwnerOfAZoneCanWriteAloneWithALocalQuorum(t *testing.T) {
	east, west := ring.Member{Status: ring.StatusMember, Zone: "east"}, ring.Member{Status: ring.StatusMember, Zone: "west"}
	v := newView(t, ring.StageNone, east, east, west)

	for w, want := range map[string]error{"quorum": nil, "local_quorum": props.ErrUnconfirmed} {
		table, err := props.NewTable(props.Config{Node: "n0", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
		if err != nil {
			t.Fatal(err)
		}
		c, err := props.ParseChange("", "b", []byte(`{"props":{"w":"`+w+`"}}`))
		if err != nil {
			t.Fatal(err)
		}

		if err := checkInForce(v, table.Set().After(c), c, []string{"n1"}); !errors.Is(err, want) {
			t.Errorf("with w=%s, got %v, want %v", w, err, want)
		}
	}
}
