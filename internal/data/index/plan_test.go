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
// an owner that has the write, or have a gap. It may miss the write only if it is uncertain, and a hint of the write is on
// an unreachable member or is for a former owner.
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
		p := planner{ring: r, nVal: n, canWarn: random.IntN(2) == 0, members: make([]memberState, size), rank: func(m int) int { return rank[m] }}
		var holders []int
		var fallbacks []*memberState
		hasFormerOwner := false
		for i, slot := range random.Perm(n)[:n/2+1] {
			owner, fallback := r.Members()[order[slot]].UUID, &p.members[order[n+i]]
			switch random.IntN(5) {
			case 0:
				fallback.hints = []storage.HintedReplica{{Owner: owner}}
				fallbacks = append(fallbacks, fallback)
			case 1:
				fallback.hints = []storage.HintedReplica{{Owner: "former-" + owner}}
				hasFormerOwner = true
			default:
				holders = append(holders, order[slot])
			}
		}
		for m := range p.members {
			p.members[m].ready = true
			switch random.IntN(20) {
			case 0:
				p.members[m] = memberState{isUnreachable: true, problem: "is down"}
			case 1:
				p.members[m].ready = false
				holders = slices.DeleteFunc(holders, func(h int) bool { return h == m })
			case 2:
				p.members[m].unavailable.add(0)
				holders = slices.DeleteFunc(holders, func(h int) bool { return h == m })
			}
		}
		plan := p.plan(false)
		assignments := plan.assignments
		if plan.isUncertain && (!p.canWarn || !slices.ContainsFunc(p.members, func(m memberState) bool { return m.isUnreachable })) {
			t.Fatalf("the plan must not be uncertain in %+v", p)
		}
		mayMiss := hasFormerOwner || slices.ContainsFunc(fallbacks, func(m *memberState) bool { return m.isUnreachable })
		if len(plan.gaps) > 0 || plan.isUncertain && mayMiss {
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

// Each partition has one owner in each zone. The writes during the outage of a zone leave hints for that zone's owners.
func TestPlanCoversZoneOutage(t *testing.T) {
	doc := ring.Document{Cluster: "c", Version: 1, Partitions: 64, N: 3, Tokens: 8}
	for i := range 30 {
		name := fmt.Sprintf("n%02d", i)
		doc.Members = append(doc.Members, ring.Member{UUID: name, Name: name, Zone: fmt.Sprint("z", i%3), Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(doc)
	if err != nil {
		t.Fatal(err)
	}
	p := planner{ring: r, nVal: 3, members: make([]memberState, 30), canWarn: true, rank: func(m int) int { return m }}
	for m, member := range r.Members() {
		if member.Zone != "z2" {
			p.members[m].ready = true
			continue
		}
		p.members[m] = memberState{isUnreachable: true, problem: "is down"}
		for partition := range uint16(64) {
			if r.Owns(m, partition, 3) {
				p.members[0].hints = append(p.members[0].hints, storage.HintedReplica{Owner: member.UUID, Partition: partition})
			}
		}
	}
	if plan := p.plan(false); len(plan.gaps) > 0 || !plan.isUncertain {
		t.Errorf("the plan has the gaps %v, and isUncertain is %v", plan.gaps.Partitions(), plan.isUncertain)
	}
}
