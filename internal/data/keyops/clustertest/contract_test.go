package clustertest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// These tests cover the three lines of the contract in docs/concepts/guarantees.md.

const (
	plainKey   = "/buckets/b/keys/k"
	lwwKey     = "/buckets/lww/keys/k"
	counterKey = "/types/counters/buckets/b/datatypes/k"
	setKey     = "/types/sets/buckets/b/datatypes/k"
)

// stagedCluster is a cluster in which every key has the same owners.
type stagedCluster struct {
	*nodetest.Env
	nodes     []*nodetest.Node
	owners    []*nodetest.Node
	forwarder *nodetest.Node // the last fallback node
	other     *nodetest.Node // the first fallback node
}

func runOnFiveNodes(t *testing.T, name string, test func(t *testing.T, c *stagedCluster)) {
	t.Run(name, func(t *testing.T) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := startInOrder(env, 5, `{}`)
			nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
			call{"POST", counterKey + "-first", "1"}.wantSuccess(nodes[0])
			call{"POST", setKey + "-first", `{"add":"a"}`}.wantSuccess(nodes[0])
			env.AwaitMetadata(nodes)

			time.Sleep(15 * time.Second) // The nodes forget the slow calls of their start.
			forwardOnce(nodes[3], plainKey+"-lease")
			forwardOnce(nodes[4], plainKey+"-lease")

			test(t, &stagedCluster{Env: env, nodes: nodes, owners: nodes[:3], other: nodes[3], forwarder: nodes[4]})
		})
	})
}

// read returns the values of a key, sorted and separated by commas, and its context.
func (c *stagedCluster) read(m *nodetest.Node, path string) (values, context string) {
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

func (c *stagedCluster) wantValues(m *nodetest.Node, path, want string) {
	c.T.Helper()
	if got, _ := c.read(m, path); got != want {
		c.T.Fatalf("%s has %q at %s, want %q", path, got, m.Config.Name, want)
	}
}

// forwardDuring sends a write once through the forwarder, just as a fault begins. It returns when the first owner
// has stored the write. The result waits for the response, and returns its status.
func (c *stagedCluster) forwardDuring(fault func(), write call) (status func() int) {
	// With a context, the write needs no read, which would show the fault to the forwarder.
	headers := []string{"Content-Type", "application/json"}
	if _, context := c.read(c.forwarder, write.path); write.method != "POST" {
		headers = append(headers, "X-Cartwheel-Context", context)
	}
	if strings.Contains(write.body, `"remove"`) {
		write.path += "?r=1" // With this quorum, only the storing node reads before a removal.
	}
	hearOwners(c.forwarder)
	putsBefore := c.owners[0].Store.Stats().Puts
	fault()

	var resp nodetest.Response
	var client sync.WaitGroup
	client.Go(func() {
		var err error
		if resp, err = c.forwarder.Request(write.method, "/v1"+write.path, write.body, headers...); err != nil {
			c.T.Error(err)
		}
	})
	c.T.Cleanup(client.Wait)

	for start := time.Now(); c.owners[0].Store.Stats().Puts == putsBefore; time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Second {
			c.T.Fatal("the write has not reached the first owner")
		}
	}

	return func() int {
		client.Wait()
		return resp.Status
	}
}

// holdReplies keeps the forwarder from hearing any node.
func (c *stagedCluster) holdReplies() {
	for _, m := range c.nodes[:4] {
		c.Net.Cut(m.Host(), c.forwarder.Host())
	}
}

// separate cuts all links between two groups of nodes, and does not wait until gossip notices.
func (c *stagedCluster) separate(one []*nodetest.Node, other ...*nodetest.Node) {
	for _, a := range one {
		for _, b := range other {
			c.Net.Cut(a.Host(), b.Host())
			c.Net.Cut(b.Host(), a.Host())
		}
	}
}

// wantAfterRepair heals the network, and checks the key once the hints have been delivered.
func (c *stagedCluster) wantAfterRepair(path, want string) {
	c.T.Helper()
	time.Sleep(20 * time.Second) // Broken connections discard the data that the cuts have held back.
	c.Net.HealAll()
	c.AwaitUp(c.nodes...)
	c.Await("the hints to be delivered", func() bool {
		return !slices.ContainsFunc(c.nodes, func(m *nodetest.Node) bool { return m.Store.Stats().HintCount > 0 })
	})
	c.wantValues(c.owners[2], path+"?r=all&pr=all", want)
}

