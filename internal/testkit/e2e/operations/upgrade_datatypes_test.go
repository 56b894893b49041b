package operations

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

// TestDataTypesAcrossUpgrades uses data types during a rolling upgrade, and then downgrades and
// upgrades the cluster again.
func TestDataTypesAcrossUpgrades(t *testing.T) {
	t.Parallel()
	for _, r := range []release{firstRelease, releaseBeforeDataTypes} {
		t.Run(r.commit, func(t *testing.T) {
			old := r.newLab(t)
			c := &mixedCluster{nodes: lab.StartClusterWithBinary(t, old, 3)}
			c.switchBinary(t, lab, 0)
			c.expectNoTypedBucketTypes(t)
			c.incrementCounters(t, 0)
			c.switchBinary(t, lab, 1)
			c.expectNoTypedBucketTypes(t)
			c.incrementCounters(t, 0, 1)
			c.expectOldNodeRepairsSiblings(t)

			c.switchBinary(t, lab, 2)
			for _, u := range typedUpdates {
				e2e.Eventually(t, e2e.ShortTimeout, "the bucket type can be created", func() error {
					return expectResponse(t, c.nodes[0], "POST", u.path+"?w=all", u.operation, http.StatusNoContent, "", "Idempotency-Key", "once")
				})
			}
			c.switchBinary(t, old, 0, 1, 2)
			c.switchBinary(t, lab, 0, 1, 2)
			c.incrementCounters(t, 0, 1, 2)
			for _, n := range c.nodes {
				for _, u := range typedUpdates {
					// The key must still recognize the retry.
					retryErr := expectResponse(t, n, "POST", u.path, u.operation, http.StatusNoContent, "", "Idempotency-Key", "once")
					if err := errors.Join(retryErr, expectResponse(t, n, "GET", u.path+"?r=all", "", http.StatusOK, u.value)); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
}

// typedUpdates has operations on built-in bucket types, and the values that result from them.
var typedUpdates = []struct{ path, operation, value string }{
	{"/types/counters/buckets/b/datatypes/k", `{"increment":7}`, `"value":7`},
	{"/types/sets/buckets/b/datatypes/k", `{"add_all":["milk","tea"]}`, `"value":["milk","tea"]`},
	{"/types/maps/buckets/b/datatypes/k", `{"update":{"likes_counter":3}}`, `"value":{"likes_counter":3}`},
}

// mixedCluster is a cluster of three nodes that may run different versions.
type mixedCluster struct {
	nodes []*e2e.Node
	// counters has the expected values of some counters of Riak 1.4. There are enough counters for
	// each node to be the first owner of some of them.
	counters [16]int
}

func counterPath(counter int) string { return "/buckets/likes/counters/" + strconv.Itoa(counter) }

// switchBinary restarts the nodes with the given indices one after the other.
func (c *mixedCluster) switchBinary(t *testing.T, binary *e2e.Lab, indices ...int) {
	t.Helper()
	for _, i := range indices {
		restartWithBinary(t, c.nodes[i], binary)
		c.nodes[i].AwaitReady(t)
		for _, n := range c.nodes {
			n.AwaitAlive(t, len(c.nodes))
		}
	}
}

// expectResponse returns an error unless the response has the status and contains the text.
func expectResponse(t *testing.T, n *e2e.Node, method, path, body string, status int, text string, headers ...string) error {
	t.Helper()
	got := sendRequest(t, method, n.HTTP, path, body, append(headers, "Host", n.HTTP, "Content-Type", "application/json")...)
	if got.status != status || !strings.Contains(got.body, text) {
		return fmt.Errorf("%s %s at %s: %d %q, want %d with %q", method, path, n.Name, got.status, got.body, status, text)
	}
	return nil
}

// expectNoTypedBucketTypes checks that n1 refuses to create a typed bucket type, and names the cause.
func (c *mixedCluster) expectNoTypedBucketTypes(t *testing.T) {
	t.Helper()
	const cause = "runs an older release without data types"
	e2e.Eventually(t, e2e.ShortTimeout, "n1 names the cause", func() error {
		return errors.Join(
			expectResponse(t, c.nodes[0], "PUT", "/types/tallies/props", `{"props":{"datatype":"counter"}}`, http.StatusServiceUnavailable, cause),
			expectResponse(t, c.nodes[0], "POST", typedUpdates[0].path, typedUpdates[0].operation, http.StatusServiceUnavailable, cause))
	})
}

// incrementCounters increments every counter through each of the given upgraded nodes, sends each
// increment a second time, and checks the values.
func (c *mixedCluster) incrementCounters(t *testing.T, upgraded ...int) {
	t.Helper()
	for counter := range c.counters {
		for _, i := range upgraded {
			id := client.NewRequestID()
			for attempt, n := range []*e2e.Node{c.nodes[i], c.nodes[upgraded[0]]} {
				if err := expectResponse(t, n, "POST", counterPath(counter)+"?w=all", "1", http.StatusNoContent, "",
					"X-Cartwheel-Request-Id", id, "X-Cartwheel-Attempt", strconv.Itoa(attempt+1)); err != nil {
					t.Fatal(err)
				}
			}
			c.counters[counter]++
		}
		for _, i := range upgraded {
			c.expectCounter(t, c.nodes[i], counter)
		}
	}
}

func (c *mixedCluster) expectCounter(t *testing.T, n *e2e.Node, counter int) {
	t.Helper()
	got := sendRequest(t, "GET", n.HTTP, counterPath(counter), "", "Host", n.HTTP)
	if want := strconv.Itoa(c.counters[counter]); got.status != http.StatusOK || strings.TrimSpace(got.body) != want {
		t.Fatalf("counter %d at %s: %d %q, want %s", counter, n.Name, got.status, got.body, want)
	}
}

// expectOldNodeRepairsSiblings increments a counter at n1 and at n2, each while the other nodes are
// down. The two states can then meet only through n3, which runs the old version.
func (c *mixedCluster) expectOldNodeRepairsSiblings(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		n.Kill()
	}
	for _, n := range c.nodes[:2] {
		n.Start(t)
		n.AwaitReady(t)
		id := client.NewRequestID()
		e2e.Eventually(t, e2e.ShortTimeout, "a single node accepts an increment", func() error {
			return expectResponse(t, n, "POST", counterPath(0)+"?w=1", "10", http.StatusNoContent, "", "X-Cartwheel-Request-Id", id)
		})
		c.counters[0] += 10
		n.Kill()
	}
	old := c.nodes[2]
	old.Start(t)
	old.AwaitReady(t)
	for i, n := range []*e2e.Node{c.nodes[0], c.nodes[1], c.nodes[0]} {
		n.Start(t)
		n.AwaitReady(t)
		old.AwaitAlive(t, 2)
		e2e.Eventually(t, e2e.ShortTimeout, "the old node repairs the key", func() error {
			status := []int{http.StatusOK, http.StatusMultipleChoices}[min(i, 1)]
			return expectResponse(t, old, "GET", "/buckets/likes/keys/0?r=2&pr=2&read_repair=before", "", status, "")
		})
		if i > 0 {
			c.expectCounter(t, n, 0)
		}
		n.Kill()
	}
	e2e.Restart(t, c.nodes, c.nodes[:2]...)
}
