// Package staged runs clusters in which every key has the same owners, so that a test can choose the nodes that a write reaches.
// It also has the writes that the tests of keyops, claims and data types share.
package staged

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

// Cluster is a cluster in which every key has the same owners.
type Cluster struct {
	*nodetest.Env
	Nodes     []*nodetest.Node
	Owners    []*nodetest.Node
	Forwarder *nodetest.Node // the last fallback node
	Other     *nodetest.Node // the first fallback node
}

// Run runs a subtest on five nodes, of which the first three own every key.
func Run(t *testing.T, name string, test func(t *testing.T, c *Cluster)) {
	t.Run(name, func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := StartInOrder(env, 5, `{}`)
			nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
			Call{"POST", CounterKey + "-first", "1"}.WantSuccess(nodes[0])
			Call{"POST", SetKey + "-first", `{"add":"a"}`}.WantSuccess(nodes[0])
			env.AwaitMetadata(nodes)

			time.Sleep(15 * time.Second) // The nodes forget the slow calls of their start.
			ForwardOnce(nodes[3], PlainKey+"-lease")
			ForwardOnce(nodes[4], PlainKey+"-lease")

			test(t, &Cluster{Env: env, Nodes: nodes, Owners: nodes[:3], Other: nodes[3], Forwarder: nodes[4]})
		})
	})
}

// StartInOrder returns the nodes of a new cluster in the preference order of every key. Bucket b has the given properties.
func StartInOrder(env *nodetest.Env, n int, props string, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(n, append(change, func(cfg *node.Config) { cfg.Partitions, cfg.Durability = 1, storage.OS })...)
	nodes[0].SetProps(204, "b", props)
	env.AwaitMetadata(nodes)
	env.AwaitSettled(nodes...)
	return env.InPreferenceOrder(nodes, "b", "k")
}

// ForwardOnce deletes a missing key through a node that is not its owner. The first owner refuses the first write that
// a node forwards, and issues the time for later leases with that refusal.
func ForwardOnce(via *nodetest.Node, path string) {
	context := via.Want(http.StatusNotFound, "GET", "/v1"+path, "").Header.Get("X-Cartwheel-Context")
	via.Want(http.StatusNoContent, "DELETE", "/v1"+path, "", "X-Cartwheel-Context", context)
}

// Alone holds the quorums with which an isolated owner accepts a write.
const Alone = "?r=1&w=1&dw=1"

// Read returns the values of a key, sorted and separated by commas, and its context.
func (c *Cluster) Read(m *nodetest.Node, path string) (values, context string) {
	c.T.Helper()
	resp, err := m.Request("GET", "/v1"+path, "")
	nodetest.Must(c.T, err)
	context = resp.Header.Get("X-Cartwheel-Context")

	var doc struct {
		Value    json.RawMessage
		Siblings []struct{ JSON json.RawMessage }
	}
	switch {
	case resp.Status == 404:
		return "", context
	case resp.Status != 200 && resp.Status != 409:
		c.T.Fatalf("GET %s: %v", path, resp)
	case resp.Status == 200 && !strings.Contains(path, "/datatypes/"):
		return resp.Body, context
	}

	nodetest.Must(c.T, json.Unmarshal([]byte(resp.Body), &doc))
	var siblings []string
	for _, s := range doc.Siblings {
		siblings = append(siblings, string(s.JSON))
	}
	slices.Sort(siblings)
	return string(doc.Value) + strings.Join(siblings, ","), context
}

// WantValues ends the test unless Read returns the wanted values.
func (c *Cluster) WantValues(m *nodetest.Node, path, want string) {
	c.T.Helper()
	if got, _ := c.Read(m, path); got != want {
		c.T.Fatalf("%s has %q at %s, want %q", path, got, m.Config.Name, want)
	}
}

// Separate cuts all links between two groups of nodes, and does not wait until gossip notices.
func (c *Cluster) Separate(one []*nodetest.Node, other ...*nodetest.Node) {
	for _, a := range one {
		for _, b := range other {
			c.Net.Cut(a.Host(), b.Host())
			c.Net.Cut(b.Host(), a.Host())
		}
	}
}

// HoldReplies keeps the forwarder from hearing any node.
func (c *Cluster) HoldReplies() {
	for _, m := range c.Nodes[:4] {
		c.Net.Cut(m.Host(), c.Forwarder.Host())
	}
}

// WantAfterRepair heals the network, and checks the key once the hints have been delivered.
func (c *Cluster) WantAfterRepair(path, want string) {
	c.T.Helper()
	time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.
	c.Net.HealAll()
	c.AwaitUp(c.Nodes...)
	c.Await("the hints to be delivered", func() bool {
		return !slices.ContainsFunc(c.Nodes, func(m *nodetest.Node) bool { return m.Store.Stats().HintCount > 0 })
	})
	c.WantValues(c.Owners[2], path+"?r=all&pr=all", want)
}

// RestartOwners restarts the owners with these indices, which empties their memory of recent writes.
func (c *Cluster) RestartOwners(indices ...int) {
	for _, i := range indices {
		c.Nodes[i].Stop()
		c.Restart(c.Nodes, i)
	}
}

// RestartAllOwners is like RestartOwners for all owners, and waits until the cluster has settled.
func (c *Cluster) RestartAllOwners() {
	c.RestartOwners(0, 1, 2)
	c.AwaitUp(c.Nodes...)
	c.AwaitSettled(c.Nodes...)
}
