package availability

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// probeFixture chooses and stores the keys of the probes while all nodes are up.
type probeFixture struct {
	dev      *e2e.Dev
	keyCount int // the number of key names that have been tried
}

const probeBucket = "probes"

// newProbeFixture gives the bucket an index and a change feed. It also creates the built-in types by setting a property,
// because /cluster/explain needs an existing type.
func newProbeFixture(t *testing.T, d *e2e.Dev) *probeFixture {
	t.Helper()
	f := &probeFixture{dev: d}
	for _, name := range slices.Concat(threeNodes, twoNodes) {
		f.awaitInSync(t, name)
	}
	for _, args := range [][]string{{"props", probeBucket, "changes=1h"}, {"index", "add", probeBucket, "item_bin", "/item"}} {
		if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: append(args, "--endpoint", d.HTTPAddr(0))}); code != 0 {
			t.Fatalf("%v: %s", args, p.Stderr.String())
		}
	}
	for _, bucketType := range []string{"counters", "sets", "maps", "consistent"} {
		k := probeTarget{nodeURL: "http://" + d.HTTPAddr(0), bucketPath: "/types/" + bucketType + "/buckets/" + probeBucket}
		e2e.Eventually(t, e2e.ShortTimeout, "all nodes have the type "+bucketType, func() error {
			_, err := k.request(http.MethodPut, "/props", `{"props":{"ttl":"1d"}}`, nil, http.StatusNoContent)
			for i := 0; i < 5 && err == nil; i++ {
				_, err = lab.Get("http://" + d.HTTPAddr(i) + "/types/" + bucketType + "/props")
			}
			return err
		})
	}
	return f
}

func (f *probeFixture) node(t *testing.T, name string) *e2e.Node {
	t.Helper()
	return &e2e.Node{Name: name, HTTP: f.dev.HTTPAddr(e2e.NodeIndex(t, name)), Lab: lab}
}

// awaitInSync waits until a node sees all members, and serves all its partitions.
func (f *probeFixture) awaitInSync(t *testing.T, name string) {
	t.Helper()
	n := f.node(t, name)
	e2e.Eventually(t, e2e.ShortTimeout, name+" is ready", n.CheckReady)
	n.AwaitAlive(t, 5)
	e2e.Eventually(t, e2e.ShortTimeout, name+" is in sync", func() error {
		if recovering := n.Metric(t, "cartwheel_partitions_unsure"); recovering > 0 {
			return fmt.Errorf("%v partitions are recovering", recovering)
		}
		return nil
	})
}

// awaitRepaired waits until no node has hints, with which a fallback node could serve a key without its owners.
func (f *probeFixture) awaitRepaired(t *testing.T) {
	t.Helper()
	var nodes []*e2e.Node
	for _, name := range slices.Concat(threeNodes, twoNodes) {
		nodes = append(nodes, f.node(t, name))
	}
	e2e.Eventually(t, e2e.ShortTimeout, "repair is complete", func() error { return e2e.CheckRepaired(t, nodes) })
}

// prepareTargets returns a key for each prefix and each possible number of reachable owners, so that every placement tests the same cases.
func (f *probeFixture) prepareTargets(t *testing.T, p probe, reachable []string) (targets []probeTarget) {
	t.Helper()
	fewest, most := len(reachable)-2, min(len(reachable), 3)
	if p.isKeyless {
		fewest = most
	}
	for owners := fewest; owners <= most; owners++ {
		for _, prefix := range p.prefixes() {
			k := f.findKey(t, cmp.Or(p.bucketType, "default"), reachable, owners)
			if p.stored != "" {
				header := storeOnAllOwners(t, k, p)
				k.session = header.Get("X-Cartwheel-Session")
				k.context = header.Get("X-Riak-Vclock")
			}

			k.bucketPath = prefix + k.bucketPath
			targets = append(targets, k)
		}
	}
	return targets
}

// findKey returns an unused key with exactly the given number of owners among the reachable nodes.
func (f *probeFixture) findKey(t *testing.T, bucketType string, reachable []string, owners int) probeTarget {
	t.Helper()
	n := f.node(t, reachable[0])
	for range 10_000 {
		f.keyCount++
		key := fmt.Sprint("k", f.keyCount)
		var explanation e2e.Explanation
		n.GetJSON(t, fmt.Sprintf("/cluster/explain?type=%s&bucket=%s&key=%s", bucketType, probeBucket, key), &explanation)
		found := slices.DeleteFunc(explanation.Preference[:3], func(name string) bool { return !slices.Contains(reachable, name) })
		if len(found) == owners {
			return probeTarget{nodeURL: "http://" + n.HTTP, bucketPath: "/types/" + bucketType + "/buckets/" + probeBucket, key: key, owners: owners}
		}
	}
	t.Fatalf("no key has %d owners among %v", owners, reachable)
	return probeTarget{}
}

// storeOnAllOwners returns the headers of the response to the write.
func storeOnAllOwners(t *testing.T, k probeTarget, p probe) (header http.Header) {
	t.Helper()
	method, path := http.MethodPost, "/datatypes/KEY"
	if p.stored == probeValue {
		method, path = http.MethodPut, "/keys/KEY"
	}
	id, attempt := newRequestID(), 0
	e2e.Eventually(t, e2e.ShortTimeout, k.key+" is stored", func() error {
		attempt++
		resp, err := k.request(method, path+"?consistency=session&w=all&sloppy_quorum=false&returnbody=true", p.stored, attemptHeader(id, attempt), http.StatusOK)
		header = resp.Header
		return err
	})
	return header
}
