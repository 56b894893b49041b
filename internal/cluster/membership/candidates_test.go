package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
)

func TestCandidatesBounds(t *testing.T) {
	c, now := candidates{self: nodeInfo{Self: nodeIdentity(2)}, others: map[string]candidate{}}, time.Unix(1, 0)
	h := hello{From: nodeInfo{Self: nodeIdentity(1), Incarnation: 1, Expect: 3}}
	for i := range 3 * maxCandidates {
		h.Known = append(h.Known, nodeInfo{Self: cluster.Node{UUID: fmt.Sprint("stranger-", i), Peer: "h:1"}, Expect: 3})
	}
	h.Known[0].Self.Name = strings.Repeat("x", maxTextBytes+1)
	c.recordHello(h, now)
	if len(c.others) != maxCandidates {
		t.Errorf("%d candidates, want %d", len(c.others), maxCandidates)
	}
	if _, ok := c.others["stranger-0"]; ok {
		t.Error("a candidate with an oversized name was recorded")
	}
	c.dropExpired(now.Add(candidateTTL + time.Second))
	if len(c.others) != 0 {
		t.Errorf("%d candidates stay for ever", len(c.others))
	}
}

// Only direct contact makes a candidate count. A second-hand report only provides an address to
// try.
func TestCandidatesNeedDirectContact(t *testing.T) {
	now := time.Unix(1000, 0)
	g := func(i int, life uint64) nodeInfo {
		return nodeInfo{Self: nodeIdentity(i), Incarnation: life, Expect: 3}
	}
	for _, c := range []struct {
		name  string
		notes []hello // received one second apart
		heard string  // the resulting contacts, as UUID/incarnation
		twin  string
	}{
		{"itself alone", nil, "uuid-02/1", ""},
		{"direct contact", []hello{{From: g(1, 5)}}, "uuid-01/5 uuid-02/1", ""},
		{"second-hand report", []hello{{From: g(1, 5), Known: []nodeInfo{g(3, 6)}}}, "uuid-01/5 uuid-02/1", ""},
		{"restarted node with an outdated report", []hello{{From: g(3, 7)}, {From: g(1, 5), Known: []nodeInfo{g(3, 6)}}}, "uuid-01/5 uuid-02/1 uuid-03/7", ""},
		{"report of this node", []hello{{From: g(1, 5), Known: []nodeInfo{g(2, 1)}}}, "uuid-01/5 uuid-02/1", ""},
		{"report of another incarnation of this node", []hello{{From: g(1, 5), Known: []nodeInfo{g(2, 9)}}}, "uuid-01/5 uuid-02/1", nodeIdentity(2).Peer},
		{"hello from another incarnation of this node", []hello{{From: g(2, 9)}}, "uuid-02/1", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			k, at := candidates{self: g(2, 1), others: map[string]candidate{}}, now
			for _, h := range c.notes {
				k.recordHello(h, at)
				at = at.Add(time.Second)
			}
			var heard []string
			for uuid, g := range k.recentContacts(at) {
				heard = append(heard, fmt.Sprintf("%s/%d", uuid, g.Incarnation))
			}
			slices.Sort(heard)
			if got := strings.Join(heard, " "); got != c.heard || k.duplicateAddr != c.twin {
				t.Errorf("contacts %s, duplicate at %q; want %s, %q", got, k.duplicateAddr, c.heard, c.twin)
			}
			if later := k.recentContacts(at.Add(candidateTTL)); len(later) != 1 {
				t.Errorf("later it still counts %d nodes", len(later))
			}
		})
	}
}
