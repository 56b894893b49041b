package quorum

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cartwheel/ring"
)

// startRandomChange lets some of six nodes join or leave, and returns the members that can coordinate a write.
func (c *testCluster) startRandomChange(rnd *rand.Rand) (serving []*testNode) {
	statuses := []ring.Status{ring.StatusMember, ring.StatusJoining, ring.StatusLeaving}
	doc := c.ring.Document()
	doc.Stage = ring.StageCopying
	for i := range doc.Members {
		if i > 0 {
			doc.Members[i].Status = statuses[rnd.IntN(len(statuses))]
		}
		if doc.Members[i].Status != ring.StatusJoining {
			serving = append(serving, c.nodes[i])
		}
	}

	c.setRing(doc)
	return serving
}

// countNextCopies returns the nodes on which a list after the switch can find the test key, and the hints for it that
// the change awaits.
func (c *testCluster) countNextCopies(next []int) (nodes, awaitedHints int) {
	for _, n := range c.nodes {
		hasCopy := slices.Contains(next, n.index) && !n.object(testKey).Missing()
		for _, owner := range next {
			if n.hint(c.nodes[owner], testKey).Missing() {
				continue
			}
			if hasCopy && c.ring.AwaitsHintsFor(owner) {
				awaitedHints++
			}
			hasCopy = true
		}

		if hasCopy {
			nodes++
		}
	}
	return nodes, awaitedHints
}

// A write of the copying stage is on a quorum of distinct nodes that lists use after the switch. If the change raises the
// quorum, it is on the lower quorum, and the hints that the change awaits make up the difference.
func TestNextOwnersVoteOnDistinctNodes(t *testing.T) {
	hinted := 0
	for seed := range uint64(1500) {
		runCluster(t, 6, 2+int(seed%4), func(t *testing.T, c *testCluster) {
			rnd := rand.New(rand.NewPCG(seed, 2))
			serving := c.startRandomChange(rnd)
			writer := serving[rnd.IntN(len(serving))]
			for _, n := range c.nodes {
				if n != writer && rnd.IntN(2) == 0 {
					c.takeDown(n)
				}
			}

			o := sloppyOptions(c.ring.N())
			o.W, o.DW, o.Timeout = LevelQuorum, LevelQuorum, 5*time.Second
			partition := c.ring.Partition(testKey.Name())
			current, next := c.ring.ReadOwners(partition, 0), c.ring.Also().Owners(partition, 0)

			up := 0
			for _, m := range c.ring.Candidates(partition) {
				if writer.coordinator.view().Alive[m] {
					up++
				}
			}

			_, err := writer.put("v", o)
			if hasCurrentQuorum := up > len(current)/2; hasCurrentQuorum != (err == nil) {
				t.Errorf("seed %d: with %d nodes up for %d owners, the error is %v", seed, up, len(current), err)
			}
			if err != nil {
				return
			}

			nodes, awaitedHints := c.countNextCopies(next)
			if nodes <= min(len(current), len(next))/2 || nodes+awaitedHints <= len(next)/2 {
				t.Errorf("seed %d: the owners change from %v to %v, with copies on %d nodes and %d awaited hints", seed, current, next, nodes, awaitedHints)
			}
			if slices.ContainsFunc(next, func(m int) bool { return c.nodes[m].object(testKey).Missing() }) {
				hinted++
			}
		})
	}

	if hinted < 300 {
		t.Errorf("only %d writes have missed a next owner", hinted)
	}
}

// Two nodes of the zone a vote among its three owners, but the four next owners need three votes.
func TestRetiringZoneWritesWithoutTheNextOwners(t *testing.T) {
	runTwoZones(t, func(t *testing.T, c *testCluster, a, b []*testNode) {
		c.startLeaving(a...)
		c.takeDown(slices.Concat(a[2:], b)...)

		_, err := a[0].put("v", zoneOptions(LevelLocalQuorum))
		mustSucceed(t, err)
	})
}
