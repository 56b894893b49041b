package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/ring"
	"cartwheel/storage"
)

// A write fills a majority of its slots with owners or with hints. Whatever else happens to the members, a plan must read
// an owner that has the write.
func TestPlanSeesEveryAcknowledgedWrite(t *testing.T) {
	const size = 7
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 3, Tokens: 8}
	for i := range size {
		doc.Members = append(doc.Members, ring.Member{UUID: fmt.Sprint("uuid-", i), Name: fmt.Sprint("n", i), Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	random, order, complete := rand.New(rand.NewPCG(1, 2)), r.Preference(0), 0
	for range 20_000 {
		n, rank := 1+random.IntN(4), random.Perm(size)
		p := planner{ring: r, nVal: n, members: make([]memberState, size), rank: func(m int) int { return rank[m] }}
		var holders []int
		for i, slot := range random.Perm(n)[:n/2+1] {
			owner, fallback := r.Members()[order[slot]].UUID, &p.members[order[n+i]]
			switch random.IntN(5) {
			case 0:
				fallback.hints = []storage.HintedReplica{{Owner: owner}}
			case 1:
				fallback.hints = []storage.HintedReplica{{Owner: "former-" + owner}}
			default:
				holders = append(holders, order[slot])
			}
		}
		for m := range p.members {
			p.members[m].ready = true
			switch random.IntN(20) {
			case 0:
				p.members[m] = memberState{isUnreachable: true}
			case 1:
				p.members[m].ready = false
				holders = slices.DeleteFunc(holders, func(h int) bool { return h == m })
			case 2:
				p.members[m].unavailable.add(0)
				holders = slices.DeleteFunc(holders, func(h int) bool { return h == m })
			}
		}
		assignments, missing := p.plan(false)
		if missing > 0 {
			continue
		}
		complete++
		if !slices.ContainsFunc(holders, func(m int) bool { return assignments[m].partitions.has(0) && !p.members[m].isUnreachable }) {
			t.Fatalf("n_val %d, order %v: the plan %v misses the holders %v in %+v", n, order, assignments, holders, p.members)
		}
	}
	if complete < 5000 {
		t.Errorf("only %d plans are complete", complete)
	}
}
