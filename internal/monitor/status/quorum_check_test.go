package status

import (
	"math/bits"
	"strings"
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// parseMembers returns one member for each word, which is a zone's letter and optional marks.
func parseMembers(words []string) []ring.Member {
	statuses := map[string]ring.Status{"joining": ring.StatusJoining, "leaving": ring.StatusLeaving, "left": ring.StatusLeft}

	var members []ring.Member
	for _, word := range words {
		member := ring.Member{Zone: word[:1], Status: ring.StatusMember, Dead: strings.Contains(word, "removed")}
		for mark, status := range statuses {
			if strings.Contains(word, mark) {
				member.Status = status
			}
		}
		members = append(members, member)
	}
	return members
}

func TestQuorumCheck(t *testing.T) {
	total := func(n int) ring.Replication { return ring.Replication{N: n} }
	perZone := ring.Replication{N: 3, PerZone: true}

	for _, test := range []struct {
		name         string
		replication  ring.Replication
		side, beyond string // The first member of side runs the check, and reaches only that side.
		failure      string
	}{
		{"healthy", total(3), "a a a a a", "", ""},
		{"isolated", total(3), "a", "a a a a", "1 of the 5 members of the cluster can vote in its requests, and it needs 2"},
		{"first node of a cold start", total(3), "a", "a a", "1 of the 3"},
		{"dead majority", total(3), "a a", "a a a", ""},
		{"too few for N=5", total(5), "a a", "a a a", "needs 3"},
		{"isolated with N=1", total(1), "a", "a a", "needs 2"},
		{"cluster of one", total(3), "a", "", ""},
		{"survivor of two", total(3), "a", "a", ""},
		{"N exceeds the cluster", total(7), "a a", "a", ""},
		{"even split", total(6), "a a a", "b b b", ""},
		{"smaller site", total(3), "a a", "b b b", ""},
		{"cut between zones", perZone, "a a a", "b b b c c c", ""},
		{"zone of one", perZone, "a", "b b b", ""},
		{"isolated in its zone", perZone, "a b b b", "a a", "1 of the 3 members of zone a"},
		{"joining members are not needed", total(3), "a", "a:joining a:joining", ""},
		{"joining members do not help", total(3), "a a:joining", "a a", "1 of the 3"},
		{"connected while joining", total(3), "a:joining a a", "a", ""},
		{"isolated while joining", total(3), "a:joining", "a a", "0 of the 2"},
		{"leaving members still vote", total(3), "a a:leaving", "a a", ""},
		{"former members are not needed", total(3), "a", "a a:left a:removed", ""},
	} {
		side := strings.Fields(test.side)
		members := parseMembers(strings.Fields(test.side + " " + test.beyond))
		isReachable := func(member int) bool { return member > 0 && member < len(side) }

		err := checkQuorum(members, test.replication, 0, isReachable)
		if (err == nil) != (test.failure == "") || err != nil && !strings.Contains(err.Error(), test.failure) {
			t.Errorf("%s: got %v, want the failure %q", test.name, err, test.failure)
		}
	}
}

// An overload can open every circuit breaker, although all members still respond to probes.
func TestQuorumCheckIgnoresCircuitBreakers(t *testing.T) {
	doc := ring.Document{Cluster: "00000000-0000-4000-8000-000000000009", Version: 1, Partitions: 2, N: 3, Tokens: 1}
	for _, digit := range []string{"1", "2", "3"} {
		uuid := "00000000-0000-4000-8000-00000000000" + digit
		doc.Members = append(doc.Members, ring.Member{UUID: uuid, Name: "n" + digit, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}

	view := new(quorum.View)
	view.Ring = r
	view.Alive = []bool{true, true, true}
	view.Answers = func(int) bool { return false }

	monitor := Monitor{cfg: Config{View: func() *quorum.View { return view }}}
	if err := monitor.CheckQuorum(); err != nil {
		t.Error(err)
	}
}

// This test covers every partition into two sides, for clusters of one to nine members.
func TestQuorumCheckProperties(t *testing.T) {
	all := parseMembers(strings.Fields("a b a:joining a b:leaving a b:left b a"))

	for size := 1; size <= len(all); size++ {
		for n := 1; n <= 7; n++ {
			for side := range uint(1) << size {
				checkPartition(t, all[:size], ring.Replication{N: n}, side)
				checkPartition(t, all[:size], ring.Replication{N: n, PerZone: true}, side)
			}
		}
	}
}

// checkPartition checks the properties for one partition. side has a bit for each member on one side.
func checkPartition(t *testing.T, members []ring.Member, replication ring.Replication, side uint) {
	passes := func(self int, reachable uint) bool {
		return checkQuorum(members, replication, self, func(i int) bool { return reachable>>i&1 == 1 }) == nil
	}
	require := func(holds bool, property string) {
		if !holds {
			t.Fatalf("%d members, %v, side %b: it is not true that %s", len(members), replication, side, property)
		}
	}

	zones, servedZones := map[string]bool{}, map[string]bool{}
	for self, member := range members {
		own := side
		if side>>self&1 == 0 {
			own = side ^ (1<<len(members) - 1)
		}

		zones[member.Zone] = true
		if !passes(self, own) {
			continue
		}
		servedZones[member.Zone] = true

		hasThreeVotersPerZone := len(members) >= 8
		require(!hasThreeVotersPerZone || bits.OnesCount(own) > 1, "an isolated node fails")
		for other := range members {
			require(passes(self, own|1<<other), "a repaired link never fails a node")
		}
	}

	require(len(servedZones) > 0, "some node passes")
	require(!replication.PerZone || len(servedZones) == len(zones), "some node passes in every zone")
}
