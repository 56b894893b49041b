package sim

import (
	"strings"
	"testing"
	"time"
)

func seconds(start, end int64) span { return span{time.Unix(start, 0), time.Unix(end, 0)} }

func dropAt(bucket string, at int64) []bucketDrop {
	return []bucketDrop{{seconds(at, at+1), bucket, time.Unix(at, 0)}}
}

// wantViolation requires a violation that contains want, or none if want is empty.
func wantViolation(t *testing.T, name string, violations []string, want string) {
	t.Helper()
	if got := strings.Join(violations, "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("%s: got the violations %q, want %q", name, got, want)
	}
}

func TestCheckLocks(t *testing.T) {
	hold := func(token uint64, from, until int64) lockHold {
		return lockHold{seconds(from-1, from), time.Unix(until, 0), token}
	}
	for _, c := range []struct {
		name   string
		second lockHold
		drops  []bucketDrop
		want   string
		exempt int
	}{
		{"in turn", hold(6, 20, 21), nil, "", 0},
		{"overlap", hold(6, 18, 21), nil, "two clients", 0},
		{"repeated token", hold(5, 22, 23), nil, "did not rise", 0},
		{"lower token after a drop", hold(4, 22, 23), dropAt("locks", 16), "did not rise", 0},
		{"dropped while held", hold(6, 18, 21), dropAt("locks", 16), "", 1},
		{"drop unnoticed for a lease", hold(6, 18, 21), dropAt("locks", 11), "two clients", 0},
		{"drop after the overlap began", hold(6, 18, 21), dropAt("locks", 19), "two clients", 0},
		{"drop of another bucket", hold(6, 18, 21), dropAt("documents", 16), "two clients", 0},
	} {
		violations, exempt := checkLocks([]lockHold{hold(5, 10, 20), c.second}, c.drops)
		if wantViolation(t, c.name, violations, c.want); exempt != c.exempt {
			t.Errorf("%s: got %d exemptions, want %d", c.name, exempt, c.exempt)
		}
	}
}

func TestCheckElements(t *testing.T) {
	type history = elementHistory
	plain := func(*history) {}
	replacing := func(h *history) { h.writes[1].replaces = []int{0} }
	latestWins := func(h *history) { h.latestWins = true }
	dropped := func(h *history) { h.drops = dropAt("documents", 15) }
	expiring := func(h *history) { h.writes[0].ttl = 15 * time.Second }
	// Session a writes 0 with a quorum, and session b then writes 1 with w=1. The responses come at 10 s, 20 s and so on.
	for _, c := range []struct {
		name, session string
		change        func(*history)
		responses     [][]int
		want          string
	}{
		{"own write", "a", plain, [][]int{{0}, {0, 1}}, ""},
		{"own write missing", "a", plain, [][]int{{1}}, "misses the element 0"},
		{"failed write missing", "a", func(h *history) { h.writes[0].isAcked = false }, [][]int{{}}, ""},
		{"read goes back", "c", plain, [][]int{{}, {1}, {0}}, "misses the element 1"},
		{"replaced", "a", replacing, [][]int{{1}}, ""},
		{"replacement missing too", "a", replacing, [][]int{{}}, "misses the element 0"},
		{"replaced value returns", "a", replacing, [][]int{{0}, {1}, {0, 1}}, "seen the removal"},
		{"later sibling wins", "a", latestWins, [][]int{{1}}, ""},
		{"earlier sibling wins", "b", latestWins, [][]int{{0}}, "misses the element 1"},
		{"expired", "a", expiring, [][]int{{0}, {}}, ""},
		{"expired early", "a", expiring, [][]int{{}}, "misses the element 0"},
		{"expired late", "a", expiring, [][]int{{0}, {0}}, "had expired"},
		{"missing before a drop", "a", dropped, [][]int{{}}, "misses the element 0"},
		{"written after a drop", "b", func(h *history) { h.drops = dropAt("documents", 2) }, [][]int{{}}, "misses the element 1"},
		{"back after a drop", "a", dropped, [][]int{{0}, {}, {0}}, "seen the removal"},
		{"revived", "a", func(h *history) { dropped(h); h.revivals = []span{seconds(25, 26)} }, [][]int{{0}, {}, {0}}, ""},
		{"query without the w=1 write", "", plain, [][]int{{0, 1}, {0}}, ""},
		{"query without the quorum write", "", plain, [][]int{{1}}, "misses the element 0"},
	} {
		key := documentBucket.Key("k")
		h := history{writes: []elementWrite{
			{span: seconds(1, 2), session: "a", key: key, isAcked: true, isMajority: true},
			{span: seconds(3, 4), session: "b", key: key, isAcked: true},
		}}
		for i, elements := range c.responses {
			h.observations = append(h.observations, observation{seconds(int64(10*i+9), int64(10*i+10)), c.session, "a read", key, elements})
		}
		c.change(&h)
		violations, _ := h.check()
		wantViolation(t, c.name, violations, c.want)
	}
}

func TestCompareCopy(t *testing.T) {
	for _, c := range []struct {
		name               string
		got, before, after []int
		want               string
		exempt             int
	}{
		{"equal", []int{1}, []int{1}, []int{1}, "", 0},
		{"missed write", nil, []int{1}, []int{1}, "key k has []", 0},
		{"missed delete", []int{1}, nil, nil, "key k has [1]", 0},
		{"one expiry", nil, []int{1}, nil, "", 0},
		{"two expiries", []int{2}, []int{1, 2}, nil, "", 1},
	} {
		differences, exempt := compareCopy(map[string][]int{"k": c.got}, map[string]shown{"k": {elements: c.before}}, map[string]shown{"k": {elements: c.after}})
		if wantViolation(t, c.name, differences, c.want); exempt != c.exempt {
			t.Errorf("%s: got %d exemptions, want %d", c.name, exempt, c.exempt)
		}
	}
}
