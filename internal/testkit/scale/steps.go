package scale

import (
	"fmt"
	"strings"
	"time"

	"cartwheel/node"
)

const (
	// termCount is the number of index terms.
	termCount = 100
	// repetitions is the number of requests in one measurement.
	repetitions = 20

	bucketPath = "/buckets/orders"
)

// Bootstrap starts the nodes at the same time, and waits until each of them sees all others as up.
func (c *Cluster) Bootstrap(nodes int) Result {
	return c.measure("bootstrap", func() {
		for range nodes {
			c.startNode(nodes)
		}
		c.waitUntilSettled()
	})
}

// AwaitLastNode starts all but one of the given number of nodes, and measures them while they wait for the last node.
// The cluster cannot be used afterwards.
func (c *Cluster) AwaitLastNode(nodes int) Result {
	for range nodes - 1 {
		c.startNode(nodes)
	}
	found := fmt.Sprintf("found %d of %d", nodes-1, nodes)
	c.waitUntilAll("the nodes have found each other", func(n *node.Node) bool { return strings.Contains(fmt.Sprint(n.Ready()), found) })
	return c.measure("waiting for the last node", func() { time.Sleep(time.Second) }).perNodeSecond()
}

// Load declares an index, turns on the change feed, writes the given number of keys, and then lets the cluster rest for
// the given time.
func (c *Cluster) Load(keys int, rest time.Duration) Result {
	c.keys = keys
	return c.measure("load", func() {
		c.request("PUT", bucketPath+"/props", `{"props":{"changes":"1h","indexes":{"customer_bin":"/customer"}}}`)
		for i := range keys {
			c.request("PUT", fmt.Sprintf("%s/keys/key%04d", bucketPath, i), fmt.Sprintf(`{"customer":"c%d"}`, i%termCount))
		}
		time.Sleep(rest)
	})
}

// Idle measures a cluster that gets no requests.
func (c *Cluster) Idle(d time.Duration) Result {
	return c.measure("idle", func() { time.Sleep(d) }).perNodeSecond()
}

// List measures a list of all keys. A first request opens the connections, and does not count.
func (c *Cluster) List() Result {
	list := func() {
		if body := c.request("GET", bucketPath+"/keys?keys=true", ""); strings.Count(body, `"key0`) != c.keys {
			c.t.Fatalf("the list does not have %d keys: %.300s", c.keys, body)
		}
	}
	list()
	r := c.measure("list of all keys", func() {
		for range repetitions {
			list()
		}
	})
	r.Elapsed /= repetitions
	return r.per("request", repetitions)
}

// Join starts one more node, and waits until the membership change has ended on all nodes.
func (c *Cluster) Join() Result {
	return c.measure("join", func() {
		c.startNode(1)
		c.waitUntilSettled()
	})
}
