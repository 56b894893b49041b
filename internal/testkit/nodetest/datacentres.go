package nodetest

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"cartwheel/node"
)

// StartDataCentres starts three nodes in each zone, in order, and gives bucket b local quorums with three owners per zone.
func (env *Env) StartDataCentres(zones []string, change ...func(*node.Config)) []*Node {
	env.T.Helper()
	started := 0
	place := func(c *node.Config) {
		c.Zone = zones[started/3]
		started++
	}
	nodes := env.StartCluster(3*len(zones), append(change, TwoPartitions, place)...)
	env.AwaitInSync(nodes)
	nVal := len(nodes)
	if p := nodes[0].Props.Set().Bucket("", "b"); p.PerZone {
		nVal = p.Replicas()
	}
	nodes[0].SetProps(http.StatusNoContent, "b", fmt.Sprintf(`{"n_val":%d,"r":"local_quorum","w":"local_quorum"}`, nVal))
	env.AwaitInSync(nodes)
	return nodes
}

// PutOnFirstTwo writes a key of bucket b that only the first two nodes store. Its value is "v", and its index f_bin has the
// term "t". The nodes must come from StartDataCentres. Afterwards the first two nodes are cut off from the others.
func (env *Env) PutOnFirstTwo(nodes []*Node, key string) {
	env.T.Helper()
	env.CutApart(nodes[:2], nodes[2:])
	nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain", "X-Riak-Index-f_bin", "t")
	time.Sleep(10 * time.Second) // The requests to the other owners must not arrive when the network heals.
	if slices.ContainsFunc(nodes[2:], func(m *Node) bool { return !m.LocalObject(key).Missing() }) {
		env.T.Fatalf("more than two nodes store %s", key)
	}
}
