package slowlinks

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// copiedValue is large enough to be withheld, and costs less CPU time than the largest value.
var copiedValue = strings.Repeat("v", 2_000_000)

// runWithLargeValue runs a test for an ordinary and a linearizable key, with nearby and distant owners.
func runWithLargeValue(t *testing.T, test func(c *cluster, path string, roundTrip time.Duration)) {
	for _, roundTrip := range []time.Duration{10 * time.Millisecond, 500 * time.Millisecond} {
		run := func(c *cluster, path string) {
			c.want(http.StatusNoContent, c.outsider, "PUT", path, copiedValue)
			for _, owner := range c.owners {
				c.setRoundTrip(owner, roundTrip)
			}
			time.Sleep(time.Minute) // The nodes learn their distances.
			test(c, path, roundTrip)
		}

		t.Run("ordinary/"+roundTrip.String(), func(t *testing.T) {
			runCluster(t, plainKey, func(_ *testing.T, c *cluster) {
				c.outsider.SetProps(http.StatusNoContent, "b", `{"max_value_bytes":8000000}`)
				run(c, "/v1/buckets/b/keys/k")
			})
		})
		t.Run("linearizable/"+roundTrip.String(), func(t *testing.T) {
			runWithRegister(t, func(_ *testing.T, c *cluster) { run(c, registerPath) })
		})
	}
}

// copiesReceived returns the traffic from the owners to the other node, in multiples of copiedValue.
func (c *cluster) copiesReceived() (copies float64) {
	for _, owner := range c.owners {
		copies += float64(c.Net.BytesSent(owner.Host(), c.outsider.Host())) / float64(len(copiedValue))
	}
	return copies
}

func TestNonOwnerFetchesOneCopy(t *testing.T) {
	runWithLargeValue(t, func(c *cluster, path string, roundTrip time.Duration) {
		check := func(status int, method string, headers ...string) nodetest.Response {
			before := c.copiesReceived()
			response := c.want(status, c.outsider, method, path, "", headers...)
			time.Sleep(4 * roundTrip) // A further copy would have started.
			if copies := c.copiesReceived() - before; copies > 1.1 {
				c.T.Errorf("%s %v has moved %.2f copies", method, headers, copies)
			}
			return response
		}

		if got := check(http.StatusOK, "GET").Body; got != copiedValue {
			c.T.Errorf("got another value, of %d bytes", len(got))
		}
		check(http.StatusOK, "HEAD")
		check(http.StatusPartialContent, "GET", "Range", "bytes=0-9")
		check(http.StatusNotModified, "GET", "If-None-Match", "*")
		check(http.StatusNoContent, "DELETE")
	})
}

// The owner that sends the value fails after a quarter of it.
func TestLargeReadSurvivesItsSource(t *testing.T) {
	for name, fail := range map[string]func(c *cluster, host string){
		"freeze": func(c *cluster, host string) { c.Net.Pause(host) },
		"reset":  func(c *cluster, host string) { c.Net.Reset(host, c.outsider.Host()) },
	} {
		t.Run(name, func(t *testing.T) {
			runWithLargeValue(t, func(c *cluster, path string, roundTrip time.Duration) {
				source := make(chan string, 1)
				time.AfterFunc(5*roundTrip, func() {
					host := c.busiestOwner()
					fail(c, host)
					source <- host
				})
				defer func() { c.Net.Resume(<-source) }()

				start, before := time.Now(), c.copiesReceived()
				got := c.want(http.StatusOK, c.outsider, "GET", path, "").Body
				took, copies := time.Since(start), c.copiesReceived()-before
				if got != copiedValue || copies < 1.1 || copies > 1.5 || took > time.Second+35*roundTrip {
					c.T.Errorf("got %d bytes from %.2f copies, after %v of virtual time", len(got), copies, took)
				}
			})
		})
	}
}

// busiestOwner returns the host of the owner that has sent the most to the other node.
func (c *cluster) busiestOwner() (host string) {
	var most int64
	for _, owner := range c.owners {
		if sent := c.Net.BytesSent(owner.Host(), c.outsider.Host()); sent > most {
			most, host = sent, owner.Host()
		}
	}
	return host
}
