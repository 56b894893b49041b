package clustertest

import (
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// expiryOf returns the expiry time that a read of all owners reports, or "".
func (c *stagedCluster) expiryOf(path string) string {
	c.T.Helper()
	return c.other.Want(200, "GET", "/v1"+path+"?r=all&pr=all", "").Header.Get("X-Cartwheel-Expires")
}

func (c *stagedCluster) wantExpiry(path, want string) {
	c.T.Helper()
	for _, path := range []string{path, objectPath(path)} {
		if got := c.expiryOf(path); got != want {
			c.T.Fatalf("%s expires at %q, want %q", path, got, want)
		}
	}
}

func TestOperationKeepsTheExpiryUnlessItClearsIt(t *testing.T) {
	for bucketType, path := range map[string]string{"counters": counterKey, "default": legacyKey} {
		runOnFiveNodes(t, bucketType, func(t *testing.T, c *stagedCluster) {
			increment := call{"POST", path, "1"}
			db := c.clientOf(c.forwarder)
			defer db.Close()

			for _, clearExpiry := range []func(){
				func() { increment.withQuery("ttl=never").wantSuccess(c.owners[0]) },
				func() { increment.withQuery("ttl=never").wantSuccess(c.forwarder) },
				func() { runLine(c.other, bucketType, `{"op":"update","key":"k","update":1,"expires":"never"}`) },
				func() {
					_, err := db.Increment(t.Context(), client.Key{Type: bucketType, Bucket: "b", Key: "k"}, 1, client.ApplyOptions{TTL: client.Never})
					nodetest.Must(t, err)
				},
			} {
				increment.withQuery("ttl=1h").wantSuccess(c.other)
				expiry := c.expiryOf(path)
				if expiry == "" {
					t.Fatal("the value does not expire")
				}

				increment.wantSuccess(c.forwarder)
				nodetest.WantContains(t, runLine(c.other, bucketType, `{"op":"update","key":"k","update":1}`), `"status":204`)
				c.wantExpiry(path, expiry)

				clearExpiry()
				c.wantExpiry(path, "")
			}
		})
	}
}

// The first owner and the fallback nodes each add an element without having seen the set.
func TestReplicaThatHasMissedTheExpiryDoesNotClearIt(t *testing.T) {
	longtest.Heavy(t)
	for name, sides := range map[string][2][]int{"an owner": {{0, 4}, {1, 2, 3}}, "a hint": {{3, 4}, {0, 1, 2}}} {
		runOnFiveNodes(t, name, func(t *testing.T, c *stagedCluster) {
			var groups [2][]*nodetest.Node
			for i, side := range sides {
				for _, n := range side {
					groups[i] = append(groups[i], c.nodes[n])
				}
			}
			c.CutApart(groups[0], groups[1])

			expiry := time.Now().Add(5 * time.Minute).UTC().Truncate(time.Second)
			c.owners[1].Want(204, "POST", "/v1"+setKey, `{"add":"a"}`, "X-Cartwheel-Expires", expiry.Format(time.RFC3339))
			call{"POST", setKey, `{"add":"b"}`}.wantSuccess(c.forwarder)

			c.wantAfterRepair(setKey, `["a","b"]`)
			c.wantExpiry(setKey, expiry.Format(time.RFC3339))

			time.Sleep(time.Until(expiry))
			c.other.Want(404, "GET", "/v1"+setKey, "")
			nodetest.WantContains(t, c.other.Want(200, "GET", "/v1/types/sets/buckets/b/keys", ""), `["k-first"]`)
		})
	}
}

// The fallback nodes add an element without having seen the set, and deliver their hints after the set has expired.
func TestLateHintDoesNotBringAnExpiredValueBack(t *testing.T) {
	runOnFiveNodes(t, "a set", func(_ *testing.T, c *stagedCluster) {
		c.CutApart(c.nodes[:3], c.nodes[3:])
		call{"POST", setKey + "?ttl=30s", `{"add":"expired"}`}.wantSuccess(c.owners[0])
		call{"POST", setKey, `{"add":"hinted"}`}.wantSuccess(c.nodes[4])

		time.Sleep(30 * time.Second)
		c.owners[0].Want(404, "GET", "/v1"+setKey, "")
		c.wantAfterRepair(setKey, `["hinted"]`)
		c.wantExpiry(setKey, "")

		call{"POST", setKey + "?ttl=1h", `{"add":"later"}`}.wantSuccess(c.other)
		c.wantValues(c.other, setKey+"?r=all&pr=all", `["hinted","later"]`)
	})
}

// The first owner still has the old value when it applies an operation that follows the acknowledged change.
func TestOwnerThatHasMissedAChangeDoesNotKeepTheOldExpiry(t *testing.T) {
	for name, tc := range map[string]struct {
		change call
		want   string
	}{
		"a delete":      {call{"DELETE", objectPath(counterKey), ""}, "10"},
		"a shorter ttl": {call{"POST", counterKey + "?ttl=30m", "0"}, "11"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, 3, `{}`)
				c := &stagedCluster{Env: env, nodes: nodes, owners: nodes, other: nodes[2]}
				call{"POST", counterKey + "?ttl=1h&w=3", "1"}.wantSuccess(nodes[0])
				time.Sleep(time.Minute)

				nodetest.PauseRepair(nodes, true)
				c.CutApart(nodes[:1], nodes[1:])
				tc.change.wantSuccess(nodes[1])
				read, err := nodes[1].Request("GET", "/v1"+counterKey, "")
				nodetest.Must(t, err)

				time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
				c.Net.HealAll()
				c.AwaitUp(nodes...)
				time.Sleep(time.Minute) // A node that has just been cut off reads before every write.
				call{"POST", counterKey, "10"}.wantSuccess(nodes[0])

				c.wantValues(c.other, counterKey+"?r=all&pr=all", tc.want)
				c.wantExpiry(counterKey, read.Header.Get("X-Cartwheel-Expires"))
			})
		})
	}
}
