package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
)

const consistentKey = "/types/consistent/buckets/b/keys/k"

// slowLinks is a cluster of three owners and one other node, whose connections carry about 10 Mbit/s in simulated time.
type slowLinks struct {
	*nodetest.Env
	owners    []*nodetest.Node
	forwarder *nodetest.Node
}

func runOnSlowLinks(t *testing.T, test func(t *testing.T, c *slowLinks)) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 4, `{"max_value_bytes":8000000}`, func(cfg *node.Config) { cfg.Memory = 256 << 20 })
		staged.NewCall("PUT", consistentKey, "1").WantSuccess(nodes[0])
		staged.NewCall("PUT", "/types/consistent/buckets/b/props", `{"max_value_bytes":8000000}`).WantSuccess(nodes[0])
		env.AwaitMetadata(nodes)
		nodetest.PauseRepair(nodes, true)

		// A stream has 64 KiB in flight.
		for _, from := range nodes {
			for _, to := range nodes {
				env.Net.SetLink(from.Host(), to.Host(), memnet.Link{Delay: 50 * time.Millisecond})
			}
		}
		test(t, &slowLinks{Env: env, owners: nodes[:3], forwarder: nodes[3]})
	})
}

// bytesOfForwarder returns how many bytes the forwarder has sent to the owners and received from them.
func (c *slowLinks) bytesOfForwarder() (total int64) {
	for _, owner := range c.owners {
		total += c.Net.BytesSent(c.forwarder.Host(), owner.Host())
		total += c.Net.BytesSent(owner.Host(), c.forwarder.Host())
	}
	return total
}

func (c *slowLinks) wantValue(m *nodetest.Node, path, value string) {
	resp, err := m.Request("GET", "/v1"+path, "")
	if err != nil || resp.Body != value {
		c.T.Errorf("GET %s: %d with %d bytes, %.200q, %v", path, resp.Status, len(resp.Body), resp.Body, err)
	}
}

// Neither an expired lease, nor a second attempt, nor a hint may send the value again.
func TestForwardedValueTravelsOnce(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and concerns only performance")
	runOnSlowLinks(t, func(t *testing.T, c *slowLinks) {
		for _, load := range []struct {
			path          string
			clients, size int
		}{
			{staged.PlainKey + "-medium", 6, 512 << 10},
			{staged.PlainKey + "-large", 2, 8_000_000},
			{consistentKey, 1, 2 << 20},
		} {
			value := strings.Repeat("v", load.size)
			before := c.bytesOfForwarder()

			together(load.clients, func(i int) { c.forwarder.Want(204, "PUT", fmt.Sprint("/v1", load.path, i), value) })
			time.Sleep(10 * time.Second)

			if times := float64(c.bytesOfForwarder()-before) / float64(load.clients*load.size); times > 1.1 {
				t.Errorf("%s: the values have travelled %.1f times", load.path, times)
			}
			c.wantValue(c.owners[0], load.path+"0", value)
		}
	})
}

func TestLeaseOfAnAbandonedUploadIsNotRenewed(t *testing.T) {
	runOnSlowLinks(t, func(t *testing.T, c *slowLinks) {
		for _, path := range []string{staged.PlainKey, consistentKey} {
			staged.NewCall("PUT", path, "1").WantSuccess(c.owners[0])
			before := c.bytesOfForwarder()

			conn := sendCall(staged.NewCall("PUT", path, strings.Repeat("2", 2<<20)), t, connect(c.forwarder))
			time.Sleep(600 * time.Millisecond)
			nodetest.Must(t, conn.Close())
			time.Sleep(10 * time.Second)

			if c.bytesOfForwarder()-before < 2<<20 {
				t.Fatalf("%s: the value has not reached an owner", path)
			}
			c.wantValue(c.owners[0], path, "1")
		}
	})
}

// The read before the put must transfer both siblings, which takes longer than that read usually gets.
func TestPutReplacesLargeSiblingsOverASlowLink(t *testing.T) {
	runOnSlowLinks(t, func(t *testing.T, c *slowLinks) {
		c.owners[0].Put("k", strings.Repeat("a", 2<<20))
		c.owners[0].Put("k", strings.Repeat("b", 2<<20))

		staged.NewCall("PUT", staged.PlainKey, "3").WantSuccess(c.forwarder)
		c.wantValue(c.owners[0], staged.PlainKey, "3")
	})
}

// The owners have room for only some of the responses.
func TestLargeReadsWaitForTheOwners(t *testing.T) {
	runOnSlowLinks(t, func(t *testing.T, c *slowLinks) {
		value := strings.Repeat("v", 1<<20)
		c.owners[0].Want(204, "PUT", staged.V1Key+"?w=all", value)

		together(20, func(int) { c.wantValue(c.forwarder, staged.PlainKey+"?r=all", value) })
	})
}

// Writes with w=1 fill the allowances of both peers. A write that needs a peer must then be refused before it gets a dot.
func TestOverloadByLargeObjectsStoresNothing(t *testing.T) {
	longtest.Heavy(t)
	large := strings.Repeat("x", 100_000)

	for name, c := range map[string]struct{ filler, refused staged.Call }{
		"put":    {staged.NewCall("PUT", staged.PlainKey, large), staged.NewCall("PUT", staged.PlainKey, "tea"+large)},
		"update": {staged.NewCall("POST", staged.SetKey, `{"add_all":["`+large[:50_000]+`","`+large[:50_001]+`"]}`), staged.NewCall("POST", staged.SetKey, `{"add":"tea"}`)},
	} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := staged.StartInOrder(env, 3, `{}`, func(cfg *node.Config) { cfg.Breaker.MaxBytes = 500_000 })
			c.filler.WantSuccess(nodes[0])
			for _, peer := range nodes[1:] {
				env.Net.SetLink(nodes[0].Host(), peer.Host(), memnet.Link{Delay: 100 * time.Millisecond})
			}

			for i := range 12 {
				nodes[0].Want(204, c.filler.Method, fmt.Sprint(c.filler.Path, i, "?w=1"), c.filler.Body, "Content-Type", "application/json")
			}
			nodes[0].Want(503, c.refused.Method, c.refused.Path, c.refused.Body, "Content-Type", "application/json")

			time.Sleep(10 * time.Second)
			if resp, err := nodes[0].Request("GET", "/v1"+c.refused.Path, ""); err != nil || resp.Status != 200 || strings.Contains(resp.Body, "tea") {
				t.Errorf("after the refused %s, the key has %d %.100q, %v", name, resp.Status, resp.Body, err)
			}
		})
	}
}
