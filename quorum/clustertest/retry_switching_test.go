package clustertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func isSwitching(m *nodetest.Node) bool { return m.View().Ring.Stage() == ring.StageSwitching }

// splitDuringReturnToTotalN cuts two zones apart when only the first has switched to a total N.
func splitDuringReturnToTotalN(env *nodetest.Env) (ahead, behind []*nodetest.Node) {
	nodes := env.StartCluster(4, func(c *node.Config) {
		c.NPerZone = 2
		c.Zone = map[bool]string{true: "east", false: "west"}[c.Name <= "n2"]
	})
	env.AwaitInSync(nodes)

	east, west := nodes[:2], nodes[2:]
	for _, a := range east {
		for _, b := range west {
			env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: 30 * time.Millisecond})
			env.Net.SetLink(b.Host(), a.Host(), memnet.Link{Delay: 30 * time.Millisecond})
		}
	}

	nodes[0].PostChange(202, `{"n":3,"force":true}`)
	for start := time.Now(); !slices.ContainsFunc(nodes, isSwitching); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			env.T.Fatal("no node has switched")
		}
	}

	for _, a := range east {
		for _, b := range west {
			env.Net.Partition([]string{a.Host()}, []string{b.Host()})
			env.Net.Reset(a.Host(), b.Host()) // The new ring may be in flight.
		}
	}

	// Each zone settles on its ring. The other zone may switch too once it finds the leader down.
	time.Sleep(100 * time.Millisecond)

	switch {
	case !slices.ContainsFunc(west, isSwitching):
		return east, west
	case slices.ContainsFunc(east, isSwitching):
		env.T.Fatal("both zones have switched")
	}
	return west, east
}

// The zone that is behind still acknowledges local writes, which a majority of the new owners lacks.
func TestRetryKeepsALaterWriteDuringTheReturnToATotalN(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		ahead, behind := splitDuringReturnToTotalN(env)

		names := nodetest.NumberedKeys("k", 100)
		path := keys + names[slices.IndexFunc(names, func(name string) bool {
			r := ahead[0].View().Ring
			owners := r.ReadOwners(r.Partition(ring.Key{Bucket: "b", Key: name}.Name()), 3)
			return slices.Contains(owners, ahead[0].View().Self) && slices.Contains(owners, ahead[1].View().Self)
		})]

		timedID := fmt.Sprintf("%x", vclock.TimedRequestID(time.Now(), vclock.RequestID{}))
		id := []string{"Content-Type", "text/plain", "X-Cartwheel-Request-Id", timedID, "X-Cartwheel-Attempt"}
		behind[0].Want(204, "PUT", path, "earlier", append(id, "1")...)
		ahead[0].Want(204, "PUT", path, "later", "Content-Type", "text/plain")

		nodetest.WantContains(t, ahead[0].Want(204, "PUT", path, "earlier", append(id, "2")...), "may be a retry")

		read, err := ahead[0].Request("GET", path, "")
		nodetest.Must(t, err)
		nodetest.WantContains(t, read, "later")
	})
}