// sendBurst quickly sends the same update 300 times, which is more than a data type's key remembers.
func sendBurst(m *nodetest.Node, update call) {
	var clients sync.WaitGroup
	for range 30 {
		clients.Go(func() {
			for range 10 {
				m.Want(204, update.method, "/v1"+update.path, update.body, "Content-Type", "application/json")
			}
		})
	}
	clients.Wait()
}

// overwrite writes the value 2 many times in sequence, each with a new request id and the given attempt number. It
// then writes the value 3. query holds the quorums.
func (c *stagedCluster) overwrite(m *nodetest.Node, path, query string, count, attempt int) {
	_, context := c.read(m, path+"?r=1")
	for i := range count {
		headers := numberedAttempt(1000+i, attempt)
		if attempt == 1 {
			headers = firstAttempt(i)
		}
		headers = append(headers, "X-Cartwheel-Context", context)
		context = m.Want(200, "PUT", "/v1"+path+"?returnbody=true"+query, "2", headers...).Header.Get("X-Cartwheel-Context")
	}
	m.Want(200, "PUT", "/v1"+path+"?returnbody=true"+query, "3", "Content-Type", "application/json", "X-Cartwheel-Context", context)
}

// sentOnceCase is a write that its client sends once, after which the key gets more writes than it remembers.
type sentOnceCase struct {
	before, write call
	shown         string // the key's value after the write
	later         func(c *stagedCluster, at *nodetest.Node)
	want          string
}

func sentOnceCases() map[string]sentOnceCase {
	overwrite := func(path string) func(*stagedCluster, *nodetest.Node) {
		return func(c *stagedCluster, at *nodetest.Node) { c.overwrite(at, path, "", 20, 1) }
	}
	overwriteAndDelete := func(c *stagedCluster, at *nodetest.Node) {
		c.overwrite(at, plainKey, "", 20, 1)
		call{"DELETE", plainKey, ""}.wantSuccess(at)
	}
	addTea := call{"POST", setKey, `{"add":"tea"}`}
	addAgain := func(_ *stagedCluster, at *nodetest.Node) { sendBurst(at, addTea) }
	addAndRemove := func(_ *stagedCluster, at *nodetest.Node) {
		sendBurst(at, addTea)
		call{"POST", setKey, `{"remove":"milk"}`}.wantSuccess(at)
	}
	addOne := call{"POST", counterKey, "1"}
	count := func(_ *stagedCluster, at *nodetest.Node) { sendBurst(at, addOne) }

	return map[string]sentOnceCase{
		"put":                    {call{"PUT", plainKey, "0"}, call{"PUT", plainKey, "1"}, "1", overwrite(plainKey), "3"},
		"put before a delete":    {call{"PUT", plainKey, "0"}, call{"PUT", plainKey, "1"}, "1", overwriteAndDelete, ""},
		"last-write-wins put":    {call{"PUT", lwwKey, "0"}, call{"PUT", lwwKey, "1"}, "1", overwrite(lwwKey), "3"},
		"last-write-wins delete": {call{"PUT", lwwKey, "0"}, call{"DELETE", lwwKey, ""}, "", overwrite(lwwKey), "3"},
		"increment":              {addOne, call{"POST", counterKey, "1000"}, "1001", count, "1301"},
		"addition to a set":      {addTea, call{"POST", setKey, `{"add":"milk"}`}, `["milk","tea"]`, addAndRemove, `["tea"]`},
		"removal from a set":     {addTea, call{"POST", setKey, `{"remove":"tea"}`}, `[]`, addAgain, `["tea"]`},
	}
}

func TestAcknowledgedWriteIsOnWDisks(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.Net.Pause(nodes[2].Host())
		receipt := nodes[0].Want(204, "PUT", v1Key, "milk", nodetest.AsText...).Header.Get("X-Cartwheel-Receipt")
		if !strings.Contains(receipt, "durable=2") {
			t.Errorf("the receipt is %q", receipt)
		}

		// All nodes crash at once, and the coordinator never comes back.
		for _, m := range nodes {
			m.StopAbruptly()
		}
		env.Net.Resume(nodes[2].Host())
		env.Restart(nodes, 1)
		env.Restart(nodes, 2)

		nodes[2].AwaitText(v1Key, "milk")
	})
}

