package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// returningNode is a cluster of five in which one node loses all its links. The link to a fallback
// node returns first.
type returningNode struct {
	env              *nodetest.Env
	nodes            []*nodetest.Node
	victim, fallback *nodetest.Node
	writer           *nodetest.Node // another owner of all keys
	order            []*nodetest.Node
	usedKeys         int
}

// startReturningNode chooses the victim by its position in the preference list of all keys.
func startReturningNode(env *nodetest.Env, position int, change ...func(*node.Config)) *returningNode {
	nodes := env.StartCluster(5, change...)
	env.AwaitInSync(nodes)
	nodetest.PauseRepair(nodes, true)

	order := env.InPreferenceOrder(nodes, "b", "k")
	return &returningNode{env: env, nodes: nodes, order: order, victim: order[position], writer: order[1], fallback: order[3]}
}

// newKey returns the path of a key that has the value "old" on all owners.
func (c *returningNode) newKey() string {
	for {
		c.usedKeys++
		key := fmt.Sprint("k", c.usedKeys)
		if slices.Equal(c.env.InPreferenceOrder(c.nodes, "b", key), c.order) {
			path := "/v1/buckets/b/keys/" + key
			c.writer.Want(204, "PUT", path+"?pw=all", "old")
			return path
		}
	}
}

func (c *returningNode) isolate() {
	for _, other := range c.nodes {
		if other != c.victim {
			c.env.Net.Partition([]string{c.victim.Host()}, []string{other.Host()})
		}
	}
}

func (c *returningNode) reachFallback() {
	c.env.Net.Heal(c.victim.Host(), c.fallback.Host())
	c.env.Net.Heal(c.fallback.Host(), c.victim.Host())
}

// check sends one request to the victim, and reports whether the request has succeeded.
func (c *returningNode) check(t *testing.T, when, method, path string) bool {
	body := ""
	if method == "PUT" {
		body = "newest"
		path = strings.TrimPrefix(path, "/v1") // Such a PUT does not read first.
	}

	resp, err := c.victim.Request(method, path, body, "Content-Type", "text/plain")
	if err != nil {
		t.Errorf("%s: %s: %v", when, method, err)
		return false
	}
	if resp.Status == 503 {
		return false
	}

	receipt := resp.Header.Get("X-Cartwheel-Receipt")
	hasWarned := resp.Header.Get("X-Cartwheel-Warning") != ""
	switch {
	case !strings.Contains(receipt, "primaries=2") && !strings.Contains(receipt, "primaries=3"):
		t.Errorf("%s: a fallback node has completed the quorum of a %s: %d (%s)", when, method, resp.Status, receipt)
	case method == "GET" && resp.Body != "new":
		t.Errorf("%s: a read has returned %v", when, resp)
	case method == "DELETE" && !hasWarned:
		if after, err := c.writer.Request("GET", path+"?pr=2", ""); err != nil || after.Status != 404 {
			t.Errorf("%s: a read after a delete has returned %v (%v)", when, after, err)
		}
	}
	return true
}

// runOutage sends requests to the victim from a second before the end of its isolation.
func (c *returningNode) runOutage(t *testing.T, length time.Duration) {
	const waves = 16
	methods := []string{"GET", "PUT", "DELETE"}

	var paths []string
	for range waves * len(methods) {
		paths = append(paths, c.newKey())
	}

	c.isolate()
	end := time.Now().Add(length)
	time.AfterFunc(length, c.reachFallback)
	time.AfterFunc(length+1200*time.Millisecond, c.env.Net.HealAll)

	var requests sync.WaitGroup
	for i, path := range paths {
		wave := i / len(methods)
		offset := time.Duration(wave*wave)*30*time.Millisecond - time.Second
		when := fmt.Sprintf("%v after an isolation of %v", offset, length)

		requests.Go(func() {
			if resp, err := c.writer.Request("PUT", path, "new"); err != nil || resp.Status != 204 {
				t.Errorf("a write during the isolation has returned %v (%v)", resp, err)
			}

			time.Sleep(time.Until(end.Add(offset)))
			hasSucceeded := c.check(t, when, methods[i%len(methods)], path)
			if !hasSucceeded && wave == waves-1 {
				t.Errorf("%s: requests still fail", when)
			}
		})
	}
	requests.Go(func() { c.checkLists(t, fmt.Sprint("listed", length.Milliseconds()), end) })
	requests.Wait()
}

// checkLists creates a key during the isolation. The victim's lists must have that key, fail or warn.
func (c *returningNode) checkLists(t *testing.T, key string, end time.Time) {
	if resp, err := c.writer.Request("PUT", "/v1/buckets/b/keys/"+key, "new"); err != nil || resp.Status != 204 {
		t.Errorf("a write during the isolation has returned %v (%v)", resp, err)
	}

	time.Sleep(time.Until(end))
	for range 8 {
		time.Sleep(250 * time.Millisecond)
		resp, err := c.victim.Request("GET", "/v1/buckets/b/keys?prefix="+key, "")

		admitsGaps := resp.Status == 503 || resp.Header.Get("X-Cartwheel-Warning") != ""
		if err != nil || !admitsGaps && !strings.Contains(resp.Body, key) {
			t.Errorf("a list lacks %s: %v (%v)", key, resp, err)
		}
	}
}

