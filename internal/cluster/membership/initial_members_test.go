package membership

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/cluster"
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
