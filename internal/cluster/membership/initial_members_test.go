package membership

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func TestChooseInitialMembers(t *testing.T) {
	for _, c := range []struct {
		name, self, nodes string // uuid:expect, or uuid=name:expect
		want              string // the UUIDs, or a prefix of the reason
	}{
		{"alone", "b", "b:1", "b"},
		{"alone, with a joiner of a lower uuid", "b", "a:1 b:1", "b"},
		{"alone, with a joiner that expects more", "b", "a:3 b:1", "b"},
		{"too few", "a", "a:3 b:3", "found 2 of 3 expected nodes"},
		{"lowest proposes", "a", "c:3 a:3 b:3", "a b c"},
		{"others wait", "b", "c:3 a:3 b:3", "waiting for node a, which has the lowest uuid"},
		{"more than expected: the lowest", "a", "d:3 c:3 a:3 b:3", "a b c"},
		{"the left over waits", "d", "d:3 c:3 a:3 b:3", "waiting for node a, which has the lowest uuid"},
		{"different numbers", "a", "a:3 b:3 c:3 d:2", "node d at d:7000 was started with --expect 2"},
		{"one name for two", "c", "a=x:3 b:3 c=x:3", "two nodes are named x, at a:7000 and c:7000"},
	} {
		t.Run(c.name, func(t *testing.T) {
			heard := map[string]nodeInfo{}
			for _, f := range strings.Fields(c.nodes) {
				var expect int
				uuid, number, _ := strings.Cut(f, ":")
				fmt.Sscan(number, &expect)
				uuid, name, renamed := strings.Cut(uuid, "=")
				if !renamed {
					name = uuid
				}
				heard[uuid] = nodeInfo{Self: cluster.Node{UUID: uuid, Name: name, Peer: uuid + ":7000"}, Expect: expect}
			}
			members, reason := chooseInitialMembers(c.self, heard)
			got := reason
			for _, m := range members {
				got += " " + m.UUID
			}
			got = strings.TrimSpace(got)
			if got != c.want && (members != nil || !strings.HasPrefix(got, c.want)) {
				t.Errorf("chooseInitialMembers(%s of %s) = %q, want %q", c.self, c.nodes, got, c.want)
			}
		})
	}
}

func TestFoundersWithNPerZone(t *testing.T) {
	for founders, want := range map[string]string{ // Each founder is ZONE:N.
		"e:2 e:2 w:2 w:2": "",
		"e:1":             "",
		"e:3":             "only 1 member for --n-per-zone 3",
		"e:3 e:3 E:3":     `the zone "E" of node`,
		"e:2 e:2 :2":      "has no zone",
		"e:2 e:1":         "with --n-per-zone 1, but this node was started with --n-per-zone 2",
		"e:2 e:0":         "without --n-per-zone, but",
		"e:0 e:2":         "this node was started without --n-per-zone",
	} {
		heard, fields := map[string]nodeInfo{}, strings.Fields(founders)
		for i, f := range fields {
			zone, n, _ := strings.Cut(f, ":")
			g := nodeInfo{Self: nodeIdentity(i + 1), Expect: len(fields), NPerZone: int(n[0] - '0')}
			g.Self.Zone = zone
			heard[g.Self.UUID] = g
		}
		if members, reason := chooseInitialMembers(nodeIdentity(1).UUID, heard); (members != nil) != (want == "") || !strings.Contains(reason, want) {
			t.Errorf("%s: got %v and %q, want %q", founders, members, reason, want)
		}
	}
}

// A proposer with an older release does not compare the setting, so the other founders must refuse its ring.
func TestProposalMustHaveNPerZone(t *testing.T) {
	members := []cluster.Node{nodeIdentity(1), nodeIdentity(2)}
	members[0].Zone, members[1].Zone = "east", "east"
	for proposed := range 3 {
		proposer := agreement{self: members[0].UUID, expect: 2, nPerZone: proposed}
		p, reason := proposer.makeProposal(ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: 2, Tokens: 1}, members)
		if p == nil {
			t.Fatal(reason)
		}
		other := agreement{self: members[1].UUID, expect: 2, nPerZone: 2}
		if reason := other.checkProposal(*p); (reason == "") != (proposed == 2) {
			t.Errorf("a proposal with %v: %q", p.Document.CurrentReplication(), reason)
		}
	}
}
