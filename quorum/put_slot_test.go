package quorum

import (
	"fmt"
	"testing"
)

// The receipt counts a slot as durable only if the node that fills it has fsynced the write. That
// node is the owner once it has acknowledged, and its fallback until then.
func TestDurableFollowsNodeThatFillsSlot(t *testing.T) {
	type answer struct{ hint, synced, fails bool }
	fallback := Receipt{Replicas: 1, Fallbacks: 1, Durable: 1}
	for name, test := range map[string]struct {
		answers []answer
		want    Receipt
	}{
		"fallback, then owner without sync": {[]answer{{hint: true, synced: true}, {}}, Receipt{Replicas: 1, Primaries: 1}},
		"owner without sync, then fallback": {[]answer{{}, {hint: true, synced: true}}, Receipt{Replicas: 1, Primaries: 1}},
		"fallback without sync, then owner": {[]answer{{hint: true}, {synced: true}}, Receipt{Replicas: 1, Primaries: 1, Durable: 1}},
		"fallback, and the owner fails":     {[]answer{{hint: true, synced: true}, {fails: true}}, fallback},
		"two fallbacks, one syncs":          {[]answer{{hint: true}, {hint: true, synced: true}}, fallback},
		"a fallback that fails":             {[]answer{{hint: true, fails: true}, {}}, Receipt{Replicas: 1, Primaries: 1}},
	} {
		p := &putCore{dotAssigned: true, sloppy: true, route: route{owners: []int{0}}}
		p.slots = []writeSlot{{owner: 0, primary: ackPending, pendingHints: 2}}
		for _, a := range test.answers {
			w := WriteReply{Durable: a.synced}
			if a.fails {
				w = WriteReply{Err: &RefusedError{Reason: Failed}}
			}
			p.slots[0].recordReply(putCall{hint: a.hint}, w)
		}
		test.want.N = 1
		tally := p.tallyPlacement(p.slots, p.quorums)
		if got := tally.toReceipt(); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// A write needs its quorums in both placements. Members 0, 1 and 2 serve reads, and votes has one
// character per member.
func TestTallyOfBothPlacements(t *testing.T) {
	for _, test := range []struct {
		proves string
		other  []int
		w, pw  Level
		votes  string // a: acknowledged, h: hinted, x: refused, '.': pending
		want   string
	}{
		{"no replies", []int{1, 2, 3}, 2, 0, "....", "pending"},
		{"members of both placements have it", []int{1, 2, 3}, 2, 0, ".aa.", "met"},
		{"one half in each is enough for neither", []int{3, 4, 5}, 2, 0, "a..a..", "pending"},
		{"a quorum in each", []int{3, 4, 5}, 2, 0, "aa.aa.", "met"},
		{"the owners that reads ask alone are not enough", []int{1, 2, 3}, 2, 0, "aa..", "pending"},
		{"nor are the others", []int{1, 2, 3}, 2, 0, ".a.a", "pending"},
		{"fails in the other placement", []int{1, 2, 3}, 2, 0, "aaxx", "failed W 1/2"},
		{"fails among the owners that serve reads", []int{1, 2, 3}, 2, 0, "xaxa", "failed W 1/2"},
		{"a hint fills its slot in both", []int{1, 2, 3}, 2, 0, ".ah.", "met"},
		{"and is no primary in either", []int{1, 2, 3}, 2, 2, "aahx", "failed PW 1/2"},
		{"a symbolic level is resolved per placement", []int{0}, LevelAll, 0, "aaa", "met"},
		{"so does a quorum of more owners", []int{0, 1, 2, 3, 4}, LevelQuorum, 0, "aa...", "pending"},
		{"a number is limited to the owners that there are", []int{0}, 3, 0, "aaa", "met"},
	} {
		o := Options{N: 5, W: test.w, PW: test.pw, Sloppy: true}
		p := putCore{dotAssigned: true, sloppy: true, route: route{owners: []int{0, 1, 2}, other: newOtherPlacement([]int{0, 1, 2}, test.other, o)}}
		var err error
		if p.quorums, err = o.resolveWriteQuorums(o.N, 3); err != nil {
			t.Fatal(err)
		}
		for _, m := range p.route.writeOwners() {
			s := writeSlot{owner: m, primary: ackPending}
			switch test.votes[m] {
			case 'a':
				s.primary = ackReceived
			case 'h':
				s.primary, s.hinted = ackFailed, true
			case 'x':
				s.primary = ackFailed
			}
			p.slots = append(p.slots, s)
		}
		s, result := p.countVotes(p.slots)
		got := result.String()
		if result == quorumFailed {
			got += fmt.Sprintf(" %s %d/%d", s.level, s.got, s.want)
		}
		if got != test.want {
			t.Errorf("%s: %s of %v is %s, want %s", test.proves, test.votes, test.other, got, test.want)
		}
	}
}
