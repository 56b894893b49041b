package checker

import "cartwheel/internal/testkit/e2e"

// plantedBugs are bugs that lose or resurrect data. Each is a kind of bug that Dynamo-style stores
// have had.
var plantedBugs = []plantedBug{
	{
		// A node that has lost its objects restarts its dot counters under the actor id of its
		// previous incarnation. The other nodes then mistake a new write for one that was already
		// replaced.
		//
		// The bug needs a blind write to a key that neither read repair nor anti-entropy has
		// restored yet. All requests therefore go to that node, and it is wiped three times.
		name: "reused-dots",
		edits: []e2e.Edit{
			{File: "node/store.go", Old: `	rand.Read(random[:]) // never fails
`, New: `	rand.Read(random[:])
	copy(random[:], n.dir.Node())
`},
			{File: "vclock/record.go", Old: `		for actor = ids.allocate(); clock.Get(actor) > 0; {
			actor = ids.allocate()
		}
`, New: `		actor = Actor{Run: ids.last.Run, Epoch: 1}
`},
			// Also disable the detection of rollbacks, which would notice the reused dots.
			{File: "storage/apply.go", Old: `r.SetBack(o, s.actors)
`, New: `false, false
`},
		},
		violationKinds: []string{"lost", "stale", "session", "tag", "vanished"},
		nodes:          3, endpoints: []int{2}, duration: "20s", flags: []string{"--workload", "sets,register,session", "--rate", "30"},
		faults: `3 kill n2
			3 wipe n2
			3 start n2
			8 kill n2
			8 wipe n2
			8 start n2
			13 kill n2
			13 wipe n2
			13 start n2`,
		longScenario: true,
	},
	{
		// A hint is deleted when it is sent, instead of when its owner acknowledges it.
		//
		// The bug needs deliveries that fail. Gossip takes 8 s to detect a pause. The load is light
		// and goes to a node other than the one with the hints, so that the latter's circuit
		// breaker stays closed during that time. The third owner is then wiped, and the paused owners are
		// killed, because they would otherwise find the writes in their sockets.
		name: "hint-deleted-early",
		edits: []e2e.Edit{{File: "hintedhandoff/delivery.go", Old: `	c := p.planDelivery(view, page)
`, New: `	c := p.planDelivery(view, page)
	for _, sent := range c.hintsFor {
		for _, i := range sent {
			c.acksNeeded[i] = 0
		}
	}
	p.deleteAcknowledged(ctx, view, c)
`}},
		violationKinds: []string{"lost"},
		nodes:          4, endpoints: []int{3}, duration: "22s", flags: []string{"--workload", "sets,register,counter", "--rate", "1.5"},
		faults: `1 pause n1
			1 pause n2
			8 kill n3
			8 wipe n3
			8 kill n1
			8 kill n2
			8 start n1
			8 start n2
			8 start n3
			12 pause n1
			12 pause n2
			19 kill n3
			19 wipe n3
			19 kill n1
			19 kill n2
			19 start n1
			19 start n2
			19 start n3`,
	},
	{
		// The coordinator replicates the full vector clock but only the last sibling. The other
		// owners then drop the remaining siblings, because the clock covers them.
		name: "dropped-siblings",
		edits: []e2e.Edit{{File: "quorum/put.go", Old: `	m := Merge{Object: p.object, Encoded: p.c.encodeForMerge(p.object), IsLargePut: p.isLarge()}
`, New: `	m := Merge{Object: p.object}
	m.Object.Siblings = m.Object.Siblings[max(0, len(m.Object.Siblings)-1):]
`}},
		violationKinds: []string{"lost", "stale", "session", "vanished"},
		nodes:          3, endpoints: []int{1, 2, 3}, duration: "5s", flags: []string{"--rate", "30"},
		longScenario: true, // TestCheckPassesOnHealthyCluster also runs without faults.
	},
	{
		// A recovering replica responds with "not found", and so does a second replica that missed
		// the writes while it was down. The only node that has the writes is paused, but too
		// briefly to be marked as down.
		name: "read-while-recovering",
		edits: []e2e.Edit{{File: "internal/data/replica/local.go", Old: `		if l.isUnavailable(q.Partition) {
			return vclock.Object{}, recollection{}, errRecovering
		}
		k := storeKey(q.Target)
		o, err = l.store.Get(k)
		// Check again, because this very read may have discovered corruption.
		if l.isUnavailable(q.Partition) {
			return vclock.Object{}, recollection{}, errRecovering
		}
`, New: `		k := storeKey(q.Target)
		o, err = l.store.Get(k)
`}},
		violationKinds: []string{"stale", "session"},
		nodes:          3, endpoints: []int{2, 3}, duration: "12s", flags: []string{"--rate", "30"},
		faults: `0.5 kill n3
			5 kill n2
			5 wipe n2
			5 pause n1
			5 start n2
			5 start n3
			11 resume n1`,
	},
}
