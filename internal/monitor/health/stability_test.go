package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func reporting(name string, s Stability) Member {
	return Member{Name: name, Alive: true, Report: &Report{Stability: &s}}
}

// stabilityWarnings returns the descriptions of the crashes and flaps, without the window.
func stabilityWarnings(t *testing.T, members []Member) (got []string) {
	t.Helper()
	for _, risk := range Risks(Cluster{Members: members}) {
		if risk.Kind != KindCrashes && risk.Kind != KindFlaps {
			continue
		}

		before, after, hasWindow := strings.Cut(risk.What, " in the last 30 minutes")
		if risk.State != Warning || !hasWindow {
			t.Errorf("%+v is not a warning about the last 30 minutes", risk)
		}
		got = append(got, risk.Kind+": "+before+after)
	}
	return got
}

func TestRepeatedOutagesAreWarnings(t *testing.T) {
	type counts = map[string]int
	older := Member{Name: "old", Alive: true, Report: &Report{}}

	for name, test := range map[string]struct {
		members []Member
		want    []string
	}{
		"counts just below the limits": {
			members: []Member{older, reporting("a", Stability{Crashes: 2, Flaps: counts{"old": 4}, Restarts: counts{"old": 4}})},
		},
		"crashes": {
			members: []Member{reporting("b", Stability{Crashes: 20}), reporting("a", Stability{Crashes: 3, Restarts: counts{"b": 21}})},
			want:    []string{"crashes: a has crashed 3 times", "crashes: b has crashed 20 times"},
		},
		"graceful restarts": {
			members: []Member{reporting("a", Stability{Restarts: counts{"b": 20}}), reporting("b", Stability{})},
		},
		"restarts of members without a count of their own": {
			members: []Member{
				older, {Name: "down"},
				reporting("a", Stability{Restarts: counts{"old": 5, "down": 2}}),
				reporting("b", Stability{Restarts: counts{"old": 4, "down": 9}}),
			},
			want: []string{"crashes: down has restarted 9 times", "crashes: old has restarted 5 times"},
		},
		"one link, whose ends have different counts": {
			members: []Member{reporting("a", Stability{Flaps: counts{"b": 5}}), reporting("b", Stability{Flaps: counts{"a": 6}})},
			want:    []string{"flaps: a has lost contact with other members (b) 6 times"},
		},
		"an older member that only the others observe": {
			members: []Member{older, reporting("a", Stability{Flaps: counts{"old": 5}}), reporting("b", Stability{Flaps: counts{"old": 5}})},
			want:    []string{"flaps: old has lost contact with other members (a, b) 5 times"},
		},
		"a partition names its smaller side": {
			members: []Member{
				reporting("a", Stability{Flaps: counts{"d": 39, "e": 39}}),
				reporting("b", Stability{Flaps: counts{"d": 39, "e": 39}}),
				reporting("c", Stability{Flaps: counts{"d": 39, "e": 39}}),
				reporting("d", Stability{Flaps: counts{"a": 39, "b": 39, "c": 39}}),
				reporting("e", Stability{Flaps: counts{"a": 39, "b": 39, "c": 39}}),
			},
			want: []string{
				"flaps: d has lost contact with other members (a, b, c) 39 times",
				"flaps: e has lost contact with other members (a, b, c) 39 times",
			},
		},
	} {
		if got := stabilityWarnings(t, test.members); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestManyUnstableMembersAreSummarized(t *testing.T) {
	var members []Member
	for i := range 8 {
		members = append(members, reporting(fmt.Sprint("n", i), Stability{Crashes: 3}))
	}

	got := stabilityWarnings(t, members)
	if len(got) != 5 || got[4] != "crashes: n4 has crashed 3 times, and the same problem affects 3 more" {
		t.Errorf("got %q", got)
	}
}
