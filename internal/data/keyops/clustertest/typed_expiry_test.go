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