// The forwarding node is cut off before the reply arrives, so it cannot learn what has become of the write.
func TestIsolatedNodeDoesNotRepeatAWrite(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, sentOnceCases(), "put", "increment") {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			test.before.wantSuccess(c.other)
			status := c.forwardDuring(c.holdReplies, test.write)
			c.separate(c.nodes[:4], c.forwarder)

			c.wantValues(c.other, test.write.path+"?r=all", test.shown)
			test.later(c, c.other)

			if got := status(); got != 503 {
				t.Errorf("the write got status %d, want 503", got)
			}
			if stored := c.forwarder.Node.Coordinator().Stats().FallbackMints; stored > 0 {
				t.Errorf("the isolated node has stored %d copies", stored)
			}
			c.wantAfterRepair(test.write.path, test.want)
		})
	}
}

// The second owner misses the first attempt, and gets the repeat when only the third owner's memory knows the write.
func TestRepeatFindsAWriteThatItsKeyHasForgotten(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, sentOnceCases(), "last-write-wins delete", "addition to a set") {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			test.before.wantSuccess(c.other)
			status := c.forwardDuring(func() {
				c.holdReplies()
				c.separate(c.owners[:1], c.owners[1])
			}, test.write)

			c.wantValues(c.owners[0], test.write.path+"?r=1", test.shown)
			test.later(c, c.owners[0])
			c.Net.Heal(c.owners[1].Host(), c.forwarder.Host())

			if got := status(); got != 204 {
				t.Errorf("the write got status %d, want 204", got)
			}
			if recognized := c.owners[1].Store.Stats().Replays; recognized != 1 {
				t.Errorf("the second owner has recognized %d repeats, want 1", recognized)
			}
			c.wantAfterRepair(test.write.path, test.want)
		})
	}
}

func TestAttemptsWithOneIDAreOneWrite(t *testing.T) {
	longtest.Heavy(t)
	for name, test := range longtest.SampleByName(t, sentOnceCases(), "put before a delete", "removal from a set") {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			id := numberedAttempt(1, 0)[:4] // curl does not number its attempts.
			test.before.wantSuccess(c.other)
			c.forwarder.Want(204, test.write.method, "/v1"+test.write.path, test.write.body, id...)
			test.later(c, c.other)

			for _, m := range c.nodes {
				m.Want(204, test.write.method, "/v1"+test.write.path, test.write.body, id...)
			}
			c.wantValues(c.other, test.write.path+"?r=all", test.want)
		})
	}
}

// A write that starts after the failure has reached no owner, so it needs no majority. Gossip has not noticed the failure yet.
func TestNewWritesSucceedWithoutAMajority(t *testing.T) {
	longtest.Heavy(t)
	for _, lost := range longtest.SampleOf([]int{2}, 3) {
		runOnFiveNodes(t, fmt.Sprint(lost, " owners are cut off"), func(t *testing.T, c *stagedCluster) {
			hearOwners(c.forwarder)
			c.separate(c.nodes[:lost], c.nodes[lost:]...)

			var clients sync.WaitGroup
			for i := range 40 {
				time.Sleep(100 * time.Millisecond)
				for _, write := range []call{{"PUT", fmt.Sprint(plainKey, i), "1"}, {"POST", counterKey, "1"}} {
					clients.Go(func() {
						c.forwarder.Want(204, write.method, "/v1"+write.path, write.body, "Content-Type", "application/json")
					})
				}
			}
			clients.Wait()

			c.wantAfterRepair(counterKey, "40")
		})
	}
}

// The first owner is far away, so the read does not wait for it. The write must then go to an owner that has replied.
func TestPlainPutNeedsNoPing(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "at a node that is no owner", func(t *testing.T, c *stagedCluster) {
		const roundTrip = 8 * time.Millisecond
		delayAllLinks(c.Env, c.nodes, roundTrip/2)
		c.Net.SetLink(c.owners[0].Host(), c.forwarder.Host(), memnet.Link{Delay: 2 * roundTrip})

		var times []time.Duration
		for range 21 {
			time.Sleep(50 * time.Millisecond)
			start := time.Now()
			call{"PUT", plainKey, "1"}.wantSuccess(c.forwarder)
			times = append(times, time.Since(start))
		}

		slices.Sort(times)
		if median := times[len(times)/2]; median >= 4*roundTrip {
			t.Errorf("a put takes %v, want three round trips of %v", median, roundTrip)
		}
	})
}
