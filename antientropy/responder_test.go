package antientropy

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// requestsFor returns one request of each kind that names a tree.
func (c *fakeCluster) requestsFor(version uint64, id treeID) map[cluster.Kind][]byte {
	leaves := leafSet{1}
	roots := rootsRequest{nVals: c.nVals, ids: []treeID{id}, hashes: []uint64{0}}
	return map[cluster.Kind][]byte{
		cluster.KindRoots:    encodeRoots(version, roots),
		cluster.KindBranches: encodeBranches(version, []treeID{id}),
		cluster.KindLeaves:   encodeLeaves(version, []leavesRequest{{id, 1}}),
		cluster.KindHistory:  encodeHistoryRequest(version, id, &leaves),
		cluster.KindKeys:     encodeKeys(version, keysRequest{id: id, leaves: leaves}),
		cluster.KindFetch:    encodeFetch(version, id, []string{nameOf("b", 0)}),
	}
}

func (n *fakeNode) wantOutcome(what string, from *fakeNode, kind cluster.Kind, request []byte, want outcome) {
	n.c.t.Helper()
	response, err := n.manager().Serve(from.uuid, kind, request)
	if err != nil || len(response) == 0 || outcome(response[0]) != want {
		n.c.t.Errorf("%s, kind %v: got %.40q and %v, want outcome %d", what, kind, response, err, want)
	}
}

func TestEveryRequestNeedsATreeThatBothNodesOwnInTheSameRing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, 1, 3)
		c.addConsistentType("a")
		c.buildTrees()
		nodes := c.byPreference()

		for name, test := range map[string]struct {
			server, nVal int
			version      uint64
			want         outcome
		}{
			"a shared tree":            {0, 3, 2, outcomeOK},
			"an older ring":            {0, 3, 1, outcomeRefused},
			"a newer ring":             {0, 3, 3, outcomeRefused},
			"an unknown n_val":         {0, 2, 2, outcomeRefused},
			"the sender is no owner":   {0, 1, 2, outcomeRefused},
			"the receiver is no owner": {1, 1, 2, outcomeRefused},
		} {
			for kind, request := range c.requestsFor(test.version, treeID{0, test.nVal}) {
				nodes[test.server].wantOutcome(name, nodes[1-test.server], kind, request, test.want)
			}
		}
	})
}

func TestTruncatedRequestsAreNotServed(t *testing.T) {
	repairPath{}.run(t, func(t *testing.T, a, b *fakeNode) {
		requests := a.c.requestsFor(1, treeID{0, 3})
		requests[cluster.KindDirty] = encodeDirty(1, []replicaID{{a.uuid, 0}})
		requests[cluster.KindRescan] = encodeRescan(1, []uint16{0})

		for kind, request := range requests {
			if _, err := b.manager().Serve(a.uuid, kind, request[:len(request)-1]); !errors.Is(err, errMalformed) {
				t.Errorf("kind %v: got %v, want a malformed request", kind, err)
			}
		}
	})
}

func TestKeyOfAnotherPartitionIsNotReportedAsMissing(t *testing.T) {
	c := newCluster(t, 2, 2)
	name := nameOf("b", 0)
	request := encodeFetch(1, treeID{1 - c.ring.Partition(name), 3}, []string{name})
	c.nodes[0].wantOutcome("a key of another partition", c.nodes[1], cluster.KindFetch, request, outcomeRefused)
}

func TestOnlyAnOwnerAcknowledgesADirtyMark(t *testing.T) {
	nodes := newCluster(t, 5, 1).byPreference()
	request := encodeDirty(1, []replicaID{{nodes[0].uuid, 0}})
	nodes[3].wantOutcome("the receiver is no owner", nodes[4], cluster.KindDirty, request, outcomeRefused)
}

// A key listing reads only one of the owners whose sums are equal.
func TestSumsAreEqualOnlyForEqualTrees(t *testing.T) {
	c := newCluster(t, 2, 1, 2, 3)
	c.putOnAllOwners(nameOf("n2", 0), "v")
	c.putOnAllOwners(nameOf("n3", 0), "v")
	c.nodes[0].store.put(nameOf("n2", 0), "=newer")
	c.buildTrees()

	for nVal, want := range map[int]bool{2: false, 3: true, 4: false} {
		a, hasA := c.nodes[0].manager().Sum(0, nVal)
		b, hasB := c.nodes[1].manager().Sum(0, nVal)
		if areEqual := hasA && hasB && a == b; areEqual != want {
			t.Errorf("the sums for n_val %d are equal: %v, want %v", nVal, areEqual, want)
		}
	}
}

func TestCloseWaitsForRequestsThatReadTheStore(t *testing.T) {
	repairPath{common: 1}.run(t, func(t *testing.T, a, b *fakeNode) {
		b.store.midScan = func() { time.Sleep(time.Second) }
		request := a.c.requestsFor(1, treeID{0, 3})[cluster.KindKeys]
		go b.wantOutcome("a request in flight", a, cluster.KindKeys, request, outcomeOK)
		synctest.Wait()

		start := time.Now()
		b.manager().Close()
		if time.Since(start) < time.Second {
			t.Error("Close has returned during a scan")
		}
		synctest.Wait()
	})
}