// The lengths of the isolations exceed the timeouts of the circuit breakers, the connections, the dials and gossip in turn.
func TestReturningNodeAsksTheOwnersAgain(t *testing.T) {
	for _, position := range longtest.Sample([]int{0}, []int{0, 4}) {
		t.Run(fmt.Sprint("position ", position), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				c := startReturningNode(env, position)
				for _, millis := range longtest.Sample([]time.Duration{3000}, []time.Duration{1200, 1800, 3000, 10_000, 45_000}) {
					c.runOutage(t, millis*time.Millisecond)
					env.AwaitUp(c.nodes...)
				}
			})
		})
	}
}

func TestNodeThatReachesOnlyAFallbackStaysAvailable(t *testing.T) {
	longtest.LeaveToCheck(t, "TestRequestFailsIfItsTimeoutEndsWhileTheNodeIsReconnecting checks the limits of the wait")
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		// Gossip must not report the fallback node as down, because no request would then ask that node.
		c := startReturningNode(env, 0, func(cfg *node.Config) { cfg.Gossip.ProbeInterval = 5 * time.Second })
		path := c.newKey()

		c.isolate()
		time.Sleep(3 * time.Second)
		c.reachFallback()

		env.Await("the connection to the fallback node", func() bool {
			resp, err := c.victim.Request("GET", path, "")
			return err == nil && resp.Status == 200
		})
		c.victim.Want(204, "PUT", path, "new")

		time.Sleep(time.Second)
		start := time.Now()
		c.victim.Want(204, "PUT", path, "newer")
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("a put took %v of virtual time after the owners had had their new chance", took)
		}
	})
}

// Two nodes that hear each other are not isolated, so they use fallback nodes until they have reconnected.
func TestTwoNodesThatReturnTogetherAdmitWhatTheyMiss(t *testing.T) {
	longtest.LeaveToCheck(t, "TestFallbackNodesDoNotCompleteTheReadOfADelete checks the rule")
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startReturningNode(env, 0)
		paths := make([]string, 20)
		for i := range paths {
			paths[i] = c.newKey()
		}

		env.CutApart([]*nodetest.Node{c.victim, c.fallback}, []*nodetest.Node{c.order[1], c.order[2], c.order[4]})
		for _, path := range paths {
			c.writer.Want(204, "PUT", path, "new")
		}
		time.Sleep(20 * time.Second) // The network must drop the writes that it holds for the victim.
		time.AfterFunc(200*time.Millisecond, env.Net.HealAll)

		for i, path := range paths {
			read := c.victim.Want(200, "GET", path, "")
			if read.Body != "new" && !strings.Contains(read.Header.Get("X-Cartwheel-Receipt"), "primaries=1") {
				t.Errorf("the receipt of stale read %d shows no missing owner: %v", i, read)
			}

			deleted, err := c.victim.Request("DELETE", path, "")
			nodetest.Must(t, err)
			if deleted.Status == 204 {
				c.writer.Want(404, "GET", path+"?pr=2", "")
			} else if after := c.writer.Want(200, "GET", path+"?pr=2", ""); deleted.Status != 503 || after.Body != "new" {
				t.Errorf("delete %d has returned %v, and has left %q", i, deleted, after.Body)
			}
			time.Sleep(150 * time.Millisecond)
		}
	})
}

func TestDeadOwnersDelayAReturningNodeOnlyBriefly(t *testing.T) {
	longtest.LeaveToCheck(t, "TestRequestFailsIfItsTimeoutEndsWhileTheNodeIsReconnecting checks the limits of the wait")
	for _, position := range []int{0, 4} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			c := startReturningNode(env, position, func(cfg *node.Config) { cfg.Gossip.ProbeInterval = 5 * time.Second })
			paths := map[string]string{"GET": c.newKey(), "PUT": c.newKey()}
			probe := c.newKey()

			env.CutApart(c.order[1:3], []*nodetest.Node{c.order[0], c.order[3], c.order[4]})
			c.isolate()
			time.Sleep(3 * time.Second)
			for _, other := range []*nodetest.Node{c.order[0], c.order[3], c.order[4]} {
				env.Net.Heal(c.victim.Host(), other.Host())
				env.Net.Heal(other.Host(), c.victim.Host())
			}
			env.Await("the first connections", func() bool {
				resp, err := c.victim.Request("PUT", probe+"?timeout=100&w=2&r=1&dw=1", "", "Content-Type", "text/plain")
				return err == nil && strings.Contains(resp.Header.Get("X-Cartwheel-Receipt"), "replicas=2")
			})

			var requests sync.WaitGroup
			for method, path := range paths {
				requests.Go(func() {
					start := time.Now()
					resp, err := c.victim.Request(method, path, "", "Content-Type", "text/plain")
					if took := time.Since(start); err != nil || resp.Status > 204 || took >= 4*time.Second {
						t.Errorf("position %d: a %s has returned %d (%v) after %v of virtual time", position, method, resp.Status, err, took)
					}
				})
			}
			requests.Wait()
		})
	}
}
