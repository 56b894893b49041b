package slowlinks

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
)

// The only copy of a large value comes from the nearest owner. That holds for the first read, after
// transfers that took longer than a distant owner's digest, and after a long pause.
func TestLargeValueComesFromNearestOwner(t *testing.T) {
	t.Run("ordinary", func(t *testing.T) {
		runCluster(t, plainKey, func(_ *testing.T, c *cluster) {
			c.outsider.SetProps(http.StatusNoContent, "b", `{"max_value_bytes":8000000}`)
			c.checkNearestSource("/v1/buckets/b/keys/k", "", "?r=1", "?r=3")
		})
	})
	t.Run("linearizable", func(t *testing.T) {
		runWithRegister(t, func(_ *testing.T, c *cluster) { c.checkNearestSource(registerPath, "") })
	})
}

func (c *cluster) checkNearestSource(path string, queries ...string) {
	c.want(http.StatusNoContent, c.outsider, "PUT", path, copiedValue)
	nearest := c.owners[2]
	c.setRoundTrip(c.owners[0], 60*time.Millisecond)
	c.setRoundTrip(c.owners[1], 60*time.Millisecond)
	c.setRoundTrip(nearest, 10*time.Millisecond)

	for _, query := range queries {
		time.Sleep(time.Minute) // The nodes learn their distances, and forget the earlier reads.

		for i := range 20 {
			start, before := time.Now(), c.Net.BytesSent(nearest.Host(), c.outsider.Host())
			c.want(http.StatusOK, c.outsider, "GET", path+query, "")

			sent := c.Net.BytesSent(nearest.Host(), c.outsider.Host()) - before
			if sent < int64(len(copiedValue)) {
				c.T.Errorf("read %d of %s used a distant owner, and took %v of virtual time", i, path+query, time.Since(start))
			}
		}
	}
}

// setRoundTrip sets the distance between an owner and the node that is not an owner.
func (c *cluster) setRoundTrip(owner *nodetest.Node, roundTrip time.Duration) {
	c.Net.SetLink(owner.Host(), c.outsider.Host(), memnet.Link{Delay: roundTrip / 2})
	c.Net.SetLink(c.outsider.Host(), owner.Host(), memnet.Link{Delay: roundTrip / 2})
}
