package scale

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/node"
)

const (
	// termCount is the number of index terms. Each term matches the same number of keys.
	termCount = 100
	// repetitions is the number of requests or events in one measurement.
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
// the given time. The number of keys must be a multiple of 100.
func (c *Cluster) Load(keys int, rest time.Duration) Result {
	c.keys = keys
	return c.measure("load", func() {
		c.request("PUT", bucketPath+"/props", `{"props":{"changes":"1h","indexes":{"customer_bin":"/customer"}}}`)
		for i := range keys {
			c.put(fmt.Sprintf("key%04d", i), fmt.Sprint("c", i%termCount))
		}
		time.Sleep(rest)
	})
}

func (c *Cluster) put(key, customer string) {
	c.request("PUT", bucketPath+"/keys/"+key, fmt.Sprintf(`{"customer":%q}`, customer))
}

// Idle measures a cluster that gets no requests.
func (c *Cluster) Idle(d time.Duration) Result {
	return c.measure("idle", func() { time.Sleep(d) }).perNodeSecond()
}

// List measures a list of all keys, and a list of the first ten keys.
func (c *Cluster) List() []Result {
	return []Result{
		c.measureQuery("list of all keys", bucketPath+"/keys?keys=true", c.keys),
		c.measureQuery("list of 10 keys", bucketPath+"/keys?keys=true&limit=10", 10),
	}
}

// Index measures an index query for one term.
func (c *Cluster) Index() Result {
	return c.measureQuery("index query", bucketPath+"/index/customer_bin/c7", c.keys/termCount)
}

// measureQuery measures a request that must return the given number of keys. A first request opens the connections,
// and does not count.
func (c *Cluster) measureQuery(name, path string, keys int) Result {
	query := func() {
		if body := c.request("GET", path, ""); strings.Count(body, `"key0`) != keys {
			c.t.Fatalf("GET %s did not return %d keys: %.300s", path, keys, body)
		}
	}
	query()
	r := c.measure(name, func() {
		for range repetitions {
			query()
		}
	})
	r.Elapsed /= repetitions
	return r.per("request", repetitions)
}

// Feed measures one watcher of a change feed, first without writes for the given time, and then with writes. The cost
// of an event includes its write.
func (c *Cluster) Feed(idle time.Duration) []Result {
	body := c.open("GET", bucketPath+"/changes", "")
	defer body.Close()
	lines := bufio.NewScanner(body)
	time.Sleep(idle / 2) // The polls of a new watcher are shorter.
	waiting := c.measure("idle feed", func() { time.Sleep(idle) })
	events := c.measure("feed event", func() {
		for i := range repetitions {
			key := fmt.Sprintf("event%d", i)
			c.put(key, "none")
			for !strings.Contains(lines.Text(), `"key":"`+key+`"`) {
				if !lines.Scan() {
					c.t.Fatalf("the feed has ended before the event of %s: %v", key, lines.Err())
				}
			}
		}
	})
	events.Elapsed /= repetitions
	return []Result{waiting.per("second", idle.Seconds()), events.per("event", repetitions)}
}

// Join starts one more node, and waits until the membership change has ended on all nodes.
func (c *Cluster) Join() Result {
	return c.measure("join", func() {
		c.startNode(1)
		c.waitUntilSettled()
	})
}

// Fail disconnects the newest node, and waits until all other nodes see it as down. It then measures the idle cluster
// for the given time, and finally the restart of the node.
func (c *Cluster) Fail(idle time.Duration) []Result {
	stop := c.disconnectLast()
	detection := c.measure("failure detection", func() {
		stop()
		c.waitUntilAll("the failed node is down", func(n *node.Node) bool { return slices.Contains(n.View().Alive, false) })
	})
	down := c.measure("idle with one node down", func() { time.Sleep(idle) }).perNodeSecond()
	c.net.HealAll()
	return []Result{detection, down, c.measure("restart", func() {
		c.startNode(1)
		c.waitUntilSettled()
	})}
}

// Reap writes and deletes the given number of keys per second, and measures the cluster for three reaping intervals
// once the first tombstones are due.
func (c *Cluster) Reap(perSecond int) Result {
	next := 0
	deleteFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); next++ {
			key := fmt.Sprint("deleted", next)
			c.put(key, "none")
			c.request("DELETE", bucketPath+"/keys/"+key, "")
			time.Sleep(time.Second / time.Duration(perSecond))
		}
	}
	deleteFor(2 * reapAfter)
	return c.measure("deletes", func() { deleteFor(3 * reapAfter) }).perNodeSecond()
}
