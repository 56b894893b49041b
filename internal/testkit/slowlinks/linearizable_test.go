package slowlinks

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/base/valuesize"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
)

const (
	registerBucket = "/v1/types/c/buckets/b"
	registerPath   = registerBucket + "/keys/k"
)

var registerKey = ring.Key{Type: "c", Bucket: "b", Key: "k"}

func runWithRegister(t *testing.T, test func(t *testing.T, c *cluster)) {
	runCluster(t, registerKey, func(t *testing.T, c *cluster) {
		c.outsider.SetType(http.StatusNoContent, "c", `{"consistent":true,"max_value_bytes":8000000}`)
		c.AwaitSettled(c.nodes...)
		c.want(http.StatusNoContent, c.outsider, "PUT", registerPath, "small")
		nodetest.PauseRepair(c.nodes, true)
		test(t, c)
	})
}

func (c *cluster) putRegister(at *nodetest.Node) {
	c.T.Helper()
	c.want(http.StatusNoContent, at, "PUT", registerPath, string(largeDocument()))
}

func (c *cluster) wantLargeRegister() {
	c.T.Helper()
	if got := c.want(http.StatusOK, c.outsider, "GET", registerPath, "").Body; got != string(largeDocument()) {
		c.T.Errorf("the key has another value, of %d bytes", len(got))
	}
}

func TestLinearizableWriteGoesToOneProposer(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		c.slowDown()
		c.putRegister(c.outsider)

		for _, other := range c.owners[1:] {
			if sent := c.Net.BytesSent(c.outsider.Host(), other.Host()); sent > valuesize.DefaultLimit {
				t.Errorf("%d bytes went to a second proposer", sent)
			}
		}
		c.wantLargeRegister()
	})
}

func TestLargeWriteAvoidsAnUnresponsiveProposer(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		c.Net.Pause(c.owners[0].Host())
		defer c.Net.Resume(c.owners[0].Host())

		start := time.Now()
		c.putRegister(c.outsider)
		if took := time.Since(start); took > 4*time.Second {
			t.Errorf("the write took %v of virtual time", took)
		}
	})
}

func TestRivalProposersBothFinish(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		c.putRegister(c.owners[0])
		c.slowDown()

		var rounds sync.WaitGroup
		for _, owner := range c.owners[:2] {
			rounds.Go(func() {
				if err := owner.Linearizable().Decide(t.Context(), registerKey, time.Minute); err != nil {
					t.Errorf("%s: %v", owner.Config.Name, err)
				}
			})
			time.Sleep(5 * time.Second) // The second prepare overtakes the first proposal.
		}
		rounds.Wait()
	})
}

func TestPossibleRetryLearnsItsExpiry(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		c.slowDown()
		resp := c.want(http.StatusOK, c.outsider, "PUT", registerPath+"?returnbody=true", string(largeDocument()),
			"Idempotency-Key", "0123456789abcdef", "X-Cartwheel-Expires", "+7d")
		if resp.Header.Get("X-Cartwheel-Expires") == "" {
			t.Errorf("the response has no expiry: %v", resp.Header)
		}
	})
}

func TestLinearizableFeed(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		feed := c.outsider.OpenFeed("POST", registerBucket+"/changes?values=true")
		feed.Await(time.Minute, `"cursor"`)

		c.slowDown()
		c.putRegister(c.owners[0])
		feed.Await(time.Minute, `"key":"k"`, "padding")
	})
}

// The write expires while only its proposer has the value, so the feed has to finish the round.
func TestFeedDecidesAnUnfinishedWrite(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		feed := c.owners[1].OpenFeed("POST", registerBucket+"/changes?values=true")
		feed.Await(time.Minute, `"cursor"`)

		c.slowDown()
		c.want(http.StatusServiceUnavailable, c.owners[0], "PUT", registerPath+"?timeout=1000", string(largeDocument()))
		feed.Await(2*time.Minute, `"key":"k"`, "padding")
	})
}

func TestLinearizableRestore(t *testing.T) {
	runWithRegister(t, func(t *testing.T, c *cluster) {
		c.putRegister(c.owners[0])
		dir, _ := c.outsider.BackUp("backup", "")
		c.want(http.StatusNoContent, c.outsider, "DELETE", registerPath, "")

		c.slowDown()
		c.owners[0].RestoreFrom(dir, backup.Options{Revive: true, Fast: true}, "revived:1")
		c.wantLargeRegister()
	})
}
